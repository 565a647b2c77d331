import { expect, it } from 'vitest';
import {
  availableDecisions,
  creditDecisions,
  decisionRequest,
  monthBefore,
  netSales,
  offsetName,
  type SellerBalance,
  waitGroups,
} from '../books';

const usd = { currency: 'USD', pending: 0, held: 0, available: 0, owed: 2_000, commission_owed: 0 };
const balance: SellerBalance = {
  seller: 'sue',
  currencies: [usd],
  new_seller_delay_ms: 0,
  stuck_orders: [],
  etag: '1',
};

it('counts months at the chosen offset, across years and from a 31st', () => {
  const nowMs = Date.UTC(2026, 11, 31, 16);
  expect([0, 1, 10].map((back) => monthBefore(nowMs, 0, back))).toEqual(['2026-12', '2026-11', '2026-02']);
  expect([0, 1].map((back) => monthBefore(nowMs, 540, back))).toEqual(['2027-01', '2026-12']);
  expect([0, 540, -210].map(offsetName)).toEqual(['UTC', 'UTC+09:00', 'UTC−03:30']);
});

it('offers only the decisions that would change something', () => {
  expect(availableDecisions(balance)).toEqual(['hold', 'debt_paid', 'credit', 'charge']);
  expect(availableDecisions({ ...balance, block: 'banned' })).toContain('release');
  const held = { ...balance, currencies: [], hold: { reason: 'Review', since_ms: 1 }, new_seller_delay_ms: 1 };
  expect(availableDecisions(held)).toEqual(['release', 'end_delay', 'credit', 'charge']);
});

it.each([
  ['hold', '5', { action: 'hold', reason: 'why' }],
  ['credit', '12.50', { action: 'adjust', reason: 'why', currency: 'USD', amount: 1_250 }],
  ['charge', '12.50', { action: 'adjust', reason: 'why', currency: 'USD', amount: -1_250 }],
  ['debt_paid', '20', { action: 'debt_paid', reason: 'why', currency: 'USD', amount: 2_000 }],
  ['debt_paid', '20.01', 'too_large'],
  ['commission_paid', '1', 'too_large'],
  ['credit', '-5', 'invalid'],
  ['charge', '0', 'invalid'],
] as const)('turns %s with the amount %s into %o', (decision, amount, expected) => {
  expect(decisionRequest(decision, { reason: 'why', currency: 'USD', amount }, balance)).toEqual(expected);
});

it("deducts fees and chargebacks from net sales, and leaves out the operator's accounts", () => {
  const accounts = {
    sales: -100,
    chargebacks: 100,
    fees: 15,
    adjustments: -5,
    seller_cash: 100,
    debt: -110,
    provider_fees: 18,
  };
  const postings = Object.entries(accounts).map(([account, amount]) => ({ account, amount }));
  expect(netSales(postings)).toBe(-10);
});

const waiting: SellerBalance['currencies'][number] = {
  ...usd,
  upcoming: [
    { wait: 'reserve', amount: 100, until_ms: 1 },
    { wait: 'reserve', amount: 200, until_ms: 2 },
    { wait: 'returned', amount: 500 },
  ],
};

it('sums what waits for one reason, and keeps each date', () => {
  const groups = waitGroups(waiting).map(({ wait, amount, dates }) => [wait, amount, dates.map(({ atMs }) => atMs)]);
  expect(groups).toEqual([
    ['reserve', 300, [1, 2]],
    ['returned', 500, []],
  ]);
  expect(waitGroups(usd)).toEqual([]);
});

it('lets staff release a returned payout or pay it by hand, without the reserve', () => {
  const returned = { ...balance, currencies: [waiting] };
  const pay = (amount: string) => decisionRequest('paid_by_hand', { reason: 'why', currency: 'USD', amount }, returned);
  expect(availableDecisions(returned)).toEqual(['hold', 'release', 'debt_paid', 'paid_by_hand', 'credit', 'charge']);
  expect(pay('5')).toMatchObject({ action: 'paid_by_hand', amount: 500 });
  expect(pay('5.01')).toBe('too_large');
});

it('offers the approval of a credit only to a second operator', () => {
  const offered = ['olga', 'oscar', 'sue'].map((operator) =>
    creditDecisions({ by: 'olga', due_ms: Infinity }, 'sue', operator),
  );
  expect(creditDecisions({ by: 'olga', due_ms: 0 }, 'sue', 'olga')).toContain('approve_credit');
  expect(offered).toEqual([['cancel_credit'], ['approve_credit', 'cancel_credit'], []]);
});
