/** Edits of waiting lots: what an edit must keep, one change for many lots, and what an edit does to pre-bids. */
import { isAtLeast, levelOf } from './bidders';
import { type Body, checkForm, type Form, formOf, type OwnAuction } from './draft';
import type { Auction } from './types';

/** The fields to replace in every selected lot. */
export type BulkChange = Partial<Pick<Form, 'start' | 'step' | 'durationMs' | 'preset'>>;
export type BulkRefusal = 'buyNow' | 'invalid';

/**
 * Undoes what the form does to fields that the seller left alone. It trims text, which would discard the pre-bids, and
 * it gives every lot a bidder level, which would turn on the limit for new bidders.
 */
export function keepUntouched(auction: Auction, body: Body): Body {
  const { bidder_level: level, ...rest } = body;
  const text = (field: 'title' | 'description') => (body[field] === auction[field].trim() ? auction : body)[field];
  const keepsNoLevel = auction.bidder_level == null && level === levelOf(auction);
  return { ...(keepsNoLevel ? rest : body), title: text('title'), description: text('description') };
}

/** The lot's definition with the change, or why it must be edited by itself. */
export function withChange(auction: OwnAuction, change: BulkChange): Body | BulkRefusal {
  const checked = checkForm({ ...formOf(auction), ...change });
  if (!checked.ok) return checked.wrong.buyNow ? 'buyNow' : 'invalid';
  return keepUntouched(auction, checked.body);
}

export type ListedTerms = Pick<Auction, 'start_price' | 'duration_ms'>;

/** Whether `body` would replace a price or a duration that somebody has changed since the list showed it. */
export const replacesUnseen = (shown: ListedTerms, current: ListedTerms, body: ListedTerms): boolean =>
  (['start_price', 'duration_ms'] as const).some((term) => ![shown[term], body[term]].includes(current[term]));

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
