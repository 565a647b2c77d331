/**
 * Uses what release 0.3.0 added to the TypeScript client. `tsc` checks this file and nothing runs it. An error here is a breaking change:
 * restore the name or add a deprecated alias. The fields of each operation are checked against the OpenAPI document in `node/compat`.
 */
import { client, type Site } from '../client';

interface ReleasedPaths {
  get:
    | '/api/v1/admin/bidders/{id}'
    | '/api/v1/admin/consistency'
    | '/api/v1/admin/disputes'
    | '/api/v1/admin/orders.csv'
    | '/api/v1/admin/orders.xlsx'
    | '/api/v1/admin/payments/reconciliation'
    | '/api/v1/admin/sales'
    | '/api/v1/admin/seller-applications'
    | '/api/v1/admin/site'
    | '/api/v1/admin/users/{id}/consents'
    | '/api/v1/auctions/{id}/pre-bid'
    | '/api/v1/auctions/{id}/sale-terms'
    | '/api/v1/bidding'
    | '/api/v1/ledger'
    | '/api/v1/me/bidding'
    | '/api/v1/me/consents'
    | '/api/v1/me/parcels'
    | '/api/v1/me/parcels.xlsx'
    | '/api/v1/me/payout-account'
    | '/api/v1/me/reminders'
    | '/api/v1/me/sales.xlsx'
    | '/api/v1/me/seller-application'
    | '/api/v1/me/unread-orders'
    | '/api/v1/me/wallet'
    | '/api/v1/orders/{id}/after-sale'
    | '/api/v1/orders/{id}/history'
    | '/api/v1/orders/{id}/messages'
    | '/api/v1/orders/{id}/offers/next'
    | '/api/v1/payments'
    | '/api/v1/search/shows'
    | '/api/v1/sellers/{id}/images/{image}'
    | '/api/v1/sellers/{id}/ratings'
    | '/api/v1/sellers/{id}/reputation'
    | '/api/v1/shows/{id}/lots/{lot}'
    | '/api/v1/shows/{id}/recap'
    | '/api/v1/site/documents/{document}'
    | '/api/v1/site/logos/{id}'
    | '/hls/{id}/index.m3u8'
    | '/hls/{id}/{generation}/{file}';
  put:
    | '/api/v1/admin/guests/{id}/ban'
    | '/api/v1/admin/seller-applications/{id}'
    | '/api/v1/admin/site'
    | '/api/v1/admin/site/documents/{document}'
    | '/api/v1/admin/site/logo'
    | '/api/v1/auctions/{id}/pre-bid'
    | '/api/v1/me/images/{image}'
    | '/api/v1/me/reminders/{id}'
    | '/api/v1/me/seller-application'
    | '/api/v1/me/wallet/address'
    | '/api/v1/orders/{id}/messages/read'
    | '/api/v1/orders/{id}/rating';
  post:
    | '/api/v1/admin/consistency/repair'
    | '/api/v1/gateway/authorize'
    | '/api/v1/me/consents'
    | '/api/v1/me/payout-account/onboarding'
    | '/api/v1/me/wallet/card-setup'
    | '/api/v1/orders/{id}/messages'
    | '/api/v1/orders/{id}/offers'
    | '/api/v1/orders/{id}/problems'
    | '/api/v1/payments/stripe/webhook'
    | '/api/v1/shows/{id}/lot-batches';
  delete:
    | '/api/v1/admin/bidders/{id}/strikes'
    | '/api/v1/admin/guests/{id}/ban'
    | '/api/v1/admin/orders/{id}/rating'
    | '/api/v1/admin/site/documents/{document}'
    | '/api/v1/admin/site/logo'
    | '/api/v1/admin/users/{id}/images'
    | '/api/v1/auctions/{id}/pre-bid'
    | '/api/v1/me/images/{image}'
    | '/api/v1/me/reminders/{id}'
    | '/api/v1/me/wallet/address'
    | '/api/v1/me/wallet/card';
}

export function everyOperation(site: Site, paths: ReleasedPaths): Promise<unknown>[] {
  const { ask } = client(site);
  return [
    ask('get', paths.get, {}),
    ask('put', paths.put, {}),
    ask('post', paths.post, {}),
    ask('delete', paths.delete, {}),
  ];
}

export async function paymentCalls(site: Site): Promise<[boolean, string, string | undefined, string, string]> {
  const { ask } = client(site);
  const { takes_cards } = await ask('get', '/api/v1/payments', {});
  const address = { name: 'Ann', phone: '010-1234-5678', country: 'KR', line1: '1 Teheran-ro' };
  await ask('put', '/api/v1/me/wallet/address', { body: address });
  const setup = await ask('post', '/api/v1/me/wallet/card-setup', { body: { return_path: '/wallet' } });
  const { card } = await ask('get', '/api/v1/me/wallet', {});
  const onboarding = await ask('post', '/api/v1/me/payout-account/onboarding', {
    body: { country: 'KR', return_path: '/studio' },
  });
  const { status } = await ask('get', '/api/v1/me/payout-account', {});
  return [takes_cards, setup.url, card?.last4, onboarding.url, status];
}

export async function afterSaleCalls(site: Site): Promise<[string, string[], number, number]> {
  const { ask } = client(site);
  const at = { id: 'lot' };
  const order = await ask('post', '/api/v1/orders/{id}/actions', { at, body: { action: 'refund_part', amount: 100 } });
  const { number } = await ask('post', '/api/v1/orders/{id}/messages', {
    at,
    query: { offer: 1 },
    body: { text: 'Hi' },
  });
  await ask('put', '/api/v1/orders/{id}/messages/read', { at, body: { up_to: number } });
  await ask('post', '/api/v1/orders/{id}/problems', { at, body: { reason: 'damaged', description: 'Cracked' } });
  await ask('put', '/api/v1/orders/{id}/rating', { at, body: { stars: 4, comment: 'Well packed' } });
  const { offer, amount } = await ask('get', '/api/v1/orders/{id}/offers/next', { at });
  await ask('post', '/api/v1/orders/{id}/offers', { at, body: { offer, below_reserve: true } });
  const { sold_count } = await ask('get', '/api/v1/sellers/{id}/reputation', { at: { id: 'seller' } });
  return [order.state, order.available_actions, amount, sold_count];
}

export async function showCalls(site: Site): Promise<void> {
  const { ask } = client(site);
  const at = { id: 'lot' };
  await ask('post', '/api/v1/shows/{id}/lot-batches', { at: { id: 'show' }, body: { lots: [{ auction: 'lot' }] } });
  await ask('put', '/api/v1/auctions/{id}/pre-bid', { at, body: { amount: 1_000 } });
  await ask('put', '/api/v1/me/reminders/{id}', { at });
  await ask('get', '/api/v1/search/shows', { query: { q: 'tea', category: 'art' } });
}
