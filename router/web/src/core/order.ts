/** What an order says of a sale to one of those who bid. Pure. */
import type { components } from './openapi';
import { href } from './routes';

/** As whoever looks is told of it. `null`: there is none that concerns them; `undefined`: not known yet. */
export type Told = OrderPage | null | undefined;

/** Whether a winner doesn't have the item after all: they let it go, didn't pay, or it couldn't be delivered. */
export const hasLost = (order: Told, winner: string) => order !== undefined && (order === null || order.buyer.id !== winner || hasEnded(order));

/** Whether it is theirs to pay though somebody else won. */
export const isSecondChance = (order: Told, me: string | undefined): order is OrderPage => order != null && order.buyer.id === me && isPayable(order.state) && order.offer > 1;

type Schemas = components['schemas'];
export type OrderStatus = Schemas['OrderStatus'];
export type OrderState = Schemas['OrderState'];
export type OrderLot = Schemas['OrderLot'];
export type OrderDetails = Schemas['OrderDetails'];
export type OrderPage = Schemas['OrderPage'];
export type NextOffer = Schemas['NextOffer'];
export type SaleTerms = Schemas['SaleTerms'];
export type Quote = Schemas['Quote'];
export type SellerSettings = Schemas['SellerSettings'];
export type ShippingAddress = Schemas['ShippingAddress'];
export type OrderActionRequest = Schemas['FulfillmentAction'];

/** Names one offer of a lot. Each offer is an order of its own. */
export type OrderRef = Pick<OrderDetails, 'auction' | 'offer'>;

export const orderKey = ({ auction, offer }: OrderRef): string => `${auction} ${offer}`;

/** `asSeller` picks the seller's identity of a guest who has two. */
export const orderHref = ({ auction, offer }: OrderRef, asSeller = false): string => `${href({ page: 'order', id: auction })}?offer=${offer}${asSeller ? '&as=seller' : ''}`;

/** The offer that a page's query string names. */
export function offerInQuery(query: string): number | undefined {
  const offer = new URLSearchParams(query).get('offer') ?? '';
  return /^[1-9]\d{0,8}$/.test(offer) ? Number(offer) : undefined;
}

/** The filters of an order list, and the states that each one selects. */
export const STATUS_GROUPS = {
  unpaid: ['awaiting_checkout', 'awaiting_payment', 'payment_reported'],
  paid: ['paid'],
  shipped: ['shipped'],
  delivered: ['delivered'],
  refunds: ['refund_due', 'refunded', 'disputed'],
  canceled: ['canceled'],
} satisfies Record<string, OrderState[]>;

export const isUnpaid = (state: OrderState): boolean => (STATUS_GROUPS.unpaid as OrderState[]).includes(state);

/** Whether the buyer can still check out or pay. */
export const isPayable = (state: OrderState): boolean => state === 'awaiting_checkout' || state === 'awaiting_payment';

/** The fields that tell which state a dispute has interrupted. */
export type OrderCourse = Pick<OrderDetails, 'state' | 'cancel_reason' | 'held_by' | 'shipped_ms' | 'delivered_ms'>;

/** An order's progress. It looks through a dispute, and any sale that has ended is `canceled`. */
export function progressOf(order: OrderCourse): OrderStatus {
  const { state } = order;
  if (state === 'refund_due' || state === 'refunded') return 'canceled';
  if (state !== 'disputed') return state;
  // An old cancellation has no reason, but then nobody holds a payment either.
  if (order.cancel_reason != null || order.held_by == null) return 'canceled';
  if (order.delivered_ms != null) return 'delivered';
  return order.shipped_ms == null ? 'paid' : 'shipped';
}

export const hasEnded = (order: OrderCourse): boolean => progressOf(order) === 'canceled';

export type FollowUp = 'latest' | 'deadline' | 'offer' | 'relist';

/**
 * What the seller's side can do besides the order's actions. `sale` is the lot's latest offer. An order that was migrated
 * from release 0.2.0 or earlier may have no deadline.
 */
export function followUps(order: Pick<OrderPage, 'offer' | 'state' | 'role' | 'due_ms' | 'seller_active' | 'available_actions'>, sale: Pick<OrderRef, 'offer'>): FollowUp[] {
  if (sale.offer > order.offer) return ['latest'];
  const { state, due_ms: dueMs } = order;
  const isEnded = state === 'canceled' || state === 'refund_due' || state === 'refunded';
  const steps: FollowUp[] = isPayable(state) && dueMs == null ? ['deadline'] : [];
  if (!order.seller_active) return steps;
  if (order.available_actions.includes('offer')) steps.push('offer');
  if (isEnded && order.role === 'seller') steps.push('relist');
  return steps;
}

export interface Milestone { name: 'won' | 'paid' | 'shipped' | 'delivered' | 'canceled' | 'refunded'; isDone: boolean; atMs: number | undefined }

/** An order's timeline. A payment that the buyer has only reported does not count as paid. */
export function milestones(order: OrderCourse & Pick<OrderDetails, 'created_ms' | 'paid_ms'>): Milestone[] {
  const times = [['won', order.created_ms], ['paid', order.paid_ms], ['shipped', order.shipped_ms], ['delivered', order.delivered_ms]] as const;
  const reached = Math.max(0, times.findIndex(([name]) => name === progressOf(order)));
  const steps = times.map(([name, atMs], index): Milestone => ({ name, isDone: index <= reached, atMs: atMs ?? undefined }));
  if (!hasEnded(order)) return steps;
  const refund: Milestone[] = order.state === 'refund_due' || order.state === 'refunded' ? [{ name: 'refunded', isDone: order.state === 'refunded', atMs: undefined }] : [];
  return [...steps.filter((step) => step.atMs !== undefined).map((step) => ({ ...step, isDone: true })), { name: 'canceled', isDone: true, atMs: undefined }, ...refund];
}

/** Puts a fresh first page in front of the older orders that are already loaded. */
export function mergeNewest<T extends OrderRef>(loaded: T[], newest: T[]): T[] {
  const fresh = new Set(newest.map(orderKey));
  return [...newest, ...loaded.filter((order) => !fresh.has(orderKey(order)))];
}
