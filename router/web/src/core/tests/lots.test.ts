import { expect, test } from 'vitest';
import { type Body, checkForm, formOf, type OwnAuction } from '../draft';
import { discardedPreBids, keepUntouched, replacesUnseen, withChange } from '../lotedits';
import { searchLots } from '../lotsearch';

const LOTS = [
  { number: 5, title: 'Café cup, 1957' },
  { number: 57, title: '백자 달 항아리'.normalize('NFD') },
  { number: 157, title: 'Tea cup (blue)', winner_name: 'Mina' },
];

test.each<[string, number[]]>([
  [' ', [5, 57, 157]],
  ['57', [57]],
  ['1957', [5]],
  ['#057', [57]],
  ['Lot 57', [57]],
  ['５７번', [57]],
  ['CUP cafe', [5]],
  ['달항아리', [57]],
  ['(blue', [157]],
  ['mina', [157]],
  ['jug', []],
])('a search for "%s" finds %j', (query, numbers) => {
  expect(searchLots(LOTS, query).map(({ number }) => number)).toEqual(numbers);
});

test.each([
  ['jordan 1', 'Jordan 1 retro', 'Jordan 13 retro'],
  ['1.5', 'Ring 1.50 ct', 'Ring 15 ct'],
  ['psa 9', 'PSA 9.0', 'PSA 9.5'],
  ['１０００', '1,000 pieces', '10,000 pieces'],
  ['2.5', 'Sizes 1.5,2.5', 'Sizes 2,5'],
  ['2023', '2023.05 구매', '20230 km'],
  ['a7', 'Sony A-7 4K', 'Sony A74'],
  ['1권', '원피스 1 권', '원피스 13권 1쇄'],
  ['dz5485612', 'DZ5485-612', 'DZ5485-6120'],
  ['猫の置物', '置物 招き猫', '犬の置物'],
  ['猫 の 置物', '置物 招き猫', '犬の置物'],
  ['きものの帯', 'きもの 正絹 帯', 'きもの'],
  ['きのこ', 'きのこ 置物', 'きれいなこけし'],
])('a search for "%s" finds "%s" but not "%s"', (query, found, other) => {
  const lots = [found, other].map((title) => ({ title, number: 999 }));
  expect(searchLots(lots, query).map(({ title }) => title)).toEqual([found]);
});

const TERMS = {
  title: 'Cup ',
  description: 'Blue\n',
  currency: 'USD',
  start_price: 1_000,
  increments: [
    [0, 100],
    [5_000, 500],
  ],
  duration_ms: 30_000,
  buy_now: 9_000,
  guests: true,
  pause_without_stream: true,
} satisfies Body;
const CUP = { ...TERMS, approval: false } as OwnAuction;

test('a bulk change replaces its fields and nothing else', () => {
  expect(withChange(CUP, { start: '12.50', durationMs: 60_000 })).toEqual({
    ...TERMS,
    start_price: 1_250,
    duration_ms: 60_000,
  });
  expect(withChange(CUP, { start: '91' })).toBe('buyNow');
  expect(withChange({ ...CUP, ownReserve: 7_000 }, { durationMs: 60_000 })).toMatchObject({ reserve: 7_000 });
});

test('an edit keeps the spaces of an untouched text, and gives a lot no bidder level', () => {
  const checked = checkForm({ ...formOf(CUP), title: 'Mug ' });
  const edited = checked.ok && keepUntouched(CUP, checked.body);
  expect(edited).toEqual({ ...TERMS, title: 'Mug' });
  expect(discardedPreBids(CUP, { ...TERMS, ...edited, title: CUP.title })).toBe('none');
});

const terms = (start_price: number, duration_ms = 10) => ({ start_price, duration_ms });

test('a bulk change may replace only the terms that the list showed', () => {
  expect(replacesUnseen(terms(1), terms(1), terms(3))).toBe(false);
  expect(replacesUnseen(terms(1), terms(2), terms(3))).toBe(true);
  expect(replacesUnseen(terms(1), terms(3), terms(3))).toBe(false);
  expect(replacesUnseen(terms(1), terms(1, 20), terms(3, 20))).toBe(false);
});

test.each<[Partial<Body>, string]>([
  [{ duration_ms: 60_000, start_price: 900, buy_now: 9_500 }, 'none'],
  [{ title: 'Cup.' }, 'all'],
  [{ start_price: 1_001 }, 'some'],
  [{ buy_now: 8_000 }, 'some'],
  [{ guests: false }, 'some'],
  [{ approval: true }, 'some'],
])('the edit %j discards %s of the pre-bids', (edit, expected) => {
  expect(discardedPreBids(CUP, { ...TERMS, ...edit })).toBe(expected);
});

test('a label takes the place of the number in a search', () => {
  const lots = ['1a', '1b', '10', 'No5'].map((label, index) => ({ label, number: index + 1, title: 'Mug' }));
  const found = (query: string) => searchLots(lots, query).map(({ label }) => label);
  expect(['1', '#1B', '1a번', 'no5', '2'].map(found)).toEqual([['1a', '1b'], ['1b'], ['1a'], ['No5'], []]);
});
