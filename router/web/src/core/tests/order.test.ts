import { expect, it } from 'vitest';
import { hasLost, isSecondChance, mergeNewest, milestones } from '../order';
import type { Order } from '../types';

it.each<[string, Partial<Order> | null | undefined, boolean, boolean]>([
  ['nobody knows yet', undefined, false, false],
  ['it went to somebody else', null, true, false],
  ['so it did, and an operator looks', { to: 'bob', stage: 'open', offer: 2 }, true, false],
  ['to be paid', { to: 'me', stage: 'open', offer: 1 }, false, false],
  ['paid', { to: 'me', stage: 'held', offer: 1 }, false, false],
  ['delivered', { to: 'me', stage: 'settled', offer: 1 }, false, false],
  ['let go, and offered to nobody yet', { to: 'me', stage: 'free', offer: 1 }, true, false],
  ['a second chance', { to: 'me', stage: 'open', offer: 2 }, false, true],
  ['a second chance that is paid', { to: 'me', stage: 'held', offer: 2 }, false, false],
])('%s', (_, order, lost, chance) => {
  expect(hasLost(order as Order, 'me')).toBe(lost);
  expect(isSecondChance(order as Order, 'me')).toBe(chance);
});

it.each([
  [{ status: 'payment_reported' }, ['won']],
  [{ status: 'shipped', paid_ms: 2, shipped_ms: 3 }, ['won', 'paid', 'shipped']],
  [{ status: 'delivered' }, ['won', 'paid', 'shipped', 'delivered']],
  [{ status: 'canceled' }, ['won', 'canceled']],
  [{ status: 'canceled', paid_ms: 2 }, ['won', 'paid', 'canceled']],
] as const)('the timeline of %o has reached %o', (order, reached) => {
  expect(milestones({ created_ms: 1, ...order }).filter(({ isDone }) => isDone).map(({ name }) => name)).toEqual(reached);
});

it('refreshes the first page without dropping or repeating later ones', () => {
  const [old, changed] = [{ auction: 'b', status: 'paid' }, { auction: 'b', status: 'shipped' }];
  expect(mergeNewest([old, { auction: 'a' }], [{ auction: 'c' }, changed])).toEqual([{ auction: 'c' }, changed, { auction: 'a' }]);
});
