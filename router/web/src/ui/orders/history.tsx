/** Everything that has happened to an order, newest first. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import type { OrderPage } from '../../core/order';
import { wasReturned } from '../../core/returns';
import { isKey, money, t, when } from '../../i18n';
import { getOrderHistory } from '../../net/orders';
import type { Hat } from '../../net/session';
import { usePolling } from '../../state/polling';

/** For the few events that leave the order page as it is. */
const POLL_MS = 60_000;
const EVENTS_WITH_AMOUNT = new Set([
  'created',
  'checked_out',
  'payment_reported',
  'paid',
  'refunded',
  'partly_refunded',
  'payout_reversed',
  'debt_repaid',
  'reversal_failed',
  'refund_failed',
  'sale_restored',
  'refund_offered',
  'withdrawn',
  'refund_offer_declined',
  'earnings_credited',
]);

/** A later release may add events. */
export function eventName(event: string | null | undefined): string {
  const key = `order.event.${event}`;
  return t(isKey(key) ? key : 'order.event.other');
}

function actorName(role: string): string | undefined {
  const key = `order.party.${role}`;
  return isKey(key) ? t(key) : undefined;
}

export function OrderHistory({ order, session }: { order: OrderPage; session: Hat }): VNode | null {
  const { data: events, reload } = usePolling(POLL_MS, (signal) => getOrderHistory(order, session, signal), []);
  useEffect(reload, [JSON.stringify(order)]);
  if (!events?.length) return null;
  // Each further win checks the whole parcel out again, and only the last total was ever due.
  const shown = events.filter(({ event }, index) => event !== 'checked_out' || events[index + 1]?.event !== event);
  const rows = shown.map(({ event, by, amount, at_ms: atMs }, index) => (
    <li key={index} data-event={event}>
      <p class="event-head">
        <strong>{event === 'canceled' && wasReturned(order) ? t('order.return.accepted') : eventName(event)}</strong>
        {EVENTS_WITH_AMOUNT.has(event) && <span class="money">{money(amount, order.currency)}</span>}
      </p>
      <p class="hint">{[when(atMs), actorName(by)].filter(Boolean).join(' · ')}</p>
    </li>
  ));
  rows.reverse();
  return (
    <section class="stack" data-testid="order-history">
      <h3>{t('order.history')}</h3>
      <ol class="order-events">{rows}</ol>
    </section>
  );
}
