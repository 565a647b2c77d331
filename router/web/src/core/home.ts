/** Turns the home page's list into what the cards show. Pure. */
import type { components } from './openapi';
import type { Auction, AuctionCard } from './types';

/** The part of an auction that its card shows. `cover` is `null` if there is none, and absent if that is not known. */
export type Listed = Pick<
  Auction,
  | 'id'
  | 'title'
  | 'seller'
  | 'phase'
  | 'outcome'
  | 'currency'
  | 'start_price'
  | 'price'
  | 'bids'
  | 'start_at_ms'
  | 'ends_at'
  | 'now'
> & { stream?: unknown; cover?: string | null; viewers?: number | null };

/** An auction as it was heard of, at a moment of this page's own clock. */
export interface Seen {
  auction: Listed;
  at: number;
}

/** The edge and a CDN each cache the list for a second. */
const MAX_AGE_MS = 2_000;

const deadline = ({ auction, at }: Seen): number | undefined =>
  auction.ends_at == null ? undefined : at + auction.ends_at - (auction.now ?? 0);

/** A cached list overstates the time left by its age, so a deadline that moved later by less than that stays as it was. */
export function seenOf(cards: readonly AuctionCard[], at: number, before: readonly Seen[]): Seen[] {
  const known = new Map(before.map((seen) => [seen.auction.id, deadline(seen)]));
  return cards.map((card) => {
    const [left, earlier] = [card.ends_in_ms ?? null, known.get(card.id)];
    const drift = left === null || earlier === undefined ? 0 : at + left - earlier;
    const ends_at = left !== null && drift > 0 && drift < MAX_AGE_MS ? left - drift : left;
    return { auction: { ...card, cover: card.cover ?? null, stream: card.has_video, ends_at, now: 0 }, at };
  });
}

export type ShowCard = components['schemas']['ShowCard'];

/** A show's phase stays `live` after its seller has gone, so only video counts. */
export const isOnAir = (show: Pick<ShowCard, 'phase' | 'has_video'>): boolean =>
  show.phase === 'live' && show.has_video;

/** The live show after or before `current`. They form a ring by id, because a ranking changes as the viewer moves. */
export function neighborShow(
  shows: readonly Pick<ShowCard, 'id' | 'phase' | 'has_video'>[],
  current: string,
  step: 1 | -1,
): string | undefined {
  const ring = [...new Set([current, ...shows.filter(isOnAir).map(({ id }) => id)])].toSorted();
  return ring.length > 1 ? ring.at((ring.indexOf(current) + step) % ring.length) : undefined;
}

/** Time left in whole seconds, rounded up: `0:45`, `12:05` or `1:02:03`. */
export function formatClock(ms: number): string {
  const total = Math.ceil(ms / 1_000);
  const [hours, minutes, seconds] = [
    Math.floor(total / 3_600),
    Math.floor(total / 60) % 60,
    String(total % 60).padStart(2, '0'),
  ];
  return hours > 0 ? `${hours}:${String(minutes).padStart(2, '0')}:${seconds}` : `${minutes}:${seconds}`;
}
