/** Loads the results of one search: shows and queued lots, and the pages of auctions. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Seen } from '../core/home';
import { applyFilters, hasExactMatch, type SearchQuery, type ShowResults, wantsShows } from '../core/search';
import { listNames } from '../net/api';
import { findAuctions } from '../net/catalog';
import { searchShows } from '../net/discovery';
import { findNames } from './names';
import { type Page, type Paged, type PagedState, usePaged } from './paged';

/** Marks the cursor of a search that allows typos. The server's cursors are base64url. */
const FUZZY = '~';
const NO_SHOWS: ShowResults = { shows: [], lots: [], lot_count: 0, auctions: [], approximate: false, partial: false };

export interface SearchResults {
  auctions: Paged<Seen>;
  /** Undefined until it has loaded. */
  shows: ShowResults | undefined;
  /** Nothing matched exactly, so the results allow typos. */
  isFuzzy: boolean;
  /** Some shards' auctions are missing. */
  isPartial: boolean;
}

/** The last results, which Back returns to. */
let last: { search: string; auctions: PagedState<Seen>; shows: ShowResults; isFuzzy: boolean } | undefined;

/** Never rejects, so that auctions are still found. */
async function loadShows(request: SearchQuery): Promise<ShowResults> {
  if (!wantsShows(request)) return NO_SHOWS;
  const { limit: _, ...filters } = request;
  try {
    const found = applyFilters(await searchShows(filters), request);
    void findNames(
      found.auctions.map(({ seller }) => seller),
      listNames,
    );
    return found;
  } catch {
    return { ...NO_SHOWS, partial: true };
  }
}

/** `search` and `request` are fixed for the component's life: give the component a `key` to start over. */
export function useSearch(search: string, request: SearchQuery): SearchResults {
  // Only an entry that the user navigated away from has a history state.
  const restored = useMemo(() => (history.state && last?.search === search ? last : undefined), []);
  const loadingShows = useMemo(() => (restored ? Promise.resolve(restored.shows) : loadShows(request)), []);
  const [shows, setShows] = useState(restored?.shows);
  const [isFuzzy, setFuzzy] = useState(restored?.isFuzzy ?? false);
  const [isPartial, setPartial] = useState(false);
  const hasAuctions = useRef(Boolean(restored?.auctions.items?.length));
  useEffect(() => void loadingShows.then(setShows), []);

  const loadPage = async (position: string | undefined, signal: AbortSignal): Promise<Page<Seen>> => {
    const fuzzy = position?.startsWith(FUZZY) ?? false;
    const cursor = fuzzy ? position?.slice(FUZZY.length) : position;
    const page = await findAuctions({ ...request, ...(cursor && { cursor }), ...(fuzzy && { fuzzy }) }, signal);
    // Both arrive together, so that the shows do not push the auctions down.
    const foundShows = await loadingShows;
    if (page.missing?.length) setPartial(true);
    void findNames(
      page.items.map(({ auction }) => auction.seller),
      listNames,
    );
    const items = page.items.map(({ auction }) => ({ auction, at: performance.now() }));
    hasAuctions.current ||= items.length > 0;
    if (fuzzy) return { items, next: page.next ? FUZZY + page.next : undefined };
    const needsFuzzy = Boolean(request.q) && !page.next && !hasAuctions.current && !hasExactMatch(foundShows);
    if (needsFuzzy) setFuzzy(true);
    return { items, next: needsFuzzy ? FUZZY : page.next };
  };
  const auctions = usePaged(loadPage, restored?.auctions);
  useEffect(() => {
    if (shows && !auctions.isLoading && !auctions.problem) last = { search, auctions, shows, isFuzzy };
  });
  // Near matches among the shows are noise beside exact matches among the auctions.
  const isApproximate = shows?.approximate ?? false;
  if (isApproximate && !isFuzzy && auctions.items?.length) return { auctions, shows: NO_SHOWS, isFuzzy, isPartial };
  return { auctions, shows, isFuzzy: isFuzzy || isApproximate, isPartial };
}
