// The room's sheets in the URL, and the amounts of the bid stepper and of a pre-bid.
import { describe, expect, it } from 'vitest';
import { checkPreBid } from '../prebid';
import { pathWithLot, withoutTopSheet, withSheet } from '../sheets';
import { stepAmount } from '../terms';

describe('sheets', () => {
  it.each([
    ['', 'panel', 'lots', 'panel=lots', true],
    ['?panel=lots', 'lot', 'a', 'panel=lots&lot=a', true],
    ['?panel=lots', 'panel', 'details', 'panel=details', false],
    ['?panel=lots&lot=a', 'checkout', 'b', 'panel=lots&checkout=b', false],
    ['?lot=a', 'panel', 'details', 'panel=details', false],
    ['?utm_source=x', 'lot', 'a&b', 'utm_source=x&lot=a%26b', true],
  ] as const)('at "%s", opening %s=%s gives %s', (before, name, value, search, addsLayer) => {
    expect(withSheet(before, name, value)).toEqual({ search, addsLayer });
  });

  it.each([
    ['?lot=a&panel=lots', 'panel=lots'],
    ['?panel=lots', ''],
    ['?x=1&checkout=a', 'x=1'],
    ['?x=1', 'x=1'],
  ])('closing the top sheet of %s leaves "%s"', (before, after) => expect(withoutTopSheet(before)).toBe(after));

  it.each([
    ['', '/s/x'],
    ['?panel=lots&fbclid=1', '/s/x'],
    ['?panel=lots&lot=a', '/s/x?lot=a'],
    ['?lot=%23', '/s/x?lot=%23'],
    ['?tab=email&offer=2&utm_source=a', '/s/x?tab=email&offer=2'],
  ])('signing in at "%s" returns to %s', (search, back) => expect(pathWithLot('/s/x', search)).toBe(back));
});

describe('the stepper', () => {
  const ladder: [number, number][] = [
    [0, 1_000],
    [50_000, 5_000],
  ];
  it.each([
    [undefined, 1, 10_000],
    [undefined, -1, 10_000],
    [3, 1, 10_000],
    [10_500, -1, 10_000],
    [49_000, 1, 50_000],
    [50_000, 1, 55_000],
    [55_000, -1, 50_000],
    [50_000, -1, 49_000],
  ] as const)('steps from %s by %d to %d', (amount, direction, expected) => {
    expect(stepAmount(amount, direction, 10_000, ladder)).toBe(expected);
  });
});

describe('a pre-bid', () => {
  const lot = { currency: 'KRW', min_next_bid: 10_000, buy_now: 50_000 };
  it.each([
    ['10,000', 10_000],
    ['2만5천', 25_000],
    ['49999', 49_999],
  ])('of %s is %d', (text, minor) => {
    expect(checkPreBid(text, lot)).toEqual({ ok: true, minor });
  });

  it.each([
    ['', 'empty'],
    ['abc', 'format'],
    ['9999', 'low'],
    ['50000', 'buy_now'],
  ])('of "%s" is %s', (text, why) => {
    expect(checkPreBid(text, lot)).toEqual({ ok: false, why });
  });
});
