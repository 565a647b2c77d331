/** Converts the search page's URL parameters to the search API's query, and applies its filters to shows. */
import { parseMoney } from './money';
import type { components } from './openapi';

const PAGE_SIZE = 30;
const DAY_MS = 86_400_000;

/** Hangul letters after a syllable, as in `달항ㅇ`: the start of a syllable that the user did not finish. */
const UNFINISHED_SYLLABLE = /([가-힣])[ㄱ-ㅣ]+$/;

export interface SearchQuery {
  limit: number;
  q?: string;
  state?: string;
  currency?: string;
  min?: number;
  max?: number;
  from_ms?: number;
}
export type ParsedSearch =
  { ok: true; query: SearchQuery } | { ok: false; field: 'min' | 'max'; why: 'format' | 'range' };

/** `min` and `max` are prices as the user typed them. A price that cannot be read is an error, not an absent filter. */
export function parseSearch(params: URLSearchParams, defaultCurrency: string, nowMs: number): ParsedSearch {
  const text = (name: string) => params.get(name)?.trim() ?? '';
  const query: SearchQuery = {
    limit: PAGE_SIZE,
    ...(text('q') && { q: text('q').replace(UNFINISHED_SYLLABLE, '$1') }),
    ...(text('state') && { state: text('state') }),
  };
  for (const field of ['min', 'max'] as const) {
    if (!text(field)) continue;
    query.currency = text('currency') || defaultCurrency;
    const price = parseMoney(text(field), query.currency);
    if (!price.ok) return { ok: false, field, why: 'format' };
    query[field] = price.minor;
  }
  if ((query.min ?? 0) > (query.max ?? Infinity)) return { ok: false, field: 'max', why: 'range' };
  const days = Number(text('days'));
  if (days > 0) query.from_ms = Math.max(0, Math.round(nowMs - days * DAY_MS));
  return { ok: true, query };
}

export type ShowResults = components['schemas']['ShowSearchResults'];
export type QueuedLotCard = components['schemas']['QueuedLotCard'];

/** Shows and queued lots are neither ended nor in the past. */
export const wantsShows = ({ state, from_ms }: SearchQuery): boolean => state !== 'closed' && from_ms === undefined;

export const countMatches = ({ shows, lots, auctions }: ShowResults): number =>
  shows.length + lots.length + auctions.length;

export const hasExactMatch = (found: ShowResults): boolean => !found.approximate && countMatches(found) > 0;

/** The currency that most of the results are in. */
export function commonCurrency(results: readonly { currency: string }[]): string | undefined {
  const counts = new Map<string, number>();
  for (const { currency } of results) counts.set(currency, (counts.get(currency) ?? 0) + 1);
  return [...counts].toSorted((a, b) => b[1] - a[1])[0]?.[0];
}

/**
 * Applies the state and price filters, which an edge of the previous release ignores. A show has no price, and a queued
 * lot counts as upcoming.
 */
export function applyFilters(found: ShowResults, filters: SearchQuery): ShowResults {
  const { state, currency, min = 0, max = Infinity } = filters;
  const isInState = (isLive: boolean): boolean => !state || (state === 'live') === isLive;
  const isInRange = (own: string, price: number): boolean =>
    !currency || (own === currency && price >= min && price <= max);
  const lots = found.lots.filter((lot) => isInState(false) && isInRange(lot.currency, lot.start_price));
  const unlisted = isInState(false) ? found.lot_count - found.lots.length : 0;
  return {
    ...found,
    shows: found.shows.filter((show) => !currency && isInState(show.phase === 'live')),
    lots,
    lot_count: lots.length + unlisted,
    auctions: found.auctions.filter(
      (one) => isInState(one.phase !== 'scheduled') && isInRange(one.currency, one.price),
    ),
  };
}
