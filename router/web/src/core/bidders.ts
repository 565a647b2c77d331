/** Bidder levels, and what a bidder still lacks for one. */
import { isGuest } from './names';
import type { components } from './openapi';
import { claimsOf } from './token';

export type BidderLevel = components['schemas']['BidderLevel'];
export type BidderRecord = components['schemas']['BidderRecord'];
export type Obstacle = 'sign_in' | 'suspended' | 'address' | 'card';
interface LotAudience {
  guests: boolean;
  bidder_level?: BidderLevel | null;
}

const LEVELS: readonly BidderLevel[] = ['anyone', 'account', 'address', 'card'];

export const isAtLeast = (level: BidderLevel, floor: BidderLevel | null | undefined): boolean =>
  LEVELS.indexOf(level) >= LEVELS.indexOf(floor ?? 'anyone');

/** Who may bid on a lot, even if it names no level. */
export const levelOf = (lot: LotAudience): BidderLevel => lot.bidder_level ?? (lot.guests ? 'anyone' : 'account');

/**
 * The levels that a form lists, and the selected one. `floor` is the show's level, which is also the default of its lots.
 * A level that was chosen earlier stays although the site no longer offers it, so that saving a form never weakens it.
 */
export function levelChoice(
  offered: readonly BidderLevel[],
  chosen?: BidderLevel,
  floor?: BidderLevel | null,
): { options: BidderLevel[]; level: BidderLevel | undefined } {
  const isAllowed = (level: BidderLevel) => isAtLeast(level, floor) && isAtLeast(level, offered[0]);
  const options = LEVELS.filter(
    (level) => isAllowed(level) && (offered.includes(level) || level === chosen || level === floor),
  );
  const wanted = chosen ?? floor;
  return { options, level: wanted ? options.find((level) => isAtLeast(level, wanted)) : options.at(-1) };
}

/** The first thing that keeps a token's holder from bidding. The shard decides from the same claim. */
export function obstacleFor(lot: LotAudience, user: string, token: string): Obstacle | undefined {
  if (!lot.guests && isGuest(user)) return 'sign_in';
  const [level, standing] = [lot.bidder_level, claimsOf(token)?.bidding ?? []];
  if (!level) return undefined;
  if (standing.includes('suspended')) return 'suspended';
  return (['address', 'card'] as const).find((item) => isAtLeast(level, item) && !standing.includes(item));
}
