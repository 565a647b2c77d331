/** Orders as parcels. The server computes a parcel's amounts; this only groups and selects. Pure. */
import type { components } from './openapi';
import { type OrderDetails, orderKey, type OrderPage, type OrderRef, type OrderState } from './order';
import { openReturn, type Returnable } from './returns';
import { href } from './routes';

type Schemas = components['schemas'];
export type ParcelBill = Schemas['ParcelBill'];
export type BilledLot = Schemas['BilledLot'];
export type ParcelReceipt = Schemas['ParcelReceipt'];

type Listed = Pick<OrderDetails, 'auction' | 'offer' | 'state'> & {
  seller: { id: string };
  parcel?: { number: string } | null;
};

export interface ParcelRow<T> {
  /** The lot that most needs attention, whose page the row opens. */
  lead: T;
  orders: T[];
}

const BY_URGENCY: OrderState[] = [
  'awaiting_checkout',
  'awaiting_payment',
  'payment_reported',
  'disputed',
  'refund_due',
  'paid',
  'shipped',
  'delivered',
  'refunded',
  'canceled',
];

/** One row for each parcel, in the position of its first order in the list. */
export function parcelRows<T extends Listed & Returnable>(orders: T[]): ParcelRow<T>[] {
  const rows = new Map<string, ParcelRow<T>>();
  const rank = (order: T) => (openReturn(order) ? -1 : BY_URGENCY.indexOf(order.state));
  for (const order of orders) {
    const key = order.parcel ? `${order.seller.id}/${order.parcel.number}` : orderKey(order);
    const row = rows.get(key) ?? { lead: order, orders: [] };
    if (rank(order) < rank(row.lead)) row.lead = order;
    row.orders.push(order);
    rows.set(key, row);
  }
  return [...rows.values()];
}

/** The lots of an order's parcel, starting with its own. */
export function billedLots(order: OrderPage): BilledLot[] {
  const lots = order.parcel_lots ?? [];
  const isOwn = (lot: BilledLot) => lot.auction === order.auction;
  return [...lots.filter(isOwn), ...lots.filter((lot) => !isOwn(lot))];
}

/** The lots that a problem report from this order's page can name. */
export const reportableLots = (order: OrderPage): BilledLot[] =>
  billedLots(order).filter(
    (lot) => lot.auction === order.auction || ['paid', 'shipped', 'delivered'].includes(lot.state),
  );

export const receiptHref = ({ auction, offer }: OrderRef, asSeller: boolean): string =>
  `${href({ page: 'receipt', id: auction })}?offer=${offer}${asSeller ? '&as=seller' : ''}`;
