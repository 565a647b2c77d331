import { expect, it } from 'vitest';
import { blankForm, checkForm } from '../draft';
import { followUps, hasLost, isSecondChance, mergeNewest, milestones, offerInQuery, orderHref, type OrderPage } from '../order';
import { availableSteps, stepRequest } from '../ordersteps';

const buyer = { id: 'me', name: '' };
it.each<[string, Partial<OrderPage> | null | undefined, boolean, boolean]>([
  ['nobody knows yet', undefined, false, false],
  ['it went to somebody else', null, true, false],
  ['so it did, and an operator looks', { buyer: { id: 'bob', name: '' }, state: 'awaiting_checkout', offer: 2 }, true, false],
  ['to be paid', { buyer, state: 'awaiting_payment', offer: 1 }, false, false],
  ['paid', { buyer, state: 'paid', offer: 1 }, false, false],
  ['delivered', { buyer, state: 'delivered', offer: 1 }, false, false],
  ['let go, and offered to nobody yet', { buyer, state: 'canceled', offer: 1 }, true, false],
  ['refunded', { buyer, state: 'refunded', offer: 1 }, true, false],
  ['a second chance', { buyer, state: 'awaiting_checkout', offer: 2 }, false, true],
  ['a second chance that is paid', { buyer, state: 'paid', offer: 2 }, false, false],
])('%s', (_, order, lost, chance) => {
  expect(hasLost(order as OrderPage, 'me')).toBe(lost);
  expect(isSecondChance(order as OrderPage, 'me')).toBe(chance);
});

const disputed = { state: 'disputed', held_by: 'seller', paid_ms: 2 } as const;
it.each([
  [{ state: 'payment_reported' }, ['won']],
  [{ state: 'shipped', paid_ms: 2, shipped_ms: 3 }, ['won', 'paid', 'shipped']],
  [{ state: 'delivered' }, ['won', 'paid', 'shipped', 'delivered']],
  [{ state: 'canceled' }, ['won', 'canceled']],
  [{ state: 'canceled', paid_ms: 2 }, ['won', 'paid', 'canceled']],
  [{ state: 'refund_due', paid_ms: 2 }, ['won', 'paid', 'canceled']],
  [{ state: 'refunded', paid_ms: 2 }, ['won', 'paid', 'canceled', 'refunded']],
  [disputed, ['won', 'paid']],
  [{ ...disputed, shipped_ms: 3 }, ['won', 'paid', 'shipped']],
  [{ ...disputed, shipped_ms: 3, delivered_ms: 4 }, ['won', 'paid', 'shipped', 'delivered']],
  [{ ...disputed, cancel_reason: 'seller' }, ['won', 'paid', 'canceled']],
  [{ state: 'disputed' }, ['won', 'canceled']],
] as const)('the timeline of %o has reached %o', (order, reached) => {
  expect(milestones({ created_ms: 1, ...order }).filter(({ isDone }) => isDone).map(({ name }) => name)).toEqual(reached);
});

it('refreshes the first page without dropping or repeating later ones, and keeps each offer of a lot', () => {
  const [old, changed] = [{ auction: 'b', offer: 2, state: 'paid' }, { auction: 'b', offer: 2, state: 'shipped' }];
  const [earlier, added] = [{ auction: 'b', offer: 1 }, { auction: 'c', offer: 1 }];
  expect(mergeNewest([old, earlier], [added, changed])).toEqual([added, changed, earlier]);
});

it('names the offer in a link, and ignores a malformed one', () => {
  expect(orderHref({ auction: 'a', offer: 2 }, true)).toBe('/orders/a?offer=2&as=seller');
  expect(['?offer=2&as=seller', '', '?offer=0', '?offer=1.5', '?offer=99999999999'].map(offerInQuery)).toEqual([2, undefined, undefined, undefined, undefined]);
});

type Follow = Parameters<typeof followUps>;
it.each<[string, Partial<Follow[0]>, Partial<Follow[1]>, string[]]>([
  ['unpaid', { state: 'awaiting_payment', due_ms: 1, available_actions: ['cancel'] }, {}, []],
  ['canceled, with a runner-up', { available_actions: ['offer'] }, {}, ['offer', 'relist']],
  ['canceled, seen by an operator', { role: 'operator', available_actions: ['offer'] }, {}, ['offer']],
  ['offered to another bidder since', {}, { offer: 2 }, ['latest']],
  ['canceled and disputed', { state: 'disputed' }, {}, []],
  ['of a banned seller', { seller_active: false }, {}, []],
  ['migrated without a deadline', { state: 'awaiting_checkout' }, {}, ['deadline']],
])('follows up an order that is %s', (_, order, sale, steps) => {
  expect(followUps({ offer: 1, state: 'canceled', role: 'seller', seller_active: true, available_actions: [], ...order }, { offer: 1, ...sale })).toEqual(steps);
});

it.each([['buyer', ['withdraw_dispute']], ['operator', ['refund_dispute', 'dismiss_dispute']]] as const)('the %s can end a dispute with %o', (role, steps) => {
  expect(availableSteps({ role, state: 'disputed', payment_mode: 'direct', available_actions: ['resolve_dispute'] })).toEqual(steps);
});

it.each(['pay', 'report_payment', 'confirm_payment'] as const)('%s names the amount on screen', (step) => {
  expect(stepRequest(step, 13_000)).toMatchObject({ action: step, amount: 13_000 });
});

it('does not allow guest bidders in a new listing', () => {
  expect(checkForm({ ...blankForm('KRW', 60_000), title: 'Jar' })).toMatchObject({ body: { guests: false } });
});
