/** The pure rules of balances and statements: months, the rows of a statement, and the staff's decisions. */
import { MAX_MINOR, parseMoney } from './money';
import type { components } from './openapi';

type Schemas = components['schemas'];
export type SellerBalance = Schemas['SellerBalance'];
export type CurrencyBalance = Schemas['CurrencyBalance'];
export type BalancePayout = Schemas['BalancePayout'];
export type BalancePayoutPage = Schemas['BalancePayoutPage'];
export type LedgerPage = Schemas['LedgerPage'];
type LedgerBalance = LedgerPage['balances'][number];
export type PendingCredit = Schemas['PendingCredit'];
export type ReconciliationPage = Schemas['ReconciliationPage'];
type PayoutWait = Schemas['PayoutWait'];
export type BalanceAction = Schemas['BalanceAction'];
export type OrderLabel = Schemas['OrderLabel'];
export type SellerStatement = Schemas['SellerStatement'];
export type SiteStatement = Schemas['SiteStatement'];
export type SiteSummary = Schemas['SiteStatementSummary'];
export type StatementEntry = Schemas['StatementEntry'];
export type StatementSummary = Schemas['StatementSummary'];
export type StatementTotals = Schemas['StatementTotals'];

export interface MonthQuery {
  month: string;
  utc_offset_minutes: number;
}

/** The ledger's other accounts say where the money is. */
const INCOME_ACCOUNTS = new Set([
  'sales',
  'shipping',
  'tax_collected',
  'refunds',
  'chargebacks',
  'commission',
  'fees',
  'tax_withheld',
  'adjustments',
]);

/** The ledger's credits are negative, but a seller's income is positive. */
export const netSales = (accounts: LedgerBalance['accounts']): number =>
  accounts.filter(({ account }) => INCOME_ACCOUNTS.has(account)).reduce((sum, { amount }) => sum - amount, 0);

/** The browser's offset without daylight saving time. With a changing offset, two months would overlap by an hour. */
export const standardOffset = (year: number): number =>
  0 - Math.max(...[0, 6].map((month) => new Date(year, month, 1).getTimezoneOffset()));

export function offsetName(minutes: number): string {
  const time = new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
  return minutes === 0 ? 'UTC' : `UTC${minutes < 0 ? '−' : '+'}${time}`;
}

/** The month, such as `2026-11`, that is `back` months before the current one at this offset. */
export function monthBefore(nowMs: number, offsetMinutes: number, back: number): string {
  const local = new Date(nowMs + offsetMinutes * 60_000);
  return new Date(Date.UTC(local.getUTCFullYear(), local.getUTCMonth() - back)).toISOString().slice(0, 7);
}

export const CATEGORIES = [
  'sales',
  'shipping',
  'unpaid',
  'refunds',
  'chargebacks',
  'commission',
  'fees',
  'tax',
  'adjustments',
  'payouts',
  'direct_payments',
  'repayments',
] as const satisfies (keyof StatementTotals)[];

export interface WaitGroup {
  wait: PayoutWait;
  amount: number;
  /** The parts that have a date, in the server's order, which is earliest first. */
  dates: { atMs: number; amount: number }[];
}

/** One group for each reason, because a reserve alone can have a part for each of its days. */
export function waitGroups({ upcoming = [] }: CurrencyBalance): WaitGroup[] {
  const groups = new Map<PayoutWait, WaitGroup>();
  for (const { wait, amount, until_ms: atMs } of upcoming) {
    const group = groups.get(wait) ?? { wait, amount: 0, dates: [] };
    group.amount += amount;
    if (atMs != null) group.dates.push({ atMs, amount });
    groups.set(wait, group);
  }
  return [...groups.values()];
}

const waitingFor = (sums: CurrencyBalance | undefined, waits: PayoutWait[]): number =>
  (sums?.upcoming ?? []).reduce((sum, { wait, amount }) => sum + (waits.includes(wait) ? amount : 0), 0);

/** The part of `net` that has no figure of its own. */
const overpaidCommission = (sums: CurrencyBalance | undefined): number =>
  sums?.net === undefined ? 0 : sums.net - sums.pending - sums.held - sums.available + sums.owed + sums.commission_owed;

/** An adjustment is two decisions, so that a missing minus sign cannot pay a seller who should be charged. */
const MONEY_DECISIONS = ['credit', 'charge', 'commission_paid', 'debt_paid', 'paid_by_hand'] as const;
export type MoneyDecision = (typeof MONEY_DECISIONS)[number];
export type CreditDecision = 'approve_credit' | 'cancel_credit';
export type Decision = 'hold' | 'release' | 'end_delay' | 'refund_unshipped' | CreditDecision | MoneyDecision;

export const hasAmount = (decision: Decision): decision is MoneyDecision =>
  (MONEY_DECISIONS as readonly Decision[]).includes(decision);

/** The largest amount of a decision. A payment cannot exceed what is owed. */
export function amountLimit(decision: Decision, { currencies }: SellerBalance, currency: string): number {
  const sums = currencies.find((one) => one.currency === currency);
  if (decision === 'commission_paid') return sums?.commission_owed ?? 0;
  // A hold also covers money that is not available yet, so the server may accept less.
  if (decision === 'paid_by_hand')
    return waitingFor(sums, ['next_batch', 'hold', 'account', 'refused', 'returned']) || overpaidCommission(sums);
  return decision === 'debt_paid' ? (sums?.owed ?? 0) : MAX_MINOR;
}

export function availableDecisions(balance: SellerBalance): Decision[] {
  const decisions: Decision[] = balance.hold ? [] : ['hold'];
  const isStopped = balance.hold != null || balance.block === 'banned';
  if (isStopped || balance.currencies.some((sums) => waitingFor(sums, ['returned']) > 0)) decisions.push('release');
  if (balance.new_seller_delay_ms > 0 || balance.awaits_withdrawals) decisions.push('end_delay');
  const payments = (['commission_paid', 'debt_paid', 'paid_by_hand'] as const).filter((decision) =>
    balance.currencies.some(({ currency }) => amountLimit(decision, balance, currency) > 0),
  );
  decisions.push(...payments, 'credit', 'charge');
  if (isStopped && balance.currencies.length > 0) decisions.push('refund_unshipped');
  return decisions;
}

/** An operator approves their own credit only after its delay, and never decides on their own balance. */
export function creditDecisions(
  { by, due_ms: dueMs }: Pick<PendingCredit, 'by' | 'due_ms'>,
  seller: string,
  operator: string | undefined,
): CreditDecision[] {
  if (operator === seller) return [];
  return operator === by && Date.now() < dueMs ? ['cancel_credit'] : ['approve_credit', 'cancel_credit'];
}

export interface DecisionDraft {
  reason: string;
  currency: string;
  amount: string;
}

export function decisionRequest(
  decision: Decision,
  { reason, currency, amount }: DecisionDraft,
  balance: SellerBalance,
): BalanceAction | 'invalid' | 'too_large' {
  if (!hasAmount(decision)) return { action: decision, reason };
  const parsed = parseMoney(amount, currency);
  if (!parsed.ok) return parsed.why === 'too_big' ? 'too_large' : 'invalid';
  if (parsed.minor === 0) return 'invalid';
  if (parsed.minor > amountLimit(decision, balance, currency)) return 'too_large';
  const action = decision === 'credit' || decision === 'charge' ? 'adjust' : decision;
  return { action, reason, currency, amount: decision === 'charge' ? -parsed.minor : parsed.minor };
}
