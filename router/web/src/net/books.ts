/** API calls for balances and statements. Staff name a `seller`; without one, a call is about the signed-in seller. */
import type {
  BalanceAction,
  BalancePayoutPage,
  LedgerPage,
  MonthQuery,
  ReconciliationPage,
  SellerBalance,
  SellerStatement,
  SiteStatement,
} from '../core/books';
import { ask, call } from './api';
import { ifMatch } from './precondition';
import type { Hat } from './session';

export type SheetFormat = 'xlsx' | 'csv';

export const PAGE_TIMEOUT_MS = 30_000;
const EXPORT_TIMEOUT_MS = 900_000;

export const hatFor = (seller: string | undefined): Hat => (seller ? 'bidder' : 'seller');

export const getBalance = (seller: string | undefined, signal?: AbortSignal): Promise<SellerBalance> =>
  ask('get', '/api/v1/balance', {
    query: seller ? { seller } : {},
    hat: hatFor(seller),
    signal,
    once: true,
    ms: PAGE_TIMEOUT_MS,
  });

/** The ledger's balances and its last entry. */
export const getLedgerHead = (seller: string | undefined, signal: AbortSignal): Promise<LedgerPage> =>
  ask('get', '/api/v1/ledger', { query: { limit: 1, ...(seller && { seller }) }, hat: hatFor(seller), signal });

/** Requests with the same `key` change the balance once. */
export const changeBalance = (
  { seller: id, etag }: SellerBalance,
  body: BalanceAction,
  key: string,
): Promise<SellerBalance> =>
  ask('post', '/api/v1/admin/users/{id}/balance/actions', {
    at: { id },
    body,
    headers: { 'Idempotency-Key': key, ...ifMatch(etag).headers },
    hat: 'bidder',
  });

export const listPayouts = (
  seller: string | undefined,
  limit: number,
  cursor: string | undefined,
  signal: AbortSignal,
): Promise<BalancePayoutPage> =>
  ask('get', '/api/v1/payouts', {
    query: { limit, ...(seller && { seller }), ...(cursor && { cursor }) },
    hat: hatFor(seller),
    signal,
  });

/** Returns the URL of the processor's page. */
export const startDebtPayment = async (currency: string, returnPath: string): Promise<string> =>
  (
    await ask('post', '/api/v1/me/debt-payment', {
      body: { currency, return_path: returnPath },
      hat: 'seller',
      ms: PAGE_TIMEOUT_MS,
    })
  ).url;

export const getReconciliation = (
  sinceMs: number,
  cursor: string | undefined,
  signal: AbortSignal,
): Promise<ReconciliationPage> =>
  ask('get', '/api/v1/admin/payments/reconciliation', {
    query: { since_ms: sinceMs, ...(cursor && { cursor }) },
    hat: 'bidder',
    signal,
    ms: PAGE_TIMEOUT_MS,
  });

export const getStatement = (
  seller: string | undefined,
  month: MonthQuery,
  cursor: string | undefined,
  signal: AbortSignal,
): Promise<SellerStatement> =>
  ask('get', '/api/v1/statement', {
    query: { ...month, ...(seller && { seller }), ...(cursor && { cursor }) },
    hat: hatFor(seller),
    signal,
    ms: PAGE_TIMEOUT_MS,
  });

/** The page with the summary. No entry precedes it. */
export async function getStatementSummary(
  seller: string | undefined,
  month: MonthQuery,
  signal: AbortSignal,
): Promise<SellerStatement> {
  let page = await getStatement(seller, month, undefined, signal);
  while (!page.summary && page.next) page = await getStatement(seller, month, page.next, signal);
  return page;
}

/** Reads every page, because only the last one has the sums. */
export async function getSiteStatement(month: MonthQuery, signal: AbortSignal): Promise<SiteStatement> {
  const read = (cursor?: string): Promise<SiteStatement> =>
    ask('get', '/api/v1/admin/statement', {
      query: { ...month, ...(cursor && { cursor }) },
      hat: 'bidder',
      signal,
      ms: PAGE_TIMEOUT_MS,
    });
  let last = await read();
  const pages = [last];
  while (last.next) {
    last = await read(last.next);
    pages.push(last);
  }
  return { ...last, sellers: pages.flatMap((page) => page.sellers), activity: pages.flatMap((page) => page.activity) };
}

export async function download(path: string, params: Record<string, string | number>, hat: Hat): Promise<Blob> {
  const query = new URLSearchParams(Object.entries(params).map(([name, value]) => [name, String(value)]));
  return (
    await call(`${path}?${query}`, { hat, headers: { Accept: '*/*' }, once: true, ms: EXPORT_TIMEOUT_MS })
  ).blob();
}

export const exportStatement = (seller: string | undefined, month: MonthQuery, format: SheetFormat): Promise<Blob> =>
  download(`/api/v1/statement.${format}`, { ...month, ...(seller && { seller }) }, hatFor(seller));

export const exportSiteStatement = (month: MonthQuery, format: SheetFormat): Promise<Blob> =>
  download(`/api/v1/admin/statement.${format}`, { ...month }, 'bidder');
