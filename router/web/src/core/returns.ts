/** The stages of a return, the lots that one of its steps can cover, and the refund for a selection of them. */
import type { components } from './openapi';
import type { OrderLot, OrderPage } from './order';

type Schemas = components['schemas'];
export type ReturnRules = Schemas['SiteReturns'];
export type WithdrawalStage = Schemas['WithdrawalStage'];

const OPEN_STAGES = ['requested', 'shipped', 'received', 'contested'] as const;
export const RETURN_ACTIONS = ['ship_return', 'accept_return', 'receive_return', 'close_return', 'withdraw'] as const;
export type ReturnAction = (typeof RETURN_ACTIONS)[number];

/** An order, or a lot of a parcel. */
export type Returnable = Pick<OrderPage, 'withdrawal'> & Pick<OrderLot, 'withdrawal_stage'>;

/** The stage of an unfinished return. */
export const openReturn = (lot: Returnable): (typeof OPEN_STAGES)[number] | undefined =>
  OPEN_STAGES.find((stage) => stage === (lot.withdrawal?.stage ?? lot.withdrawal_stage));

/** An accepted return ends a sale with the same status and reason as a cancellation. */
export const wasReturned = (lot: Returnable): boolean => (lot.withdrawal?.stage ?? lot.withdrawal_stage) === 'accepted';

/** Why a sale has ended. The server records a refund, after a problem report too, as a cancellation by whoever granted it. */
export function endReason(order: Returnable & Pick<OrderPage, 'state' | 'cancel_reason'>) {
  const { state, cancel_reason: reason } = order;
  if (reason && wasReturned(order)) return 'returned';
  const isRefund = state === 'refund_due' || state === 'refunded';
  return isRefund && (reason === 'seller' || reason === 'operator') ? (`${reason}_refund` as const) : reason;
}

export function lotsFor(action: ReturnAction, order: OrderPage): Pick<OrderLot, 'auction' | 'title'>[] {
  if (action === 'withdraw') return order.withdrawal_quote?.lots ?? [];
  return order.lots.filter((lot) => lot.withdrawal_stage === order.withdrawal?.stage);
}

export function quotedRefund(quote: Schemas['WithdrawalQuote'], auctions: string[]): number {
  const chosen = quote.lots.filter(({ auction }) => auctions.includes(auction));
  return chosen.length === quote.lots.length ? quote.refund : chosen.reduce((sum, { refund }) => sum + refund, 0);
}
