/** Edits of waiting lots: one change for many lots, and what an edit does to pre-bids. */
import { isAtLeast, levelOf } from './bidders';
import { type Body, checkForm, type Form, formOf } from './draft';
import type { Auction } from './types';

/** The fields to replace in every selected lot. */
export type BulkChange = Partial<Pick<Form, 'start' | 'step' | 'durationMs' | 'preset'>>;
export type BulkRefusal = 'reserve' | 'buyNow' | 'invalid';

/** The lot's definition with the change, or why it must be edited by itself. */
export function withChange(auction: Auction, change: BulkChange): Body | BulkRefusal {
  // An edit replaces the whole definition, and not even the seller can read a reserve back.
  if (auction.reserve_met != null && auction.reserve == null) return 'reserve';
  const checked = checkForm({ ...formOf(auction), level: auction.bidder_level ?? undefined, ...change });
  if (!checked.ok) return checked.wrong.buyNow ? 'buyNow' : 'invalid';
  // The form trims text, which would discard the pre-bids.
  const { title, description, guests } = auction;
  return { ...checked.body, title, description, guests };
}

/** Which of a lot's pre-bids an edit discards. The seller cannot know their amounts, so `some` may be none. */
export function discardedPreBids(before: Auction, after: Body): 'all' | 'some' | 'none' {
  if ((['title', 'description', 'currency'] as const).some((field) => before[field] !== after[field])) return 'all';
  const isStricter =
    after.start_price > before.start_price ||
    (after.buy_now ?? Infinity) < (before.buy_now ?? Infinity) ||
    (after.approval === true && !before.approval) ||
    (after.bidder_level !== undefined && before.bidder_level == null) ||
    !isAtLeast(levelOf(before), levelOf(after));
  return isStricter ? 'some' : 'none';
}
