import { expect, it } from 'vitest';
import { formatClock, neighborShow, seenOf } from '../home';
import type { AuctionCard } from '../types';

const card: AuctionCard = {
  id: 'lot',
  title: 'Cup',
  seller: 'sue',
  phase: 'live',
  currency: 'KRW',
  start_price: 5,
  price: 5,
  bids: 0,
  has_video: false,
};

it.each([
  ['an older copy does not add time', 58_900, 58_000],
  ['a bid cuts it', 40_000, 40_000],
  ['an extension adds it', 88_000, 88_000],
])('%s', (_, ends_in_ms, left) => {
  const before = seenOf([{ ...card, ends_in_ms: 60_000 }], 1_000, []);
  expect(seenOf([{ ...card, ends_in_ms }], 3_000, before)[0]).toMatchObject({
    at: 3_000,
    auction: { ends_at: left, now: 0 },
  });
});

it('says that a card has no cover, so that none is requested', () => {
  expect(seenOf([card], 0, [])[0]?.auction).toMatchObject({ cover: null, ends_at: null });
});

it.each([
  [1, '0:01'],
  [45_000, '0:45'],
  [59_001, '1:00'],
  [3_723_000, '1:02:03'],
])('shows %i ms as %s', (ms, text) => expect(formatClock(ms)).toBe(text));

it('swipes through every show with video, whatever their rank', () => {
  const shows = ['c', 'a', 'd', 'b'].map((id) => ({ id, phase: 'live' as const, has_video: id !== 'b' }));
  expect(['a', 'b', 'c', 'd'].map((id) => neighborShow(shows, id, 1))).toEqual(['c', 'c', 'd', 'a']);
  expect(neighborShow(shows, 'a', -1)).toBe('d');
  expect(neighborShow(shows.slice(2), 'd', 1)).toBeUndefined();
});
