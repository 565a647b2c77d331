import { expect, it } from 'vitest';
import { blankAddress } from '../address';
import type { OrderPage, SellerSettings } from '../order';
import { availableSteps, stepRequest } from '../ordersteps';
import {
  canPayAfterShow,
  cardLabel,
  hasOpenParcel,
  missingItem,
  nextPollMs,
  partialRefund,
  paymentProgress,
  setupSteps,
  unratedCurrencies,
  allowedCurrencies,
  identitySteps,
  initialCountry,
  withParameter,
} from '../payments';

const address = blankAddress('ko-KR');
const card = { brand: 'visa', last4: '4242' };

it.each([
  ['visa', 'Visa'],
  ['amex', 'American Express'],
  ['jcb', 'JCB'],
  ['newcard', 'Newcard'],
])('names the brand %s', (brand, name) => {
  expect(cardLabel({ brand, last4: '0005' })).toBe(`${name} •••• 0005`);
});

it.each([
  ['ko', '', 'KR'],
  ['en-GB', '', 'GB'],
  ['en', '', 'US'],
  ['en-US', 'KRW', 'KR'],
  ['de-DE', 'EUR', 'DE'],
])('guesses the country for %s and "%s"', (language, currency, country) => {
  expect(blankAddress(language, currency).country).toBe(country);
});

it('asks for the address first, and for a card only where one is needed', () => {
  expect([{}, { card }, { address }, { address, card }].map((wallet) => missingItem(wallet, 'card'))).toEqual([
    'address',
    'address',
    'card',
    undefined,
  ]);
  expect([{}, { address }].map((wallet) => missingItem(wallet, 'address'))).toEqual(['address', undefined]);
});

it('adds and removes a query parameter, and keeps the others', () => {
  expect(withParameter('/s/a', 'card-setup', 'page')).toBe('/s/a?card-setup=page');
  expect(withParameter('/me?tab=x&card-setup=tab', 'card-setup', undefined)).toBe('/me?tab=x');
});

it.each<[Partial<OrderPage>, string]>([
  [{ state: 'awaiting_checkout' }, 'checkout'],
  [{ state: 'awaiting_payment' }, 'unpaid'],
  [{ state: 'awaiting_payment', charge: { status: 'pending' } }, 'charging'],
  [{ state: 'awaiting_payment', charge: { status: 'page_open' } }, 'unpaid'],
  [{ state: 'awaiting_payment', charge: { status: 'failed', reason: 'declined' } }, 'failed'],
  [{ state: 'awaiting_payment', charge: { status: 'failed', reason: 'authentication_required' } }, 'failed'],
  [{ state: 'awaiting_payment', charge: { status: 'failed', reason: 'abandoned' } }, 'unpaid'],
  [{ state: 'payment_reported' }, 'reported'],
  [{ state: 'shipped' }, 'paid'],
  [{ state: 'refunded' }, 'canceled'],
  [{ state: 'disputed', cancel_reason: 'expired' }, 'canceled'],
])('reads %j as %s', (order, progress) => expect(paymentProgress(order as OrderPage)).toBe(progress));

it('polls a charge less often the longer it takes, and a settled order never', () => {
  expect([0, 20_000, 3_600_000].map((ms) => nextPollMs('charging', ms))).toEqual([1_000, 5_000, 15_000]);
  expect((['failed', 'paid', 'canceled'] as const).map((progress) => nextPollMs(progress, 0))).toEqual([
    30_000,
    undefined,
    undefined,
  ]);
});

it.each([
  ['5.50', 550],
  ['14.99', 1_499],
  ['15', 'too_large'],
  ['99999999999999999', 'too_large'],
  ['0', 'invalid'],
  ['', 'invalid'],
  ['-1', 'invalid'],
  ['1.005', 'invalid'],
])('checks a partial refund of "%s" when $15 is left', (text, expected) => {
  expect(partialRefund(text, { total: 2_000, refunded: 500, currency: 'USD' })).toBe(expected);
});

it('lets a buyer confirm a delivery that the seller has reported', () => {
  const order = {
    role: 'buyer',
    payment_mode: 'provider',
    available_actions: ['confirm_delivery'],
  } satisfies Partial<OrderPage>;
  expect((['shipped', 'delivered'] as const).map((state) => availableSteps({ ...order, state }))).toEqual([
    ['confirm_delivery'],
    ['accept_delivery'],
  ]);
  expect(stepRequest('accept_delivery', 0)).toEqual({ action: 'confirm_delivery' });
});

