/** An order as its buyer, its seller or an operator sees it: status, timeline, next step, address and items. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { billedLots } from '../core/bill';
import { trackingUrl } from '../core/carriers';
import { isMember } from '../core/names';
import { hasEnded, isPayable, isUnpaid, milestones, offerInQuery, type OrderPage, type OrderRef } from '../core/order';
import { endReason, openReturn, wasReturned } from '../core/returns';
import { href } from '../core/routes';
import { locale, money, t, when, withStrings } from '../i18n';
import { ignoreNotFound } from '../net/api';
import { getOrderPage, getSellerSettings } from '../net/orders';
import { arriving, hasAccount, type Hat, users } from '../net/session';
import { useTitle } from '../state/chrome';
import { useOrderActivity } from '../state/inbox';
import { usePolling } from '../state/polling';
import { query } from '../state/navigation';
import { Check, Close, Truck } from '../ui/icons';
import { SellerDetails } from '../ui/identity/lazy';
import { Avatar } from '../ui/kit/avatar';
import { BackLink } from '../ui/kit/backlink';
import { Disclosure } from '../ui/kit/disclosure';
import { lazy } from '../ui/kit/lazy';
import { userName, withGuestLabel } from '../ui/kit/names';
import { SkeletonRows, WarningBanner } from '../ui/kit/states';
import { CopyButton, OrderActions } from '../ui/orders/actions';
import { addressText, AddressView } from '../ui/orders/address';
import { AfterSalePanels } from '../ui/orders/aftersale/panels';
import { ParcelItems } from '../ui/orders/bill';
import { OtherWins } from '../ui/orders/otherwins';
import { GuestWarning, isOpenOffer, OrderNotFound, SignInFirst } from '../ui/orders/parts';
import { TaxWait } from '../ui/orders/tax';
import { DeliveryDeadline, PaymentHold } from '../ui/orders/waiting';
import { headlineAmount, statusText } from '../ui/orders/wording';
import { SimulatedNotice } from '../ui/payments/parts';
import { Settlement } from '../ui/payments/settlement';

const AddressCorrection = lazy(async () => (await import('../ui/orders/correction')).AddressCorrection);
const LotDetails = lazy(async () => (await import('../ui/orders/lotdetails')).LotDetails);
const ReportDialog = lazy(async () => (await import('../ui/report')).ReportDialog);
const SellerFollowUp = lazy(async () => (await import('../ui/orders/followup')).SellerFollowUp);
const ReturnPanel = lazy(async () => (await withStrings(import('../ui/orders/returns/panel'), 'returns')).ReturnPanel);

/** Checkout, payment reports and shipping are not pushed to the other party. */
const POLL_MS = 4_000;
const SETTINGS_POLL_MS = 60_000;
const LISTS = {
  buyer: ['/purchases', 'nav.purchases'],
  seller: ['/sales', 'nav.sales'],
  operator: ['/staff?tab=orders', 'nav.staff'],
} as const;

/** `sale` is the lot's latest offer, which decides what the seller can do once this one is unpaid or has ended. */
interface Loaded {
  order: OrderPage;
  hat: Hat;
  sale?: OrderRef | undefined;
}

/** A guest has separate buyer and seller identities, so both are tried. `null`: the order is not the user's. */
async function loadOrder(id: string, offer: number | undefined, signal: AbortSignal): Promise<Loaded | null> {
  const preferred: Hat[] =
    new URLSearchParams(query.value).get('as') === 'seller' ? ['seller', 'bidder'] : ['bidder', 'seller'];
  for (const hat of hasAccount.value ? preferred.slice(0, 1) : preferred.filter((one) => users[one].value)) {
    const order = await getOrderPage(id, hat, { offer, signal }).catch(ignoreNotFound);
    if (!order) continue;
    const needsSale = order.role !== 'buyer' && (isPayable(order.state) || hasEnded(order));
    if (!needsSale) return { order, hat };
    return { order, hat, sale: offer === undefined ? order : await getOrderPage(id, hat, { signal }) };
  }
  return null;
}

export default function OrderDetailsPage({ id = '' }: { id?: string }): VNode {
  useTitle(t('order.title'));
  const me = users.bidder.value?.id ?? users.seller.value?.id;
  const offer = offerInQuery(query.value);
  const {
    data: loaded,
    setData: setLoaded,
    hasFailed: failed,
    reload,
  } = usePolling(POLL_MS, me ? (signal) => loadOrder(id, offer, signal) : undefined, [me, offer]);
  const [listUrl, listName] = LISTS[loaded?.order.role ?? 'buyer'];
  return (
    <div class="order-page">
      <div>
        {loaded && <BackLink href={listUrl} label={t(listName)} />}
        <h1 tabIndex={-1}>{t('order.title')}</h1>
        {loaded && (
          <p class="faint small">
            <span class="digits" data-testid="order-number">
              {t('order.number', { number: loaded.order.number })}
            </span>
            {loaded.order.created_ms > 0 && ` · ${when(loaded.order.created_ms)}`}
          </p>
        )}
      </div>
      {failed && <WarningBanner text={t('order.loadFailed')} />}
      {!me && !arriving.value ? (
        <SignInFirst hat="bidder" text={t('order.signIn')} />
      ) : (
        loaded === undefined && <SkeletonRows />
      )}
      {loaded === null && <OrderNotFound />}
      {loaded?.order.role === 'buyer' && <GuestWarning />}
      {loaded && <SimulatedNotice />}
      {loaded && <OtherWins order={loaded.order} />}
      {loaded && (
        <OrderBody
          key={loaded.order.offer}
          {...loaded}
          onChange={(order) => setLoaded({ order, hat: loaded.hat })}
          reload={reload}
        />
      )}
    </div>
  );
}

