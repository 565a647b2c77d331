/** Pieces shared by the checkout page, the order page and the order lists. */
import type { ComponentChildren, VNode } from 'preact';
import type { OrderLot, OrderState } from '../../core/order';
import { openReturn, type Returnable, type WithdrawalStage } from '../../core/returns';
import { href } from '../../core/routes';
import { money, t } from '../../i18n';
import { hasAccount, type Hat, users } from '../../net/session';
import { openSignIn } from '../../state/chrome';
import { Cover } from '../cover';
import { Bag } from '../icons';
import { EmptyState } from '../kit/states';
import { useWays } from '../signin';
import '../../styles/orders.css';

const TONES: Record<OrderState, string> = {
  awaiting_checkout: 'warn',
  awaiting_payment: 'warn',
  payment_reported: 'warn',
  paid: 'accent',
  shipped: 'accent',
  delivered: 'good',
  canceled: '',
  refund_due: 'warn',
  refunded: '',
  disputed: 'bad',
};

export const StatusBadge = ({ status }: { status: OrderState }): VNode => (
  <span class={`badge ${TONES[status]}`}>{t(`order.status.${status}`)}</span>
);

/** A second-chance offer is optional until its recipient checks out, so it must not read like a debt. */
export const isOpenOffer = ({ offer, state }: { offer: number; state: OrderState }): boolean =>
  offer > 1 && state === 'awaiting_checkout';

export const ReturnBadge = ({ stage }: { stage: WithdrawalStage }): VNode => (
  <span class={openReturn({ withdrawal_stage: stage }) ? 'badge warn' : 'badge'} data-return={stage}>
    {t(`order.return.${stage}`)}
  </span>
);

export function OrderBadge({ order }: { order: { offer: number; state: OrderState } & Returnable }): VNode {
  const stage = openReturn(order);
  if (stage && order.state !== 'disputed') return <ReturnBadge stage={stage} />;
  return isOpenOffer(order) ? (
    <span class="badge">{t('order.secondChance')}</span>
  ) : (
    <StatusBadge status={order.state} />
  );
}

interface LotListProps {
  lots: OrderLot[];
  currency: string;
  hasLinks?: boolean;
}

export function LotList({ lots, currency, hasLinks = true }: LotListProps): VNode {
  return (
    <ul class="order-lots" data-testid="lots">
      {lots.map((lot) => (
        <li key={lot.auction} data-lot={lot.auction}>
          <span class="thumb">
            <Cover id={lot.auction} />
            <LotNumber lot={lot} />
          </span>
          <div>
            {hasLinks ? (
              <a class="clamp" href={href({ page: 'room', id: lot.auction })}>
                {lot.title}
              </a>
            ) : (
              <p class="clamp small">{lot.title}</p>
            )}
            {lots.some(({ state }) => (state === 'paid') !== (lot.state === 'paid')) && (
              <StatusBadge status={lot.state} />
            )}
          </div>
          <span class="money">{money(lot.amount, currency)}</span>
        </li>
      ))}
    </ul>
  );
}

/** The lot's number in its show, as the room displayed it. */
export function LotNumber({ lot }: { lot: Pick<OrderLot, 'lot_number' | 'lot_label'> }): VNode | null {
  const n = lot.lot_label ?? lot.lot_number;
  return n == null ? null : (
    <span class="lot-number" role="img" aria-label={t('show.lot', { n })}>
      {n}
    </span>
  );
}

/** `shipping` is `undefined` before checkout. */
export function Totals({
  subtotal,
  shipping,
  tax = 0,
  awaitsTax = false,
  total = subtotal + (shipping ?? 0) + tax,
  currency,
  children,
}: {
  subtotal: number;
  shipping: number | undefined;
  tax?: number;
  /** Tax will be added, but is not known yet. */
  awaitsTax?: boolean;
  total?: number;
  currency: string;
  children?: ComponentChildren;
}): VNode {
  return (
    <dl class="totals money">
      <div>
        <dt>{t('order.subtotal')}</dt>
        <dd>{money(subtotal, currency)}</dd>
      </div>
      <div>
        <dt>{t('order.shipping')}</dt>
        <dd data-testid="shipping-fee">
          {shipping === undefined
            ? t('order.shippingLater')
            : shipping === 0
              ? t('order.free')
              : money(shipping, currency)}
        </dd>
      </div>
      {awaitsTax && (
        <div>
          <dt>{t('bill.added_tax')}</dt>
          <dd data-testid="tax-later">{t('order.tax.later')}</dd>
        </div>
      )}
      {tax > 0 && (
        <div>
          <dt>{t('bill.added_tax')}</dt>
          <dd data-bill="added_tax">{money(tax, currency)}</dd>
        </div>
      )}
      <div class="total">
        <dt>{t(awaitsTax && tax === 0 ? 'order.tax.before' : 'order.total')}</dt>
        <dd data-testid="total" data-minor={total}>
          {money(total, currency)}
        </dd>
      </div>
      {children}
    </dl>
  );
}

/** Tells a guest that their orders exist only in this browser. */
export function GuestWarning(): VNode | null {
  const ways = useWays();
  if (hasAccount.value || !users.bidder.value) return null;
  return (
    <p class="banner banner-action" data-testid="guest-warning">
      <span>{t(ways?.length ? 'guest.keepOrders' : 'guest.browserOnly')}</span>
      {Boolean(ways?.length) && (
        <button
          type="button"
          class="button small"
          onClick={() => openSignIn({ accountOnly: true, text: t('guest.moves') })}
        >
          {t('signin.title')}
        </button>
      )}
    </p>
  );
}

export function SignInFirst({ hat, text }: { hat: Hat; text: string }): VNode {
  return (
    <EmptyState icon={<Bag />} title={t('signin.needed')} text={text}>
      <button type="button" class="button" onClick={() => openSignIn({ hat })}>
        {t('signin.title')}
      </button>
    </EmptyState>
  );
}

export function OrderNotFound(): VNode {
  return (
    <EmptyState icon={<Bag />} title={t('order.notFound')} text={t('order.notFoundText')}>
      <a class="button soft" href="/purchases">
        {t('nav.purchases')}
      </a>
    </EmptyState>
  );
}
