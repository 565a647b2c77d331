/**
 * Uses what release 0.5.0 added to the TypeScript client. `tsc` checks this file and nothing runs it. An error here is a breaking change:
 * restore the name or add a deprecated alias. The fields of each operation are checked against the OpenAPI document in `node/compat`.
 */
import { client, type Site } from '../client';

interface ReleasedPaths {
  get:
    | '/api/v1/admin/bank-files'
    | '/api/v1/admin/bank-files/{id}'
    | '/api/v1/admin/bank-files/{id}/transfers.csv'
    | '/api/v1/admin/bank-files/{id}/transfers.xlsx'
    | '/api/v1/admin/exposures'
    | '/api/v1/admin/invoices.csv'
    | '/api/v1/admin/invoices.xlsx'
    | '/api/v1/admin/seller-identities'
    | '/api/v1/admin/seller-identities/{id}'
    | '/api/v1/admin/seller-report'
    | '/api/v1/admin/seller-report.csv'
    | '/api/v1/admin/seller-report.xlsx'
    | '/api/v1/admin/site/checklist'
    | '/api/v1/admin/site/identity'
    | '/api/v1/admin/site/returns'
    | '/api/v1/admin/site/shipping'
    | '/api/v1/admin/site/tax'
    | '/api/v1/admin/tax-report'
    | '/api/v1/admin/tax-report.csv'
    | '/api/v1/admin/tax-report.xlsx'
    | '/api/v1/admin/users/{id}/bank-account'
    | '/api/v1/admin/users/{id}/exposures'
    | '/api/v1/invoices'
    | '/api/v1/me/bank-account'
    | '/api/v1/me/schedule'
    | '/api/v1/me/seller-identity'
    | '/api/v1/orders/{id}/chargebacks'
    | '/api/v1/orders/{id}/receipt'
    | '/api/v1/payments/{provider}/forms/{form}'
    | '/api/v1/payouts'
    | '/api/v1/seller-report'
    | '/api/v1/seller-report.csv'
    | '/api/v1/seller-report.xlsx'
    | '/api/v1/sellers/{id}/moderation'
    | '/api/v1/shows/{id}/calendar.ics'
    | '/api/v1/shows/{id}/schedule';
  post:
    | '/api/v1/admin/bank-files'
    | '/api/v1/admin/bank-files/{id}/cancel'
    | '/api/v1/admin/bank-files/{id}/import'
    | '/api/v1/admin/bank-files/{id}/results'
    | '/api/v1/admin/bank-restore/confirm'
    | '/api/v1/admin/bank-restore/files'
    | '/api/v1/admin/chat/removals'
    | '/api/v1/admin/chat/wipes'
    | '/api/v1/admin/email/feedback'
    | '/api/v1/admin/site/preset'
    | '/api/v1/admin/stop-waiting'
    | '/api/v1/auctions/{id}/chat/removals'
    | '/api/v1/me/debt-payment'
    | '/api/v1/payments/{provider}/forms'
    | '/api/v1/payments/{provider}/webhook'
    | '/api/v1/sellers/{id}/moderation'
    | '/api/v1/shows/{id}/lots/{lot}/start-with'
    | '/api/v1/shows/{id}/rehearsal';
  put:
    | '/api/v1/admin/seller-identities/{id}'
    | '/api/v1/admin/site/identity'
    | '/api/v1/admin/site/returns'
    | '/api/v1/admin/site/shipping'
    | '/api/v1/admin/site/tax'
    | '/api/v1/admin/users/{id}/exposure-limit'
    | '/api/v1/me/bank-account'
    | '/api/v1/me/saved-shows/{id}'
    | '/api/v1/me/seller-identity'
    | '/api/v1/orders/{id}/chargebacks/statement'
    | '/api/v1/shows/{id}/lots/{lot}/label';
  delete: '/api/v1/auctions/{id}/bidders/{who}/bids' | '/api/v1/me/saved-shows/{id}';
}

export function everyOperation(site: Site, paths: ReleasedPaths): Promise<unknown>[] {
  const { ask } = client(site);
  return [
    ask('get', paths.get, {}),
    ask('post', paths.post, {}),
    ask('put', paths.put, {}),
    ask('delete', paths.delete, {}),
  ];
}

export async function bankCalls(site: Site): Promise<string[]> {
  const { ask } = client(site);
  await ask('put', '/api/v1/me/bank-account', { body: { bank_code: '088', number: '110-123-456789', holder: 'Ann' } });
  const { summary } = await ask('post', '/api/v1/admin/bank-files', { body: { currency: 'KRW' } });
  const at = { id: summary.id };
  await ask('post', '/api/v1/admin/bank-files/{id}/results', { at, body: { rest_paid: true } });
  const { rows } = await ask('post', '/api/v1/admin/bank-files/{id}/import', {
    at,
    body: { content: '', dry_run: true },
  });
  return rows.map((row) => row.effect);
}

export async function balanceCalls(site: Site): Promise<number[]> {
  const { ask } = client(site);
  await ask('put', '/api/v1/admin/users/{id}/exposure-limit', {
    at: { id: 'seller' },
    body: { role: 'seller', currency: 'USD', limit: 2_000_000, reason: 'Checked' },
  });
  const debt = await ask('post', '/api/v1/me/debt-payment', { body: { currency: 'USD', return_path: '/studio' } });
  const exposures = await ask('get', '/api/v1/admin/exposures', { query: { limit: 50 } });
  const batches = await ask('get', '/api/v1/payouts', { query: { seller: 'seller' } });
  return [
    debt.amount,
    ...exposures.items.map((exposure) => exposure.limit),
    ...batches.items.map((batch) => batch.amount),
  ];
}

export async function returnCalls(site: Site): Promise<void> {
  const { ask } = client(site);
  const at = { id: 'lot' };
  await ask('post', '/api/v1/orders/{id}/actions', { at, body: { action: 'withdraw', lots: ['cup'] } });
  await ask('post', '/api/v1/orders/{id}/actions', {
    at,
    body: { action: 'ship_return', carrier: 'Post', tracking_number: '1' },
  });
  await ask('post', '/api/v1/orders/{id}/actions', { at, body: { action: 'offer_refund', amount: 100 } });
}

export async function showCalls(site: Site): Promise<string[]> {
  const { ask } = client(site);
  const at = { id: 'show', lot: 'lot' };
  await ask('put', '/api/v1/shows/{id}/lots/{lot}/label', { at, body: { label: 'A1' } });
  await ask('post', '/api/v1/shows/{id}/lots/{lot}/start-with', {
    at,
    body: { start_price: 100, duration_ms: 30_000 },
  });
  const { barred } = await ask('post', '/api/v1/sellers/{id}/moderation', {
    at: { id: 'seller' },
    body: { list: 'barred', value: 'eve', listed: true },
  });
  return barred;
}