const blank: SellerSettings = { shipping: [], payment_instructions: '' };
const freeInWon: SellerSettings = {
  shipping: [{ currency: 'KRW', fee: 0, additional_fee: 0 }],
  payment_instructions: 'Test Bank',
};
const open = (...given: Parameters<typeof setupSteps>) =>
  setupSteps(...given)
    .filter(({ isDone }) => !isDone)
    .map(({ name }) => name);

it('asks a seller for what the payment provider needs', () => {
  expect(open({ provider: 'direct', takes_cards: false }, blank, 'none', [])).toEqual(['instructions', 'shipping']);
  expect(open({ provider: 'fake', takes_cards: false }, blank, 'none', [])).toEqual(['shipping']);
  expect(open({ provider: 'stripe', takes_cards: true }, blank, 'incomplete', [])).toEqual(['payouts', 'shipping']);
  expect(open({ provider: 'stripe', takes_cards: true }, freeInWon, 'ready', ['KRW'])).toEqual([]);
});

const stepsAt = (standing: string, review?: string) => identitySteps({ standing, latest: { review } } as never);

it('asks a seller for a legal identity only once the site requires it', () => {
  expect(identitySteps(undefined)).toEqual([]);
  expect(stepsAt('optional')).toEqual([]);
  expect(stepsAt('due')).toEqual([{ name: 'identity', isDone: false, isWaiting: false }]);
  expect(stepsAt('suspended', 'rejected')).toEqual([{ name: 'identity', isDone: false, isWaiting: false }]);
  expect(stepsAt('suspended', 'pending')).toEqual([{ name: 'identity', isDone: false, isWaiting: true }]);
  expect(stepsAt('complete', 'pending')).toEqual([{ name: 'identity', isDone: true, isWaiting: false }]);
});

it('counts a rate of zero as a choice, and a currency without a rate as missing', () => {
  expect(unratedCurrencies(freeInWon, ['KRW', 'USD', 'USD'])).toEqual(['USD']);
  expect(open({ provider: 'direct', takes_cards: false }, freeInWon, 'none', ['USD'])).toEqual(['shipping']);
});

it('offers only the currencies that the card processor can pay out', () => {
  expect(allowedCurrencies([], [])).toEqual([]);
  expect(allowedCurrencies(['KRW'], [])).toEqual(['KRW']);
  expect(allowedCurrencies([], ['USD'])).toEqual(['USD']);
  expect(allowedCurrencies(['KRW', 'USD', 'EUR'], ['EUR', 'USD'])).toEqual(['USD', 'EUR']);
  expect(allowedCurrencies(['KRW'], ['USD'])).toEqual(['USD']);
});

it('never preselects a country for a seller whose own cannot be paid, unless there is only one', () => {
  const choices = [[], ['KR', 'US'], ['JP'], ['CA', 'US']];
  expect(choices.map((payable) => initialCountry('KR', payable))).toEqual(['KR', 'KR', 'JP', '']);
});

it.each([
  [[], 'KRW', false],
  [['awaiting_checkout'], 'KRW', true],
  [['paid', 'canceled'], 'KRW', true],
  [['paid'], 'USD', false],
  [['paid', 'shipped'], 'KRW', false],
] as const)('after the wins %o, a lot in %s ships combined: %s', (states, currency, expected) => {
  expect(
    hasOpenParcel(
      states.map((state) => ({ state, currency: 'KRW' })),
      currency,
    ),
  ).toBe(expected);
});

it('suggests paying after the show only for an unpaid transfer whose deadline is far', () => {
  const order = { state: 'awaiting_payment', payment_mode: 'direct', due_ms: 48 * 3_600_000 } as const;
  expect(canPayAfterShow(order, 0)).toBe(true);
  expect(canPayAfterShow(order, order.due_ms - 3_600_000)).toBe(false);
  expect(canPayAfterShow({ ...order, state: 'payment_reported' }, 0)).toBe(false);
  expect(canPayAfterShow({ ...order, payment_mode: 'provider' }, 0)).toBe(false);
});

it('suggests one payment after the show where the provider saves no cards', () => {
  const order = { state: 'awaiting_payment', payment_mode: 'provider', due_ms: 48 * 3_600_000 } as const;
  expect(canPayAfterShow(order, 0, { saves_cards: false })).toBe(true);
  expect(canPayAfterShow(order, 0, { saves_cards: true })).toBe(false);
});
