import { expect, it } from 'vitest';
import { applyFilters, commonCurrency, hasExactMatch, parseSearch, type ShowResults, wantsShows } from '../search';

const parse = (query: string) => parseSearch(new URLSearchParams(query), 'KRW', 10 * 86_400_000);

it.each([
  ['q=+lamp+&state=live', { q: 'lamp', state: 'live' }],
  ['q=달항ㅇ', { q: '달항' }],
  ['q=ㅋㅋ', { q: 'ㅋㅋ' }],
  ['min=2만', { currency: 'KRW', min: 20_000 }],
  ['max=12.50&currency=USD', { currency: 'USD', max: 1_250 }],
  ['currency=USD&days=7', { from_ms: 3 * 86_400_000 }],
])('reads %s', (query, expected) => expect(parse(query)).toEqual({ ok: true, query: { limit: 30, ...expected } }));

it.each([
  ['min=cheap', 'min', 'format'],
  ['min=5&max=4', 'max', 'range'],
])('refuses %s', (query, field, why) => {
  expect(parse(query)).toEqual({ ok: false, field, why });
});

const FOUND = {
  shows: [
    { id: 'now', phase: 'live' },
    { id: 'later', phase: 'upcoming' },
  ],
  lots: [
    { auction: 'cheap', currency: 'KRW', start_price: 100 },
    { auction: 'dear', currency: 'KRW', start_price: 900 },
  ],
  lot_count: 2,
  auctions: [{ id: 'open', phase: 'paused', currency: 'USD', price: 900 }],
  approximate: false,
  partial: false,
} as unknown as ShowResults;

it.each([
  [{}, 'now later cheap dear open'],
  [{ state: 'live' }, 'now open'],
  [{ state: 'scheduled' }, 'later cheap dear'],
  [{ currency: 'KRW', min: 500 }, 'dear'],
  [{ currency: 'USD', max: 900 }, 'open'],
])('filters shows and queued lots by %o', (filters, expected) => {
  const { shows, lots, lot_count, auctions } = applyFilters(FOUND, { limit: 30, ...filters });
  const ids = [...shows.map(({ id }) => id), ...lots.map(({ auction }) => auction), ...auctions.map(({ id }) => id)];
  expect(ids.join(' ')).toBe(expected);
  expect(lot_count).toBe(lots.length);
});

it('offers the price filter in the currency of most results', () => {
  expect([commonCurrency([...FOUND.auctions, ...FOUND.lots]), commonCurrency([])]).toEqual(['KRW', undefined]);
});

it('looks for shows unless the search is for the past', () => {
  const searches = ['q=a', 'state=live', 'state=closed', 'days=7'].map(parse);
  expect(searches.map((parsed) => parsed.ok && wantsShows(parsed.query))).toEqual([true, true, false, false]);
});

it('does not count near matches as exact', () => {
  expect([FOUND, { ...FOUND, approximate: true }].map(hasExactMatch)).toEqual([true, false]);
});