function OrderBody({
  order,
  hat,
  sale,
  onChange,
  reload,
}: Loaded & { onChange: (order: OrderPage) => void; reload: () => void }): VNode {
  const auctions = billedLots(order).map((lot) => lot.auction);
  useOrderActivity(hat, order.role === 'seller' ? 'sales' : 'purchases', auctions, reload);
  const hasReturns = order.withdrawal_days != null || order.withdrawal_quote != null;
  // Under a return's headline, the first shipment's number would be mistaken for the return's.
  const hidesTracking = order.state === 'delivered' && order.role !== 'operator' && openReturn(order) !== undefined;
  const change = (next: OrderPage) => {
    onChange(next);
    reload();
  };
  return (
    <div
      class="order-columns"
      data-testid="order-page"
      data-state={order.state}
      data-offer={order.offer}
      data-role={order.role}
    >
      <div class="stack">
        <section class="panel stack order-status">
          <Status order={order} />
          <Timeline order={order} />
          {order.role === 'seller' && order.payment_mode === 'direct' && isUnpaid(order.state) && (
            <InstructionsReminder />
          )}
          {order.payment_note && isUnpaid(order.state) && (
            <dl class="facts pay-box">
              <dt>{t('order.note')}</dt>
              <dd data-testid="payment-note">{order.payment_note}</dd>
            </dl>
          )}
          {order.carrier && !hidesTracking && <Tracking carrier={order.carrier} number={order.tracking_number} />}
          <Settlement order={order} />
          <OrderActions order={order} hat={hat} onChange={change} reload={reload} />
          {sale && <SellerFollowUp order={order} sale={sale} hat={hat} onChange={reload} />}
        </section>
        {hasReturns && <ReturnPanel order={order} session={hat} onChange={change} />}
        <AfterSalePanels order={order} hat={hat} />
      </div>
      <div class="stack">
        <section class="panel stack">
          <ParcelItems order={order} />
          {order.unpaid_shipping != null && (
            <p class="banner warn">
              {t('payout.unpaidShipping', { amount: money(order.unpaid_shipping, order.currency) })}
            </p>
          )}
          <Disclosure
            title={t('order.lotDetails', { title: order.title })}
            testId="lot-details"
            startsOpen={order.role === 'operator'}
          >
            <LotDetails order={order} session={hat} />
          </Disclosure>
        </section>
        <AddressPanel order={order} hat={hat} onChange={change} />
        {order.role !== 'seller' && <Party role="seller" user={order.seller} />}
        {order.role !== 'buyer' && <Party role="buyer" user={order.buyer} />}
        {order.seller_identity && (
          <Disclosure title={t('sales.tab.identity')} testId="seller-details" isPanel>
            <SellerDetails identity={order.seller_identity} class="stack order-seller" />
          </Disclosure>
        )}
      </div>
    </div>
  );
}

function Status({ order }: { order: OrderPage }): VNode {
  const { state, role, due_ms: dueMs } = order;
  const cancelReason = endReason(order);
  if (!order.seller_active && role === 'buyer' && isUnpaid(state)) {
    return (
      <div class="banner bad" role="alert" data-testid="do-not-pay">
        <h2>{t('order.doNotPay.title')}</h2>
        <p>{t('order.doNotPay')}</p>
      </div>
    );
  }
  if (role === 'buyer' && isOpenOffer(order)) {
    return (
      <div class="order-headline" role="status">
        <h2>{t('order.card.offered', { amount: money(order.amount, order.currency) })}</h2>
        {dueMs != null && (
          <p class="muted" data-testid="deadline">
            {t('order.offerEnds', { when: when(dueMs) })}
          </p>
        )}
      </div>
    );
  }
  const returnStage = state === 'disputed' ? undefined : openReturn(order);
  if (returnStage) {
    return (
      <div class="order-headline" role="status">
        <h2>{t(`order.return.${returnStage}`)}</h2>
      </div>
    );
  }
  if (order.payment_hold) return <PaymentHold order={order} hold={order.payment_hold} />;
  if (order.tax?.status === 'pending') return <TaxWait isBuyer={role === 'buyer'} />;
  const side = role === 'buyer' ? 'buyer' : 'seller';
  const amount = money(headlineAmount(order), order.currency);
  const isCharging = order.charge?.status === 'pending';
  return (
    <div class="order-headline" role="status">
      <h2>{t(isCharging ? 'charge.title' : `order.${side}.${state}.title`, { amount, title: order.title })}</h2>
      <p class="muted">
        {cancelReason && <span data-testid="cancel-reason">{t(`order.reason.${cancelReason}`)} </span>}
        {t(statusText(order))}
      </p>
      {dueMs != null && isUnpaid(state) && state !== 'payment_reported' && !isCharging && (
        <p class="banner warn" data-testid="deadline">
          {t('order.due', { when: when(dueMs) })} {t('order.dueText')}
        </p>
      )}
      {role === 'buyer' && state === 'awaiting_checkout' && order.tax?.status === 'address_refused' && (
        <p class="banner bad">{t('address.untaxable')}</p>
      )}
      <DeliveryDeadline order={order} />
      {!order.seller_active && (
        <p class="banner bad" data-testid="seller-inactive">
          {t(role === 'buyer' ? 'order.sellerInactive.buyer' : 'order.sellerInactive')}
        </p>
      )}
    </div>
  );
}

