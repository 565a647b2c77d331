import { expect, it } from 'vitest';
import { headlineAmount, statusText, stepWarning } from '../wording';

it('asks a seller to return only what has not been refunded yet', () => {
  const order = { amount_due: 0, total: 23_000, refunded: 4_000 };
  expect(headlineAmount({ ...order, state: 'refund_due' })).toBe(19_000);
  expect(headlineAmount({ ...order, state: 'refunded' })).toBe(23_000);
});

it('does not call an order complete while its buyer can still confirm the delivery', () => {
  const order = { state: 'delivered', role: 'buyer', payment_mode: 'provider' } as const;
  expect(statusText({ ...order, available_actions: ['confirm_delivery'] })).toBe('order.buyer.delivery_claimed');
  expect(statusText({ ...order, available_actions: [] })).toBe('order.buyer.delivered');
});

it('tells a buyer who cancels an unshipped order about the refund', () => {
  expect(stepWarning('cancel', { state: 'paid', role: 'buyer', payment_mode: 'provider' })).toBe(
    'order.warn.cancel_unshipped',
  );
});

it.each([
  ['confirm_delivery', 'buyer', 'provider', 'order.warn.accept_delivery'],
  ['confirm_delivery', 'operator', 'provider', 'order.warn.accept_delivery'],
  ['confirm_delivery', 'seller', 'provider', 'order.warn.claim_delivery'],
  ['confirm_delivery', 'buyer', 'direct', 'order.warn.confirm_delivery'],
  ['refund_dispute', 'operator', 'provider', 'order.warn.refund_provider'],
  ['refund_dispute', 'operator', 'direct', 'order.warn.refund_dispute'],
  ['cancel', 'seller', 'provider', 'order.warn.refund_provider'],
  ['cancel', 'seller', 'direct', 'order.warn.refund'],
] as const)('says what %s by the %s does to a %s payment', (step, role, mode, warning) => {
  expect(stepWarning(step, { state: 'shipped', role, payment_mode: mode })).toBe(warning);
});
