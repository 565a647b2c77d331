/**
 * Uses what release 0.4.0 added to the TypeScript client. `tsc` checks this file and nothing runs it. An error here is a breaking change:
 * restore the name or add a deprecated alias. The fields of each operation are checked against the OpenAPI document in `node/compat`.
 */
import { client, Refused, type Site } from '../client';

interface ReleasedPaths {
  get:
    | '/api/v1/admin/queues'
    | '/api/v1/admin/statement'
    | '/api/v1/admin/statement.csv'
    | '/api/v1/admin/statement.xlsx'
    | '/api/v1/admin/users/{id}/payout-account'
    | '/api/v1/admin/webhooks/failed'
    | '/api/v1/balance'
    | '/api/v1/email/unsubscribe'
    | '/api/v1/me/activity'
    | '/api/v1/me/activity/unread'
    | '/api/v1/me/email'
    | '/api/v1/me/pre-bids'
    | '/api/v1/orders/{id}/photos/{photo}'
    | '/api/v1/shows/{id}/pre-bids'
    | '/api/v1/statement'
    | '/api/v1/statement.csv'
    | '/api/v1/statement.xlsx'
    | '/hls/{id}/preview';
  post:
    | '/api/v1/admin/orders/{id}/mark-refunded'
    | '/api/v1/admin/users/{id}/balance/actions'
    | '/api/v1/admin/users/{id}/payout-account/reset'
    | '/api/v1/admin/webhooks/replay'
    | '/api/v1/email/unsubscribe'
    | '/api/v1/me/activity/read'
    | '/api/v1/me/email/address'
    | '/api/v1/me/email/preferences'
    | '/api/v1/me/email/verification'
    | '/api/v1/me/payout-account/dashboard'
    | '/api/v1/shows/{id}/lot-removals'
    | '/api/v1/shows/{id}/lots/{lot}/start';
  delete: '/api/v1/me/email/address';
}

export function everyOperation(site: Site, paths: ReleasedPaths): Promise<unknown>[] {
  const { ask } = client(site);
  return [ask('get', paths.get, {}), ask('post', paths.post, {}), ask('delete', paths.delete, {})];
}

export function waitingSite(site: Site, busy: () => () => void): Site {
  return { ...site, busy, alwaysWaits: true };
}

export function requestedWaitMs(refused: Refused): number | undefined {
  return new Refused(refused.problem, 1_000).waitMs;
}

export async function balanceCalls(site: Site): Promise<number[]> {
  const { ask } = client(site);
  await ask('post', '/api/v1/admin/users/{id}/balance/actions', {
    at: { id: 'seller' },
    body: { action: 'adjust', currency: 'USD', amount: -700, reason: 'Return label' },
  });
  await ask('post', '/api/v1/admin/orders/{id}/mark-refunded', {
    at: { id: 'lot' },
    body: { reference: 'refund-1', amount: 100 },
  });
  const { currencies } = await ask('get', '/api/v1/balance', { query: { seller: 'seller' } });
  const { items } = await ask('get', '/api/v1/statement', { query: { month: '2026-11', utc_offset_minutes: 540 } });
  return [...currencies.map((balance) => balance.owed), ...items.map((entry) => entry.change)];
}

export async function inboxCalls(site: Site): Promise<string[]> {
  const { ask } = client(site);
  const { latest } = await ask('get', '/api/v1/me/activity/unread', {});
  await ask('post', '/api/v1/me/activity/read', { body: { up_to: latest } });
  await ask('post', '/api/v1/me/email/address', { body: { address: 'ann@example.com' } });
  await ask('post', '/api/v1/me/email/verification', { body: { code: '123456' } });
  const { items } = await ask('get', '/api/v1/me/activity', {});
  return items.map((item) => item.kind);
}

export async function showCalls(site: Site): Promise<number[]> {
  const { ask } = client(site);
  await ask('post', '/api/v1/shows/{id}/lots/{lot}/start', { at: { id: 'show', lot: 'lot' } });
  await ask('post', '/api/v1/shows/{id}/lot-removals', {
    at: { id: 'show' },
    body: { lots: ['lot'], delete_drafts: true },
  });
  const { items } = await ask('get', '/api/v1/me/pre-bids', { query: { show: 'show' } });
  return items.map((preBid) => preBid.amount);
}
