/**
 * Uses the TypeScript client as release 0.1.0 offered it. `tsc` checks this file and nothing runs it. An error here is a breaking change:
 * restore the name or add a deprecated alias. The fields of each operation are checked against the OpenAPI document in `node/compat`.
 */
import { client, Refused, type Body, type Hat, type Site } from '../client';

interface ReleasedPaths {
  get:
    | '/.well-known/jwks.json'
    | '/api/v1/admin/audit'
    | '/api/v1/admin/events'
    | '/api/v1/admin/overview'
    | '/api/v1/admin/people/{id}'
    | '/api/v1/admin/shards/{id}'
    | '/api/v1/admin/shards/{id}/image'
    | '/api/v1/admin/versions'
    | '/api/v1/admin/work'
    | '/api/v1/auctions'
    | '/api/v1/auctions/{id}'
    | '/api/v1/auctions/{id}/bidders'
    | '/api/v1/auctions/{id}/chat'
    | '/api/v1/auctions/{id}/chat/deeds'
    | '/api/v1/auctions/{id}/chat/history'
    | '/api/v1/auctions/{id}/chat/orders'
    | '/api/v1/auctions/{id}/events'
    | '/api/v1/auctions/{id}/export'
    | '/api/v1/auctions/{id}/goods'
    | '/api/v1/auctions/{id}/order'
    | '/api/v1/auctions/{id}/receipt'
    | '/api/v1/auctions/{id}/recordings'
    | '/api/v1/auctions/{id}/recordings/{stream}/index.m3u8'
    | '/api/v1/auctions/{id}/recordings/{stream}/sale.m3u8'
    | '/api/v1/auctions/{id}/recordings/{stream}/{file}'
    | '/api/v1/auth/providers'
    | '/api/v1/cluster'
    | '/api/v1/handles/{id}'
    | '/api/v1/me'
    | '/api/v1/me/auctions'
    | '/api/v1/me/export'
    | '/api/v1/me/history'
    | '/api/v1/orders'
    | '/api/v1/people'
    | '/api/v1/problems'
    | '/api/v1/push'
    | '/api/v1/search'
    | '/auth/{provider}'
    | '/auth/{provider}/callback'
    | '/goods/{id}/cover'
    | '/goods/{id}/{good}/until/{seal}/{file}'
    | '/goods/{id}/{good}/{file}';
  put:
    | '/api/v1/admin/people/{id}'
    | '/api/v1/auctions/{id}'
    | '/api/v1/auctions/{id}/bidders/{who}'
    | '/api/v1/auctions/{id}/goods'
    | '/api/v1/me'
    | '/api/v1/me/auctions/{id}'
    | '/api/v1/me/handle'
    | '/api/v1/me/push'
    | '/media/{session}/layer';
  post:
    | '/api/v1/admin/changes'
    | '/api/v1/admin/nodes/{id}/stop'
    | '/api/v1/admin/shards/{id}/leader'
    | '/api/v1/admin/shards/{id}/restore'
    | '/api/v1/admin/shards/{id}/unsafe-recover'
    | '/api/v1/admin/work/{id}/{good}/retry'
    | '/api/v1/auctions'
    | '/api/v1/auctions/{id}/bidders'
    | '/api/v1/auctions/{id}/bids'
    | '/api/v1/auctions/{id}/cancel'
    | '/api/v1/auctions/{id}/chat/orders'
    | '/api/v1/auctions/{id}/extend'
    | '/api/v1/auctions/{id}/goods'
    | '/api/v1/auctions/{id}/order'
    | '/api/v1/auctions/{id}/pause'
    | '/api/v1/auctions/{id}/resume'
    | '/api/v1/auctions/{id}/schedule'
    | '/api/v1/auctions/{id}/start'
    | '/api/v1/auctions/{id}/stream-key'
    | '/api/v1/auth/guest'
    | '/api/v1/auth/refresh'
    | '/api/v1/auth/sign-out'
    | '/api/v1/me/identities'
    | '/api/v1/me/identities/ticket'
    | '/api/v1/uploads/{upload}'
    | '/api/v1/uploads/{upload}/door'
    | '/whep/{id}'
    | '/whip/{id}';
  delete:
    | '/api/v1/auctions/{id}'
    | '/api/v1/auctions/{id}/goods/{good}'
    | '/api/v1/me'
    | '/api/v1/me/identities/{id}'
    | '/api/v1/uploads/{upload}'
    | '/media/{session}';
}

type ReleasedHat = 'bidder' | 'seller';

export const hats: Hat[] = ['bidder', 'seller'];

export const minimalSite: Site = { base: () => '' };

export function fullSite(token: string | undefined | Promise<string | undefined>): Site {
  return {
    base: () => '',
    token: (_hat: ReleasedHat | undefined) => token,
    lapsed: (_hat: ReleasedHat | undefined) => {},
    unreachable: () => {},
  };
}

export const body: Body<{ requestBody: { content: { 'application/json': { watching: boolean } } } }> = {
  watching: true,
};

export function refused(
  error: unknown,
): [Error, string, string, number, string | null | undefined, number | null | undefined, boolean | undefined] {
  const refusal =
    error instanceof Refused ? error : new Refused({ code: 'unavailable', title: 'unreachable', status: 0 });
  const { code, title, status, detail, retry_after_ms: retryAfterMs, verdict } = refusal.problem;
  return [refusal, code, title, status, detail, retryAfterMs, verdict?.ok];
}

export function untypedCalls(site: Site, hat: ReleasedHat, signal: AbortSignal | undefined): Promise<Response>[] {
  const { call } = client(site);
  const raw = { type: 'application/sdp', text: '' };
  return [
    call('/healthz'),
    call('/whip/lot', { method: 'POST', body: {}, headers: { Accept: '*/*' }, hat, raw, signal, once: true, ms: 1 }),
  ];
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

export async function typedCalls(
  site: Site,
  hat: ReleasedHat,
  signal: AbortSignal | undefined,
): Promise<[string[], string | null | undefined, boolean, undefined]> {
  const { ask } = client(site);
  const { items, next } = await ask('get', '/api/v1/search', { query: { q: 'lamp', limit: 1 } });
  const verdict = await ask('post', '/api/v1/auctions/{id}/bids', {
    at: { id: 'lot' },
    body: { amount: 100 },
    headers: { Accept: '*/*' },
    hat,
    signal,
    once: true,
    ms: 1,
  });
  const nothing = await ask('put', '/api/v1/me/auctions/{id}', { at: { id: 'lot' }, body: { watching: true } });
  return [items.map(({ auction }) => auction.title), next, verdict.ok, nothing];
}
