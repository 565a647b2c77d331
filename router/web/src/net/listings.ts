/** API calls with which a seller lists, edits and runs auctions. */
import type { OwnAuction } from '../core/draft';
import type { components, paths } from '../core/openapi';
import type { Auction } from '../core/types';
import { ask, getAuction } from './api';
import type { Body } from './client';
import { ifMatch } from './precondition';
import type { Hat as SessionRole } from './session';

export type Draft = Body<paths['/api/v1/auctions']['post']>;

/** Up to 400 unfinished auctions, the live ones first. `missing` is set if a shard did not respond. */
export async function listAuctions(wish: {
  states: string;
  seller?: string;
  hat?: SessionRole;
  signal: AbortSignal;
}): Promise<{ items: Auction[]; missing: boolean }> {
  const items: Auction[] = [];
  let missing = false;
  let cursor: string | undefined;
  for (let page = 0; page < 4; page += 1) {
    const query = {
      state: wish.states,
      limit: 100,
      ...(wish.seller && { seller: wish.seller }),
      ...(cursor && { cursor }),
    };
    const answer = await ask('get', '/api/v1/auctions', {
      query,
      signal: wish.signal,
      ...(wish.hat && { hat: wish.hat }),
    });
    items.push(...answer.items);
    missing ||= (answer.missing?.length ?? 0) > 0;
    cursor = answer.next ?? undefined;
    if (!cursor) break;
  }
  return { items, missing };
}

/** A seller's closed auctions, the newest first. */
export const listEnded = async (limit: number, signal: AbortSignal, seller: string) =>
  (await ask('get', '/api/v1/search', { query: { state: 'closed', limit, seller }, signal, once: true })).items.map(
    ({ auction }) => auction as Auction,
  );

/** A repeat with the same `key` returns the same draft. */
export const createDraft = (body: Draft, key: string): Promise<Auction> =>
  ask('post', '/api/v1/auctions', { body, headers: { 'Idempotency-Key': key }, hat: 'seller' });

export type OwnReserve = components['schemas']['OwnReserve'];

export const getReserve = (id: string, signal?: AbortSignal): Promise<OwnReserve> =>
  ask('get', '/api/v1/auctions/{id}/reserve', { at: { id }, hat: 'seller', signal });

/** Fails rather than omit a reserve. If an edit comes between the two reads, the version is outdated and saves nothing. */
export async function getOwnAuction(id: string): Promise<OwnAuction> {
  const auction = await getAuction(id, 'seller');
  const reserve = auction.reserve_met == null ? undefined : await getReserve(id);
  return { ...auction, ownReserve: reserve?.amount ?? undefined };
}

/** Replaces the version that `shown` has. */
export async function editAuction(shown: Auction, draft: Draft): Promise<OwnAuction> {
  const body = { ...draft, relist_of: shown.relist_of ?? null };
  const at = { id: shown.id };
  const saved = await ask('put', '/api/v1/auctions/{id}', { at, body, hat: 'seller', ...ifMatch(shown.version) });
  return { ...saved, ownReserve: draft.reserve ?? undefined };
}

export const schedule = (id: string, start_at_ms: number) =>
  ask('post', '/api/v1/auctions/{id}/schedule', { at: { id }, body: { start_at_ms }, hat: 'seller' });

/** Only a draft can be deleted. */
export const deleteAuction = (id: string, version?: number) =>
  ask('delete', '/api/v1/auctions/{id}', { at: { id }, hat: 'seller', ...ifMatch(version) });

export type SellerVerb = 'start' | 'pause' | 'resume' | 'extend' | 'cancel';

export const command = (id: string, verb: SellerVerb, body: Record<string, unknown> = {}) =>
  ask('post', `/api/v1/auctions/{id}/${verb}`, { at: { id }, body: body as never, hat: 'seller' });

export type Gallery = components['schemas']['Gallery'];

/** The seller also gets the media that are not ready. */
export const getGallery = (id: string, signal?: AbortSignal): Promise<Gallery> =>
  ask('get', '/api/v1/auctions/{id}/media', { at: { id }, signal, hat: 'seller' });

export const arrangeMedia = (id: string, ids: string[], etag: Gallery['etag']): Promise<Gallery> =>
  ask('put', '/api/v1/auctions/{id}/media', { at: { id }, body: { ids }, hat: 'seller', ...ifMatch(etag) });

export const deleteMedia = (id: string, media: string): Promise<Gallery> =>
  ask('delete', '/api/v1/auctions/{id}/media/{media}', { at: { id, media }, hat: 'seller' });
