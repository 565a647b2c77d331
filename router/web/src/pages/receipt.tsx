/** A receipt, to read or to print. */
import type { VNode } from 'preact';
import type { ParcelReceipt } from '../core/bill';
import { offerInQuery } from '../core/order';
import { href } from '../core/routes';
import { money, t } from '../i18n';
import { ignoreNotFound } from '../net/api';
import { getParcelReceipt } from '../net/orders';
import { arriving, users } from '../net/session';
import { useTitle } from '../state/chrome';
import { useOrderActivity } from '../state/inbox';
import { query } from '../state/navigation';
import { usePolling } from '../state/polling';
import { useSite } from '../state/site';
import { Bag } from '../ui/icons';
import { SellerDetails } from '../ui/identity/lazy';
import { BackLink } from '../ui/kit/backlink';
import { partyName } from '../ui/kit/names';
import { EmptyState, SkeletonRows } from '../ui/kit/states';
import { BilledLots, BillTotals, fullDate } from '../ui/orders/bill';
import { OrderNotFound, SignInFirst } from '../ui/orders/parts';
import { chargedMethod } from '../ui/payments/methodname';
import { SimulatedNotice } from '../ui/payments/parts';
import '../styles/receipt.css';

/** A card's digits arrive a few seconds after its charge. */
const POLL_MS = 10_000;

export default function ReceiptPage({ id = '' }: { id?: string }): VNode {
  useTitle(t('bill.receipt'));
  const params = new URLSearchParams(query.value);
  const session = params.get('as') === 'seller' ? 'seller' : 'bidder';
  const me = users[session].value?.id;
  const offer = offerInQuery(query.value);
  const load = async (signal: AbortSignal) =>
    (await getParcelReceipt(id, session, { offer, signal }).catch(ignoreNotFound)) ?? null;
  const { data: receipt, hasFailed, reload } = usePolling(POLL_MS, me ? load : undefined, [me, offer]);
  useOrderActivity(session, 'purchases', [id], reload);
  const isPaid = receipt != null && receipt.charges.length > 0;
  return (
    <div class="order-page receipt-page">
      <div class="panel-head receipt-controls">
        <BackLink href={`${href({ page: 'order', id })}?${params.toString()}`} label={t('order.title')} />
        {isPaid && (
          <button type="button" class="button soft small" onClick={() => window.print()}>
            {t('bill.print')}
          </button>
        )}
      </div>
      <h1 tabIndex={-1}>{t('bill.receipt')}</h1>
      {hasFailed && (
        <p class="banner warn receipt-controls" role="status">
          {t('order.loadFailed')}
        </p>
      )}
      {!me && !arriving.value ? (
        <SignInFirst hat={session} text={t('order.signIn')} />
      ) : (
        receipt === undefined && <SkeletonRows />
      )}
      {receipt === null && <OrderNotFound />}
      {receipt && !isPaid && <EmptyState icon={<Bag />} title={t('bill.none')} text={t('bill.noneText')} />}
      {isPaid && <SimulatedNotice />}
      {isPaid && <Sheet receipt={receipt} />}
    </div>
  );
}

function Sheet({ receipt }: { receipt: ParcelReceipt }): VNode {
  const { seller, buyer, currency, parcel } = receipt;
  const site = useSite();
  return (
    <article class="panel stack receipt-sheet" data-testid="parcel-receipt">
      <div class="panel-head">
        <h2>{site.name}</h2>
        <p class="muted small digits">{t('order.number', { number: parcel.number })}</p>
      </div>
      <dl class="facts">
        <dt>{t('order.party.seller')}</dt>
        <dd>{partyName(seller.id, seller.name)}</dd>
        <dt>{t('order.party.buyer')}</dt>
        <dd>{partyName(buyer.id, buyer.name)}</dd>
      </dl>
      <section class="stack">
        <h2>{t('order.items')}</h2>
        <BilledLots
          lots={receipt.lots}
          currency={currency}
          note={({ withdrawal_days: days }) =>
            days != null && <span class="hint">{t('bill.withdrawal', { days })}</span>
          }
        />
        <BillTotals bill={parcel} currency={currency} />
      </section>
      <section class="stack">
        <h2>{t('bill.charges')}</h2>
        <ul class="stack receipt-charges" data-testid="charges">
          {receipt.charges.map((charge, index) => (
            <Charge key={index} charge={charge} currency={currency} />
          ))}
        </ul>
      </section>
      {receipt.seller_identities.map((identity, index) => (
        <SellerDetails key={index} identity={identity} class="stack" />
      ))}
    </article>
  );
}

function Charge({ charge, currency }: { charge: ParcelReceipt['charges'][number]; currency: string }): VNode {
  const { card, amount, at_ms: atMs } = charge;
  return (
    <li>
      <div>
        <p>{card ? chargedMethod(card) : t(charge.is_direct ? 'bill.direct' : 'bill.online')}</p>
        {atMs != null && <p class="hint">{fullDate(atMs)}</p>}
      </div>
      <strong class="money">{money(amount, currency)}</strong>
    </li>
  );
}
