/** The current state of a show's sales. Cancellations, offers and payments are not pushed, so it is polled. */
import { useEffect } from 'preact/hooks';
import { type ShowRecap, withCurrentSales } from '../core/recap';
import type { Lot, Show } from '../core/show';
import { ask, listNames } from '../net/api';
import { usePolling } from './polling';
import { findNames } from './names';

const POLL_MS = 5_000;

export interface ShowSales {
  /** The show's lots, with their current buyers and prices once `recap` has loaded. */
  lots: Lot[];
  /** Stays `undefined` for a show without sales. */
  recap: ShowRecap | undefined;
}

export function useShowSales(show: Show | undefined): ShowSales {
  const { id = '', lots = [] } = show ?? {};
  const hasSales = !show?.rehearsal && lots.some(({ outcome }) => outcome === 'sold');
  const load = (signal: AbortSignal) =>
    ask('get', '/api/v1/shows/{id}/recap', { at: { id }, hat: 'seller', signal, once: true });
  const { data: recap } = usePolling(POLL_MS, hasSales ? load : undefined, [id, hasSales]);
  // The show names only the auctions' winners.
  const offered = (recap?.lots ?? []).filter(({ offer }) => offer > 1).map(({ buyer }) => buyer);
  useEffect(() => void findNames(offered, listNames), [offered.join()]);
  return { lots: withCurrentSales(lots, recap?.lots ?? []), recap };
}
