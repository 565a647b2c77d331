/** When a page is outdated, and when it may reload (docs/web-app.md, "Updates"). */
import type { Show } from './show';
import type { Auction, AuctionEvent, ServerMessage } from './types';

/** The shortest idle time before a reload, in which viewers can read a lot's result. */
const IDLE_MIN_MS = 5_000;
/** A crowd becomes idle in the same instant, when a lot closes, and reloads over this period. */
const IDLE_SPREAD_MS = 30_000;
/** The same period for pages that can no longer show amounts. */
const URGENT_SPREAD_MS = 2_000;
/** In a mixed cluster, a reload may bring the old page again. */
const RELOADS_MAX = 3;

/** Whether `stated` is a later release than `own`. Edges before 0.7.0 state none. */
export function isNewer(stated: string | null | undefined, own: string): boolean {
  const [theirs, ours] = [stated ?? '', own].map((release) => /^\d+\.\d+\.\d+/.exec(release)?.[0]);
  return theirs !== undefined && ours !== undefined && theirs.localeCompare(ours, 'en', { numeric: true }) > 0;
}

const areAmounts = (...values: unknown[]): boolean => values.every(Number.isFinite);
const hasPrices = (state?: Partial<Pick<Auction, 'price' | 'min_next_bid'>>): boolean =>
  areAmounts(state?.price, state?.min_next_bid);
const hasPrice = (event?: AuctionEvent): boolean => areAmounts(event?.price);
const hasResult = (lot?: Show['lots'][number]): boolean => lot?.outcome !== 'sold' || areAmounts(lot.price);

/** Whether a frame has the amounts that the page takes from it. A later release may have renamed them. */
export function hasAmounts(frame: ServerMessage): boolean {
  switch (frame.t) {
    case 'snap':
    case 'changed':
      return hasPrices(frame.auction);
    case 'event':
      return hasPrice(frame.event);
    case 'state':
      return areAmounts(frame.price, frame.least) && (frame.events ?? []).every(hasPrice);
    case 'verdict':
      return frame.problem != null || hasPrices(frame.verdict ?? undefined);
    case 'show':
      return frame.show?.lots?.every(hasResult) ?? false;
    case 'show_delta':
      return frame.placed?.every(({ lot }) => hasResult(lot)) ?? false;
    default:
      return true;
  }
}

export interface PageActivity {
  /** A reload would interrupt something. */
  isBusy: boolean;
  lacksAmounts: boolean;
}

export interface ReloadPlan {
  atMs: number;
  isUrgent: boolean;
}

/**
 * When an outdated page reloads, given its previous plan. Any activity cancels the plan, and each idle period draws a
 * new delay, so every pause between lots updates another part of the crowd.
 */
export function planReload(
  previous: ReloadPlan | undefined,
  { isBusy, lacksAmounts }: PageActivity,
  nowMs: number,
  random: number,
): ReloadPlan | undefined {
  if (lacksAmounts) return previous?.isUrgent ? previous : { atMs: nowMs + random * URGENT_SPREAD_MS, isUrgent: true };
  if (isBusy) return undefined;
  return previous ?? { atMs: nowMs + IDLE_MIN_MS + random * IDLE_SPREAD_MS, isUrgent: false };
}

/** Counts a reload of the release `own` in a tab's stored record. Undefined once the tab has used up its reloads. */
export function countReload(record: string | null, own: string): string | undefined {
  const [release, count] = (record ?? '').split(' ');
  const reloads = release === own ? Number(count) : 0;
  return reloads < RELOADS_MAX ? `${own} ${reloads + 1}` : undefined;
}
