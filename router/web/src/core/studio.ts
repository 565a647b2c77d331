/** The studio's pure rules: a listing's status, a show's totals, and the order of its queue. */
import type { OrderStatus } from './order';
import type { Lot } from './show';
import type { Auction } from './types';

export type ListingStatus =
  'draft' | 'queued' | 'scheduled' | 'live' | 'paused' | 'sold' | 'unsold' | 'cancelled' | OrderStatus;
export type ListingGroup = 'drafts' | 'active' | 'sold' | 'unsold';

/** `sale` is the status of the listing's order, if it is known. */
export function listingStatus(
  { phase, outcome }: Pick<Auction, 'phase' | 'outcome'>,
  isInShow: boolean,
  sale: OrderStatus | undefined,
): ListingStatus {
  if (phase === 'draft' && isInShow) return 'queued';
  if (phase !== 'closed') return phase;
  return outcome === 'sold' ? (sale ?? 'sold') : (outcome ?? 'unsold');
}

export function groupOf(status: ListingStatus): ListingGroup {
  if (status === 'draft') return 'drafts';
  if (['queued', 'scheduled', 'live', 'paused'].includes(status)) return 'active';
  return ['unsold', 'cancelled', 'canceled'].includes(status) ? 'unsold' : 'sold';
}

export const isWaiting = ({ status }: Pick<Lot, 'status'>): boolean => status === 'queued' || status === 'skipped';

/** The sum of the winning bids in each currency. */
export function salesTotals(
  lots: readonly Pick<Lot, 'outcome' | 'price' | 'currency'>[],
): [currency: string, minor: number][] {
  const totals = new Map<string, number>();
  for (const { outcome, price, currency } of lots) {
    if (outcome === 'sold') totals.set(currency, (totals.get(currency) ?? 0) + (price ?? 0));
  }
  return [...totals];
}

/** Moves `item` to `index`, or to the nearer end if that is out of range. */
export function moveTo<T>(items: readonly T[], item: T, index: number): T[] {
  const result = items.filter((one) => one !== item);
  result.splice(Math.max(0, index), 0, item);
  return result;
}

/** Applies an order that the server has not confirmed yet. As on the server, lots that it does not name follow the others. */
export function inOrder<T extends Pick<Lot, 'auction'>>(lots: readonly T[], order: readonly string[]): T[] {
  return [
    ...order.flatMap((id) => lots.filter(({ auction }) => auction === id)),
    ...lots.filter(({ auction }) => !order.includes(auction)),
  ];
}
