/** API calls with which a seller lists, edits and runs auctions. */
import type { paths } from '../core/openapi';
import type { Auction } from '../core/types';
import { ask } from './api';
import type { Body } from './client';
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

export const createAuction = (draft: Draft) => ask('post', '/api/v1/auctions', { body: draft, hat: 'seller' });

/** `version` is that of the auction as it was edited. */
export const editAuction = (id: string, version: number, draft: Draft) =>
  ask('put', '/api/v1/auctions/{id}', { at: { id }, body: { ...draft, version }, hat: 'seller' });

export const schedule = (id: string, start_at_ms: number) =>
  ask('post', '/api/v1/auctions/{id}/schedule', { at: { id }, body: { start_at_ms }, hat: 'seller' });

/** Only a draft can be deleted. */
export const deleteAuction = (id: string) => ask('delete', '/api/v1/auctions/{id}', { at: { id }, hat: 'seller' });

export type SellerVerb = 'start' | 'pause' | 'resume' | 'extend' | 'cancel';

export const command = (id: string, verb: SellerVerb, body: Record<string, unknown> = {}) =>
  ask('post', `/api/v1/auctions/{id}/${verb}`, { at: { id }, body: body as never, hat: 'seller' });

/** The seller also gets the media that are not ready. */
export const listMedia = async (id: string, hat?: SessionRole, signal?: AbortSignal) =>
  (await ask('get', '/api/v1/auctions/{id}/media', { at: { id }, signal, ...(hat && { hat }) })).items;

export const arrangeMedia = async (id: string, ids: string[]) =>
  (await ask('put', '/api/v1/auctions/{id}/media', { at: { id }, body: { ids }, hat: 'seller' })).items;

export const deleteMedia = async (id: string, media: string) =>
  (await ask('delete', '/api/v1/auctions/{id}/media/{media}', { at: { id, media }, hat: 'seller' })).items;
