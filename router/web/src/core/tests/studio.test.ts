import { expect, it } from 'vitest';
import { otherCamera } from '../../net/capture';
import { blankForm, checkForm, defaultAmounts, nextLotForm } from '../draft';
import { groupOf, inOrder, listingStatus, moveTo, salesTotals } from '../studio';

it.each([
  [{ phase: 'draft' }, false, undefined, 'draft', 'drafts'],
  [{ phase: 'draft' }, true, undefined, 'queued', 'active'],
  [{ phase: 'live' }, true, undefined, 'live', 'active'],
  [{ phase: 'closed', outcome: 'sold' }, false, undefined, 'sold', 'sold'],
  [{ phase: 'closed', outcome: 'sold' }, true, 'awaiting_payment', 'awaiting_payment', 'sold'],
  [{ phase: 'closed', outcome: 'sold' }, false, 'canceled', 'canceled', 'unsold'],
  [{ phase: 'closed', outcome: 'cancelled' }, false, undefined, 'cancelled', 'unsold'],
] as const)('%o (in a show: %s, order: %s) is %s', (auction, isInShow, sale, status, group) => {
  expect(listingStatus(auction, isInShow, sale)).toBe(status);
  expect(groupOf(status)).toBe(group);
});

const sold = (currency: string, price: number) => ({ currency, price, outcome: 'sold' as const });

it('totals sold lots by currency', () => {
  expect(salesTotals([sold('KRW', 5), { currency: 'EUR', outcome: 'unsold' }, sold('USD', 7), sold('KRW', 6)])).toEqual(
    [
      ['KRW', 11],
      ['USD', 7],
    ],
  );
});

it.each([
  [-1, 'bac'],
  [0, 'bac'],
  [1, 'abc'],
  [2, 'acb'],
  [9, 'acb'],
])('moves b to index %d', (index, order) => {
  expect(moveTo(['a', 'b', 'c'], 'b', index).join('')).toBe(order);
});

it('keeps lots that were added or started during a reorder', () => {
  const lots = ['a', 'b', 'new'].map((auction) => ({ auction }));
  expect(inOrder(lots, ['started', 'b', 'a']).map(({ auction }) => auction)).toEqual(['b', 'a', 'new']);
});

it('does not read won amounts as dollars', () => {
  const inWon = { ...blankForm('KRW', 10_000), title: 'Cup', buyNow: '90000' };
  const form = { ...inWon, ...defaultAmounts('USD') };
  expect(checkForm(form)).toMatchObject({
    body: { currency: 'USD', start_price: 1_000, increments: [[0, 100]], duration_ms: 10_000 },
  });
  expect(form.buyNow).toBe('');
});

it('does not give the next lot the previous reserve or buy now price', () => {
  const previous = { ...blankForm('KRW', 15_000), title: 'Cup', start: '500', reserve: '9000', buyNow: '20000' };
  expect(nextLotForm(previous)).toMatchObject({ title: '', start: '500', reserve: '', buyNow: '', durationMs: 15_000 });
});

it('flips to the opposite side on a phone, and cycles through cameras elsewhere', () => {
  const cameras = [{ deviceId: 'a' }, { deviceId: 'b' }];
  expect(otherCamera({ facingMode: 'user', deviceId: 'a' }, cameras)).toEqual({ facingMode: 'environment' });
  expect(otherCamera({ facingMode: 'environment', deviceId: 'b' }, cameras)).toEqual({ facingMode: 'user' });
  expect(otherCamera({ deviceId: 'b' }, cameras)).toEqual({ deviceId: 'a' });
});
