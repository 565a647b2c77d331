/**
 * Uses what release 0.2.0 added to the TypeScript client. `tsc` checks this file and nothing runs it. An error here is a breaking change:
 * restore the name or add a deprecated alias. The fields of each operation are checked against the OpenAPI document in `node/compat`.
 */
import { client, type Site } from '../client';

interface ReleasedPaths {
  get:
    | '/api/v1/admin/access'
    | '/api/v1/admin/media-jobs'
    | '/api/v1/admin/orders'
    | '/api/v1/admin/reports'
    | '/api/v1/admin/shards/{id}/backup'
    | '/api/v1/admin/tokens'
    | '/api/v1/admin/users'
    | '/api/v1/admin/users/{id}'
    | '/api/v1/auctions/{id}/chat/moderation'
    | '/api/v1/auctions/{id}/chat/moderation-log'
    | '/api/v1/auctions/{id}/encoder'
    | '/api/v1/auctions/{id}/media'
    | '/api/v1/auctions/{id}/show'
    | '/api/v1/auctions/{id}/snapshot'
    | '/api/v1/auctions/{id}/standing'
    | '/api/v1/cluster/activity'
    | '/api/v1/home'
    | '/api/v1/me/following'
    | '/api/v1/me/notifications'
    | '/api/v1/me/purchases'
    | '/api/v1/me/sales'
    | '/api/v1/me/sales.csv'
    | '/api/v1/me/seller-settings'
    | '/api/v1/orders/{id}'
    | '/api/v1/orders/{id}/quote'
    | '/api/v1/sellers/{id}'
    | '/api/v1/shows'
    | '/api/v1/shows/{id}'
    | '/api/v1/shows/{id}/chat'
    | '/api/v1/shows/{id}/chat/moderation'
    | '/api/v1/shows/{id}/encoder'
    | '/api/v1/site'
    | '/api/v1/users'
    | '/api/v1/users/{id}/shipping'
    | '/item-media/{id}/cover'
    | '/item-media/{id}/{media}/until/{signature}/{file}'
    | '/item-media/{id}/{media}/{file}'
    | '/media/{session}'
    | '/whep/{id}'
    | '/whip/{id}';
  put:
    | '/api/v1/admin/users/{id}'
    | '/api/v1/auctions/{id}/media'
    | '/api/v1/me/following/{id}'
    | '/api/v1/me/profile'
    | '/api/v1/me/seller-settings'
    | '/api/v1/orders/{id}/checkout'
    | '/api/v1/shows/{id}'
    | '/api/v1/shows/{id}/bidders/{who}'
    | '/api/v1/shows/{id}/lots';
  post:
    | '/api/v1/admin/media-jobs/{id}/{media}/retry'
    | '/api/v1/admin/nodes'
    | '/api/v1/admin/nodes/{id}/start'
    | '/api/v1/admin/orders/{id}/mark-paid'
    | '/api/v1/admin/reports/{case}/resolve'
    | '/api/v1/admin/tokens'
    | '/api/v1/auctions/{id}/chat/moderation'
    | '/api/v1/auctions/{id}/media'
    | '/api/v1/me/guests'
    | '/api/v1/orders/{id}/actions'
    | '/api/v1/reports'
    | '/api/v1/shows'
    | '/api/v1/shows/{id}/chat/moderation'
    | '/api/v1/shows/{id}/end'
    | '/api/v1/shows/{id}/lots'
    | '/api/v1/shows/{id}/lots/{lot}/relist'
    | '/api/v1/shows/{id}/lots/{lot}/requeue'
    | '/api/v1/shows/{id}/lots/{lot}/skip'
    | '/api/v1/shows/{id}/next'
    | '/api/v1/shows/{id}/stream-key'
    | '/api/v1/uploads/{upload}/presign';
  delete:
    | '/api/v1/admin/tokens/{id}'
    | '/api/v1/auctions/{id}/media/{media}'
    | '/api/v1/me/following/{id}'
    | '/api/v1/shows/{id}/lots/{lot}';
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

export async function showCalls(site: Site): Promise<[string, string | null | undefined, string[]]> {
  const { ask } = client(site);
  const { id } = await ask('post', '/api/v1/shows', { body: { title: 'Tea' } });
  await ask('post', '/api/v1/shows/{id}/lots', { at: { id }, body: { auction: 'lot', position: 0 } });
  const { phase, current, lots } = await ask('post', '/api/v1/shows/{id}/next', { at: { id }, body: { after: null } });
  return [phase, current, lots.map((lot) => lot.status)];
}

export async function orderCalls(site: Site): Promise<[string, number, string[], string[]]> {
  const { ask } = client(site);
  const at = { id: 'lot' };
  const address = { name: 'Ann', phone: '010-1234-5678', country: 'KR', line1: '1 Teheran-ro' };
  const { total, lots } = await ask('get', '/api/v1/orders/{id}/quote', { at });
  await ask('put', '/api/v1/orders/{id}/checkout', {
    at,
    body: { address, total, lots: lots.map((lot) => lot.auction) },
  });
  const order = await ask('post', '/api/v1/orders/{id}/actions', { at, body: { action: 'ship', carrier: 'Post' } });
  const { items } = await ask('get', '/api/v1/me/sales', { query: { limit: 1 } });
  return [order.status, order.amount_due, order.actions, items.map((sale) => sale.number)];
}
