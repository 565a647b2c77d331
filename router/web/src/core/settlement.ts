/** What a paid order is waiting for: a deadline, or a refund that cannot finish. */
import type { OrderPage } from './order';

export type OrderTransfer = NonNullable<OrderPage['transfers']>[number];

const UNFINISHED = new Set(['pending', 'needs_funds', 'refused', 'failed']);

export const unfinishedRefunds = ({ transfers }: Pick<OrderPage, 'transfers'>): OrderTransfer[] =>
  (transfers ?? []).filter(({ kind, status }) => kind === 'refund' && UNFINISHED.has(status));

/** Why a refund needs an operator. */
export function refundObstacle(order: Pick<OrderPage, 'transfers'>): 'needs_funds' | 'refused' | undefined {
  const stuck = unfinishedRefunds(order).find(({ status }) => status !== 'pending');
  return stuck && (stuck.status === 'needs_funds' ? 'needs_funds' : 'refused');
}

export interface Deadline {
  name: 'ship' | 'late' | 'complete';
  atMs: number;
}

export function nextDeadline(
  order: Pick<OrderPage, 'ship_by_ms' | 'completes_ms' | 'role' | 'available_actions'>,
  nowMs: number,
): Deadline | undefined {
  const { ship_by_ms: shipByMs, completes_ms: completesMs } = order;
  if (shipByMs == null) return completesMs == null ? undefined : { name: 'complete', atMs: completesMs };
  // The server's clock decides whether a buyer can cancel.
  const isLate = order.role === 'buyer' ? order.available_actions.includes('cancel') : shipByMs <= nowMs;
  return { name: isLate ? 'late' : 'ship', atMs: shipByMs };
}
