/** A parcel's lots and amounts, on the order page and on the receipt. */
import type { ComponentChildren, VNode } from 'preact';
import { type BilledLot, billedLots, type ParcelBill, receiptHref } from '../../core/bill';
import { orderHref, orderKey, type OrderPage } from '../../core/order';
import { href } from '../../core/routes';
import { locale, money, t } from '../../i18n';
import { Cover } from '../cover';
import { LotNumber, StatusBadge, Totals } from './parts';

/** A receipt is printed or saved, so it needs the day and the year. */
export const fullDate = (unixMs: number): string =>
  new Date(unixMs).toLocaleString(locale.value, { dateStyle: 'medium', timeStyle: 'short' });

interface BilledLotsProps {
  lots: BilledLot[];
  currency: string;
  note: (lot: BilledLot) => ComponentChildren;
}

export function BilledLots({ lots, currency, note }: BilledLotsProps): VNode {
  const isMixed = new Set(lots.map((lot) => lot.state)).size > 1;
  return (
    <ul class="order-lots" data-testid="lots">
      {lots.map((lot) => (
        <li key={orderKey(lot)} data-lot={lot.auction} data-lot-state={lot.state}>
          <span class="thumb">
            <Cover id={lot.auction} />
            <LotNumber lot={lot} />
          </span>
          <div>
            <a class="clamp" href={href({ page: 'room', id: lot.auction })}>
              {lot.title}
            </a>
            <p class="billed-note">
              {(isMixed || lot.state === 'disputed') && <StatusBadge status={lot.state} />}
              {note(lot)}
            </p>
          </div>
          <span class="money">{money(lot.amount, currency)}</span>
        </li>
      ))}
    </ul>
  );
}

export function BillTotals({
  bill,
  currency,
  awaitsTax = false,
}: {
  bill: ParcelBill;
  currency: string;
  awaitsTax?: boolean;
}): VNode {
  const isPartlyPaid = bill.paid > 0 && bill.due > 0;
  const row = (name: 'included_tax' | 'paid' | 'due' | 'refunded' | 'disputed') =>
    bill[name] > 0 && (
      <div>
        <dt>{t(`bill.${name}`)}</dt>
        <dd data-bill={name}>{money(bill[name], currency)}</dd>
      </div>
    );
  return (
    <Totals
      subtotal={bill.subtotal}
      shipping={bill.shipping_fee ?? undefined}
      tax={bill.added_tax}
      awaitsTax={awaitsTax}
      total={bill.total}
      currency={currency}
    >
      {row('included_tax')}
      {isPartlyPaid && row('paid')}
      {isPartlyPaid && row('due')}
      {row('refunded')}
      {row('disputed')}
    </Totals>
  );
}

/** A cancellation, a refund and a dispute apply to one lot, so each of the others links to its own page. */
export function ParcelItems({ order }: { order: OrderPage }): VNode {
  const { parcel, currency } = order;
  const asSeller = order.role === 'seller';
  const awaitsTax = order.tax?.inclusive === false && order.tax.status !== 'calculated' && order.state !== 'canceled';
  const link = (lot: BilledLot) =>
    lot.auction !== order.auction && (
      <a class="billed-link" href={orderHref(lot, asSeller)} aria-label={`${t('bill.details')}: ${lot.title}`}>
        {t('bill.details')}
      </a>
    );
  return (
    <>
      <div class="panel-head">
        <h2>{t('order.items')}</h2>
        {parcel && parcel.paid > 0 && (
          <a class="button soft small" href={receiptHref(order, asSeller)} data-testid="open-receipt">
            {t('bill.receipt')}
          </a>
        )}
      </div>
      {parcel && parcel.number !== order.number && (
        <p class="hint digits" data-testid="parcel-number">
          {t('order.combinedWith', { number: parcel.number })}
        </p>
      )}
      <BilledLots lots={billedLots(order)} currency={currency} note={link} />
      {parcel && <BillTotals bill={parcel} awaitsTax={awaitsTax} currency={currency} />}
    </>
  );
}
