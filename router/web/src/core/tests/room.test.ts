// The room's pure logic: a bidder's standing, amounts as they are typed, and a show's results.
import { describe, expect, it } from 'vitest';
import { regroup } from '../money';
import { type Lot, type Show, withResult, wonBy } from '../show';
import { isFarAbove, mergeOwnBids, NO_OWN_BIDS, standingOf } from '../standing';
import type { Auction } from '../types';

describe('standing', () => {
  it.each([
    ['me', 100, { hasBid: true, max: 500 }, { is: 'leading', max: 500 }],
    ['me', 500, { hasBid: true, max: 500 }, { is: 'leading', max: 500 }],
    ['me', 700, { hasBid: true, max: 500 }, { is: 'leading' }],
    ['me', 100, NO_OWN_BIDS, { is: 'leading' }],
    ['ann', 500, { hasBid: true, max: 500 }, { is: 'outbid' }],
    ['ann', 100, NO_OWN_BIDS, { is: 'none' }],
    [null, 0, NO_OWN_BIDS, { is: 'none' }],
  ])('with %s leading at %d and %o is %o', (leader, price, own, expected) =>
    expect(standingOf({ leader, price }, 'me', own)).toEqual(expected),
  );

  it('is not lowered by a late response', () => {
    const known = { hasBid: true, max: 900 };
    expect(mergeOwnBids(known, NO_OWN_BIDS)).toBe(known);
    expect(mergeOwnBids({ hasBid: true, max: 500 }, known)).toEqual(known);
  });
});

it.each([
  [110_000, 11_000, 1_000, true],
  [125_000, 2_000, 100, true],
  [30_000, 11_000, 1_000, false],
  [1_000, 1, 1_000, false],
])(
  'a bid of %d with a minimum of %d and an increment of %d needs confirmation: %s',
  (amount, least, increment, expected) => {
    expect(isFarAbove(amount, least, increment)).toBe(expected);
  },
);

const type = (keys: string) =>
  [...keys].reduce(
    (before, key) =>
      regroup({ before, text: before + key, caret: before.length + 1, isKeystroke: /[\d.]/.test(key) }).text,
    '',
  );

describe('typing an amount', () => {
  it.each([
    ['110000000', '110,000,000'],
    ['1234.56', '1,234.56'],
    ['1,2500', '12,500'],
    ['15,50', '15,50'],
    ['3만5000', '3만5000'],
    ['1200만', '1,200만'],
  ])('%s reads %s', (keys, text) => expect(type(keys)).toBe(text));

  it('keeps the caret after the edited digit', () => {
    expect(regroup({ before: '123,456', text: '1293,456', caret: 3, isKeystroke: true })).toEqual({
      text: '1,293,456',
      caret: 4,
    });
    expect(regroup({ before: '1,234', text: ',234', caret: 0, isKeystroke: true })).toEqual({ text: '234', caret: 0 });
  });

  it('keeps a pasted decimal comma', () => {
    expect(regroup({ before: '1,000', text: '12,50', caret: 5, isKeystroke: false }).text).toBe('12,50');
  });
});

it('shows a lot’s result before the show reports it', () => {
  const show = {
    current: 'a',
    lots: [
      { auction: 'a', status: 'live', cover: '/a.webp' },
      { auction: 'b', status: 'queued' },
    ] as Lot[],
  } as Show;
  const auction = { id: 'a', phase: 'live', price: 700, leader: 'me' } as Auction;
  expect(withResult(show, auction)).toBe(show);
  const sold = withResult(show, { ...auction, phase: 'closed', outcome: 'sold' });
  expect(sold.current).toBeNull();
  expect(wonBy(sold.lots, 'me')).toMatchObject([{ auction: 'a', price: 700, cover: '/a.webp' }]);
  // The highest bidder of a lot that missed its reserve has not won.
  expect(wonBy(withResult(show, { ...auction, phase: 'closed', outcome: 'unsold' }).lots, 'me')).toEqual([]);
});

it('counts the lead of a claimed guest as the account’s own', () => {
  const claims = ['me guest-a'];
  const under = (leader: string) =>
    standingOf({ leader, price: 100 }, 'me', NO_OWN_BIDS, (account, guest) => claims.includes(`${account} ${guest}`));
  expect(under('guest-a')).toEqual({ is: 'leading', asGuest: true });
  expect(under('guest-b')).toEqual({ is: 'none' });
});
