/** The current state of a show's sales. Cancellations, offers and payments are not pushed, so it is polled. */
import { useEffect } from 'preact/hooks';
import { type ShowRecap, withCurrentSales } from '../core/recap';
import type { Lot, Show } from '../core/show';
import { salesTotals } from '../core/studio';
import { money } from '../i18n';
import { ask, listNames } from '../net/api';
import { usePolling } from './polling';
import { findNames } from './names';

const POLL_MS = 5_000;

export interface ShowSales {
  /** The show's lots, with their current buyers and prices once `recap` has loaded. */
  lots: Lot[];
  /** The lots whose sale stands. `undefined` until `recap` has loaded, because any sale may have ended. */
  sold: Lot[] | undefined;
  /** Stays `undefined` for a show without sales. */
  recap: ShowRecap | undefined;
  hasFailed: boolean;
}

/** The sum of the sold lots' prices, such as `₩12,000 + $30.00`. Empty without a sale. */
export const salesText = (lots: readonly Lot[]): string =>
  salesTotals(lots)
    .map(([currency, minor]) => money(minor, currency))
    .join(' + ');

export function useShowSales(show: Show | undefined, pollMs = POLL_MS): ShowSales {
  const { id = '', lots = [] } = show ?? {};
  const hasSales = !show?.rehearsal && lots.some(({ outcome }) => outcome === 'sold');
  const load = (signal: AbortSignal) =>
    ask('get', '/api/v1/shows/{id}/recap', { at: { id }, hat: 'seller', signal, once: true });
  const { data: recap, hasFailed } = usePolling(pollMs, hasSales ? load : undefined, [id, hasSales]);
  // The show names only the auctions' winners.
  const offered = (recap?.lots ?? []).filter(({ offer }) => offer > 1).map(({ buyer }) => buyer);
  useEffect(() => void findNames(offered, listNames), [offered.join()]);
  const current = withCurrentSales(lots, recap?.lots ?? []);
  const sold = hasSales && !recap ? undefined : current.filter(({ outcome }) => outcome === 'sold');
  return { lots: current, sold, recap, hasFailed };
}
