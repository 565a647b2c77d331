/** What an order says of a sale to one of those who bid. Pure. */
import type { components } from './openapi';
import type { Order } from './types';

/** As whoever looks is told of it. `null`: there is none that concerns them; `undefined`: not known yet. */
export type Told = Order | null | undefined;

/** Whether a winner doesn't have the item after all: they let it go, didn't pay, or it couldn't be delivered. */
export const hasLost = (order: Told, winner: string) => order !== undefined && (order === null || order.to !== winner || order.stage === 'free');

/** Whether it is theirs to pay though somebody else won. */
export const isSecondChance = (order: Told, me: string | undefined): order is Order => order != null && order.to === me && order.stage === 'open' && order.offer > 1;

type Schemas = components['schemas'];
export type OrderStatus = Schemas['OrderStatus'];
export type OrderLot = Schemas['OrderLot'];
export type OrderDetails = Schemas['OrderDetails'];
export type OrderPage = Schemas['OrderPage'];
export type Quote = Schemas['Quote'];
export type SellerSettings = Schemas['SellerSettings'];
export type ShippingAddress = Schemas['ShippingAddress'];
export type OrderActionRequest = Schemas['FulfillmentAction'];

/** The filters of an order list, and the statuses that each one selects. */
export const STATUS_GROUPS = {
  unpaid: ['awaiting_checkout', 'awaiting_payment', 'payment_reported'],
  paid: ['paid'],
  shipped: ['shipped'],
  delivered: ['delivered'],
  canceled: ['canceled'],
} satisfies Record<string, OrderStatus[]>;

export const isUnpaid = (status: OrderStatus): boolean => (STATUS_GROUPS.unpaid as OrderStatus[]).includes(status);

export interface Milestone { name: 'won' | 'paid' | 'shipped' | 'delivered' | 'canceled'; isDone: boolean; atMs: number | undefined }

/** An order's timeline. A payment that the buyer has only reported does not count as paid. */
export function milestones(order: Pick<OrderDetails, 'status' | 'created_ms' | 'paid_ms' | 'shipped_ms' | 'delivered_ms'>): Milestone[] {
  const times = [['won', order.created_ms], ['paid', order.paid_ms], ['shipped', order.shipped_ms], ['delivered', order.delivered_ms]] as const;
  const reached = Math.max(0, times.findIndex(([name]) => name === order.status));
  const steps = times.map(([name, atMs], index): Milestone => ({ name, isDone: index <= reached, atMs: atMs ?? undefined }));
  if (order.status !== 'canceled') return steps;
  return [...steps.filter((step) => step.atMs !== undefined).map((step) => ({ ...step, isDone: true })), { name: 'canceled', isDone: true, atMs: undefined }];
}

/** Puts a fresh first page in front of the older orders that are already loaded. */
export function mergeNewest<T extends { auction: string }>(loaded: T[], newest: T[]): T[] {
  const fresh = new Set(newest.map((order) => order.auction));
  return [...newest, ...loaded.filter((order) => !fresh.has(order.auction))];
}