function AddressPanel({
  order,
  hat,
  onChange,
}: {
  order: OrderPage;
  hat: Hat;
  onChange: (order: OrderPage) => void;
}): VNode | null {
  const [isCorrecting, setCorrecting] = useState(false);
  const { address, available_actions: actions } = order;
  if (!address) return null;
  return (
    <section class="panel stack">
      <div class="panel-head">
        <h2>{t('address.title')}</h2>
        {actions.includes('checkout') && (
          <a class="link" href={`${href({ page: 'checkout', id: order.auction })}?edit`}>
            {t('address.change')}
          </a>
        )}
        {actions.includes('correct_address') && (
          <button
            type="button"
            class="button soft small"
            data-action="correct_address"
            onClick={() => setCorrecting(true)}
          >
            {t('address.change')}
          </button>
        )}
        {order.role !== 'buyer' && <CopyButton text={addressText(address)} label={t('address.title')} />}
      </div>
      <AddressView address={address} />
      {isCorrecting && (
        <AddressCorrection order={order} hat={hat} onChange={onChange} onClose={() => setCorrecting(false)} />
      )}
    </section>
  );
}

function Timeline({ order }: { order: OrderPage }): VNode {
  const steps = milestones(order).map((step) =>
    step.name === 'canceled' && wasReturned(order) ? { ...step, name: 'returned' as const } : step,
  );
  return (
    <ol class="timeline" aria-label={t('order.progress')}>
      {steps.map(({ name, isDone, atMs }) => (
        <li key={name} class={isDone ? 'done' : undefined} data-milestone={name}>
          <span class="timeline-dot">{isDone && (name === 'canceled' ? <Close /> : <Check />)}</span>
          <span>
            {t(`order.step.${name}`)}
            {!isDone && <span class="quiet"> {t('order.step.pending')}</span>}
          </span>
          {isDone && atMs ? (
            <time class="hint" dateTime={new Date(atMs).toISOString()} title={when(atMs)}>
              {new Date(atMs).toLocaleDateString(locale.value, { month: 'short', day: 'numeric' })}
            </time>
          ) : null}
        </li>
      ))}
    </ol>
  );
}

function Tracking({ carrier, number }: { carrier: string; number: string | null | undefined }): VNode {
  const url = trackingUrl(carrier, number ?? '');
  return (
    <div class="pay-box tracking" data-testid="tracking">
      <Truck />
      <p>
        <span class="muted small">{carrier}</span>
        <strong class="digits">{number}</strong>
      </p>
      <div class="tracking-actions">
        {url && (
          <a class="button soft small" href={url} target="_blank" rel="noopener noreferrer">
            {t('order.track')}
          </a>
        )}
        {number && <CopyButton text={number} label={t('order.tracking')} />}
      </div>
    </div>
  );
}

/** With direct payments the buyer cannot pay until the seller has said how. */
function InstructionsReminder(): VNode | null {
  const { data: settings } = usePolling(SETTINGS_POLL_MS, getSellerSettings, []);
  if (!settings || settings.payment_instructions) return null;
  return (
    <p class="banner warn banner-action">
      <span>{t('sales.needInstructions')}</span>
      <a class="button ink small" href="/sales?tab=settings">
        {t('sales.setUp')}
      </a>
    </p>
  );
}

function Party({ role, user }: { role: 'buyer' | 'seller'; user: OrderPage['buyer'] }): VNode {
  const [isReporting, setReporting] = useState(false);
  const name = userName(user.id, user.name);
  return (
    <div class="panel party">
      <Avatar id={user.id} name={name} size={40} />
      <p>
        <span class="hint">{t(`order.party.${role}`)}</span>
        {isMember(user.id) ? (
          <a href={href({ page: 'seller', id: user.id })}>{name}</a>
        ) : (
          <strong>{withGuestLabel(user.id, name)}</strong>
        )}
      </p>
      <button type="button" class="button ghost small" onClick={() => setReporting(true)}>
        {t('report.action')}
      </button>
      {isReporting && (
        <ReportDialog target={{ kind: 'user', id: user.id }} name={name} onClose={() => setReporting(false)} />
      )}
    </div>
  );
}
