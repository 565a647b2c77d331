import { expect, it } from 'vitest';
import { parseAccent, parseCommission, parseCurrencies, parseDocument, withCategoryIds } from '../site';

it.each([
  ['', null],
  ['0', 0],
  ['8', 800],
  ['8.2', 820],
  ['8,25 %', 825],
  ['５０', 5_000],
  ['0.07', 7],
  ['50.01', undefined],
  ['-1', undefined],
  ['8.255', undefined],
  ['1e1', undefined],
  ['%', undefined],
])('reads the commission %j as %s', (text, bps) => expect(parseCommission(text)).toBe(bps));

it.each([
  [' ', []],
  ['krw, usd KRW', ['KRW', 'USD']],
  ['won!', undefined],
  ['원', undefined],
])('reads the currencies %j as %j', (text, codes) => expect(parseCurrencies(text)).toEqual(codes));

it.each([
  ['', null],
  ['#0A8048', '#0a8048'],
  ['fc0', '#ffcc00'],
  ['green', undefined],
  ['#12345', undefined],
])('reads the accent %j as %s', (text, accent) => expect(parseAccent(text)).toBe(accent));

it('gives new categories distinct, valid ids and keeps existing ones', () => {
  const names = ['Art', 'Café & Tea', '도자기', '그림', 'x'.repeat(40), 'x'.repeat(39)];
  const categories = [...names.map((name) => ({ id: '', name })), { id: 'art', name: 'Renamed' }];
  const ids = withCategoryIds(categories).map(({ id }) => id);
  expect([ids[0], ids[1], ids.at(-1)]).toEqual(['art-2', 'cafe-tea', 'art']);
  expect(new Set(ids).size).toBe(categories.length);
  expect(ids.filter((id) => !/^[a-z0-9-]{1,32}$/.test(id))).toEqual([]);
});

it('splits a document into headings, lists and paragraphs, and leaves markup as text', () => {
  expect(parseDocument('# One\n## Two\na\n<b>b</b>\n\n#3 -1\n- x\n- y\nz')).toEqual([
    { kind: 'heading', lines: ['One'] },
    { kind: 'heading', lines: ['Two'] },
    { kind: 'paragraph', lines: ['a', '<b>b</b>'] },
    { kind: 'paragraph', lines: ['#3 -1'] },
    { kind: 'list', lines: ['x', 'y'] },
    { kind: 'paragraph', lines: ['z'] },
  ]);
});
