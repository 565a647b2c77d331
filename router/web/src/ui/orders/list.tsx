/** The user's purchases or sales as parcels, newest first, with a filter by status. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type ParcelRow, parcelRows } from '../../core/bill';
import { mergeNewest, type OrderDetails, orderHref, orderKey, type OrderState, STATUS_GROUPS } from '../../core/order';
import { openReturn, endReason } from '../../core/returns';
import { href } from '../../core/routes';
import { type Key, money, t, when } from '../../i18n';
import { listOrders } from '../../net/orders';
import { type Paged, usePaged } from '../../state/paged';
import { Cover } from '../cover';
import { Bag, Box, Forward } from '../icons';
import { FilterChips } from '../kit/chips';
import { partyName } from '../kit/names';
import { EmptyState, PageEnd } from '../kit/states';
import { isOpenOffer, LotNumber, OrderBadge } from './parts';

type Side = 'purchases' | 'sales';
type Filter = 'all' | keyof typeof STATUS_GROUPS;

const FILTERS = ['all', ...Object.keys(STATUS_GROUPS)] as Filter[];
/** The states in which an order is waiting for this side. */
const NEXT_STEP: Record<Side, Partial<Record<OrderState, Key>>> = {
  purchases: { awaiting_checkout: 'order.action.checkout', awaiting_payment: 'order.next.pay' },
  sales: { payment_reported: 'order.action.confirm_payment', paid: 'order.next.ship', refund_due: 'order.next.refund' },
};

/** A list can lag a close by a few seconds, so the first refresh is early. */
const FIRST_REFRESH_MS = 3_000;
const REFRESH_MS = 15_000;

/** Keeps the first page current while the tab is visible. */
function useRefresh(side: Side, list: Paged<OrderDetails>): void {
  const isLoaded = list.items !== undefined;
  useEffect(() => {
    if (!isLoaded) return undefined;
    const abort = new AbortController();
    const refresh = async () => {
      const page = document.hidden ? undefined : await listOrders(side, undefined, abort.signal).catch(() => undefined);
      if (abort.signal.aborted) return;
      if (page) list.update((items) => mergeNewest(items, page.items));
      timer = window.setTimeout(refresh, REFRESH_MS);
    };
    let timer = window.setTimeout(refresh, FIRST_REFRESH_MS);
    return () => {
      abort.abort();
      window.clearTimeout(timer);
    };
  }, [isLoaded]);
}

export function OrderList({ side }: { side: Side }): VNode {
  const list = usePaged((cursor, signal) => listOrders(side, cursor, signal));
  useRefresh(side, list);
  const [filter, setFilter] = useState<Filter>('all');
  const matching = (one: Filter) =>
    parcelRows(
      (list.items ?? []).filter(
        (order) =>
          one === 'all' ||
          (one === 'refunds' && openReturn(order)) ||
          (STATUS_GROUPS[one] as OrderState[]).includes(order.state),
      ),
    );
  if (list.items?.length === 0 && list.next === undefined) {
    return (
      <EmptyState icon={side === 'sales' ? <Box /> : <Bag />} title={t(`${side}.empty`)} text={t(`${side}.emptyText`)}>
        <a class="button" href={side === 'sales' ? '/studio' : '/'}>
          {t(side === 'sales' ? 'home.sell' : 'purchases.browse')}
        </a>
      </EmptyState>
    );
  }
  return (
    <div class="stack" data-testid="orders">
      {list.items && (
        <FilterChips
          filters={FILTERS}
          current={filter}
          label={t('order.filter')}
          name={(one) => t(`order.filter.${one}`)}
          count={(one) => (list.next === undefined ? matching(one).length : 0)}
          onChange={setFilter}
        />
      )}
      <ul class="rows">
        {matching(filter).map((row) => (
          <OrderRow key={orderKey(row.lead)} {...row} side={side} />
        ))}
      </ul>
      {list.items && matching(filter).length === 0 && <p class="empty">{t('order.filter.none')}</p>}
      <PageEnd list={list} />
    </div>
  );
}

function OrderRow({ lead: order, orders, side }: ParcelRow<OrderDetails> & { side: Side }): VNode {
  const { parcel, currency } = order;
  const count = parcel?.lot_count ?? 1;
  const other = side === 'sales' ? order.buyer : order.seller;
  const isOffer = isOpenOffer(order);
  const next = isOffer || order.payment_hold ? undefined : NEXT_STEP[side][order.state];
  const target =
    next && order.state === 'awaiting_checkout'
      ? href({ page: 'checkout', id: order.auction })
      : orderHref(order, side === 'sales');
  const dueMs = order.state === 'payment_reported' || order.payment_hold ? undefined : order.due_ms;
  const ending = endReason(order);
  const notes = [
    parcel && parcel.paid > 0 && parcel.due > 0 && `${t('bill.due')} ${money(parcel.due, currency)}`,
    parcel?.refunded && `${t('bill.refunded')} ${money(parcel.refunded, currency)}`,
    order.offer > 1 && !isOffer && t('order.secondChance'),
    ending && t(`order.reason.${ending}`),
    order.payment_hold && t('paymentHold.title'),
    order.ship_by_ms != null && t('order.shipBy', { when: when(order.ship_by_ms) }),
    dueMs != null && t(isOffer && side === 'purchases' ? 'order.offerEnds' : 'order.due', { when: when(dueMs) }),
  ].filter(Boolean);
  return (
    <li
      class="item-row"
      data-order={orders.map((one) => one.auction).join(' ')}
      data-offer={order.offer}
      data-state={order.state}
    >
      <span class="thumb">
        <Cover id={order.auction} />
        <LotNumber lot={order} />
      </span>
      <div class="item-text">
        <p class="item-meta">
          <OrderBadge order={order} />
          <span>{when(order.created_ms)}</span>
        </p>
        <a class="item-link truncate" href={target}>
          {[order, ...orders.filter((one) => one !== order)].map((one) => one.title).join(', ')}
        </a>
        <p class="item-meta">
          <strong class="money">{money(parcel?.total ?? order.total, currency)}</strong>
          {count > 1 && <span class="billed-count">{t('bill.count', { n: count })}</span>}
          <span class="truncate">{partyName(other.id, other.name)}</span>
          <span class="digits item-number">{parcel?.number ?? order.number}</span>
        </p>
        {notes.length > 0 && <p class="hint">{notes.join(' · ')}</p>}
      </div>
      {next ? <span class="button small item-next">{t(next)}</span> : <Forward />}
    </li>
  );
}
