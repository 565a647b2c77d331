import { expect, it } from 'vitest';
import { isSame, linesOnlyIn, mergeDrafts } from '../merge';

const base = { name: 'Kiln', roles: ['seller', 'operator'], note: '' };

it('keeps my changes and takes theirs', () => {
  expect(mergeDrafts(base, { ...base, name: 'Mine' }, { ...base, roles: ['seller'] })).toEqual({
    merged: { name: 'Mine', roles: ['seller'], note: '' },
    changes: [{ field: 'roles', isContested: false }],
  });
});

it('keeps my value of a field that both changed, and says so', () => {
  expect(mergeDrafts(base, { ...base, name: 'Mine' }, { ...base, name: 'Theirs' })).toEqual({
    merged: { ...base, name: 'Mine' },
    changes: [{ field: 'name', isContested: true }],
  });
});

it('finds no conflict with my own write, whose response was lost', () => {
  const mine = { ...base, roles: ['seller'] };
  expect(mergeDrafts(base, mine, structuredClone(mine)).changes).toEqual([]);
});

it.each([
  [{ a: null }, {}, true],
  [{ a: 1, b: [2] }, { b: [2], a: 1 }, true],
  [[1, 2], [2, 1], false],
  [[1], [1, 2], false],
  [0, null, false],
  ['', null, false],
])('compares %j with %j', (a, b, expected) => expect(isSame(a, b)).toBe(expected));

it('finds the lines that one text lacks', () => expect(linesOnlyIn('a\nb\nc', 'c\na')).toBe('b'));
