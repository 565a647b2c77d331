// The room's pure logic: a bidder's standing, amounts as they are typed, and a show's results.
import { describe, expect, it } from 'vitest';
import { parseMoney, regroup } from '../money';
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

/** Types `keys` into a field that holds `text`, where `|` is the caret. `<` is Backspace. */
function type(keys: string, currency: string, text = '|'): string {
  let field = { text: text.replace('|', ''), caret: text.indexOf('|') };
  for (const key of keys) {
    const head = key === '<' ? field.text.slice(0, field.caret - 1) : field.text.slice(0, field.caret) + key;
    const edit = { before: field.text, text: head + field.text.slice(field.caret), caret: head.length };
    field = regroup({ ...edit, isKeystroke: /[\d.<]/.test(key) }, currency);
  }
  return field.text;
}

describe('typing an amount', () => {
  it.each([
    ['110000000', '110,000,000'],
    ['1,2500', '12,500'],
    ['15,50', '15,50'],
    ['3만5000', '3만5000'],
    ['1200만', '1,200만'],
  ])('%s reads %s in won', (keys, text) => expect(type(keys, 'KRW')).toBe(text));

  it.each([
    ['|', '1250,50', 125_050],
    ['|', '1.250,50', 125_050],
    ['|', '1,250.50', 125_050],
    ['|', '1250.5', 125_050],
    ['|', '1 250,50', 125_050],
    ['|', '1,250,000', 125_000_000],
    ['|', '1.250.000,5', 125_000_050],
    ['|', '1250,50<<<', 125_000],
    ['|', '1250<', 12_500],
    ['125\u00a00|50', ',', 125_050],
    ['1\u00a02|50,50', '9', 1_295_050],
    ['1|\u00a0250,50', '<', 25_050],
    ['|', '1250,500', undefined],
    ['|', '1.250', undefined],
    ['|', '12,50,50', undefined],
    ['1\u00a02|50,50', ',', undefined],
  ])('into "%s", %s gives %s cents', (text, keys, minor) => {
    const parsed = parseMoney(type(keys, 'EUR', text), 'EUR');
    expect(parsed.ok ? parsed.minor : undefined).toBe(minor);
  });

  it('reads a decimal comma before three digits only where it cannot group them', () => {
    expect(parseMoney(type('1250,500', 'KWD'), 'KWD')).toEqual({ ok: true, minor: 1_250_500 });
    expect(parseMoney(type('1,250', 'KWD'), 'KWD')).toEqual({ ok: false, why: 'format' });
  });

  it('keeps the caret after the edited digit', () => {
    const edit = { before: '123,456', text: '1293,456', caret: 3, isKeystroke: true };
    expect(regroup(edit, 'KRW')).toEqual({ text: '1,293,456', caret: 4 });
    expect(type('<9', 'KRW', '1|,234')).toBe('9,234');
    expect(type('999', 'EUR', '1|0,5')).toBe('19\u00a0990,5');
  });

  it.each([
    ['12,50', 'KRW', '12,50'],
    ['1250,50', 'EUR', '1\u00a0250,50'],
    ['1.250,50', 'EUR', '1.250,50'],
  ])('keeps the separators of a pasted %s', (text, currency, shown) => {
    expect(regroup({ before: '1,000', text, caret: text.length, isKeystroke: false }, currency).text).toBe(shown);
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
