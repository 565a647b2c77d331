/** API calls with which a seller runs shows. */
import type { BidderLevel } from '../core/bidders';
import type { QueuedLot } from '../core/import/submit';
import type { components } from '../core/openapi';
import type { Show } from '../core/show';
import { ask } from './api';
import { listAuctions, type OwnReserve } from './listings';
import { ifMatch } from './precondition';

export interface ShowDetails {
  title: string;
  description: string;
  start_at_ms?: number;
  time_zone?: string;
  repeats_weekly?: boolean;
  bidder_level?: BidderLevel;
  category?: string;
}
/** A show, with the version of the queue that the seller saw. */
export type ShownQueue = Pick<Show, 'id' | 'queue_etag'>;

const hat = 'seller';

/** A repeat with the same `key` returns the same show. */
export const createShow = (body: ShowDetails, key: string): Promise<Show> =>
  ask('post', '/api/v1/shows', { body, headers: { 'Idempotency-Key': key }, hat });
export const getOwnShow = (id: string): Promise<Show> => ask('get', '/api/v1/shows/{id}', { at: { id }, hat });
export const editShow = ({ id, etag }: Show, body: ShowDetails): Promise<Show> =>
  ask('put', '/api/v1/shows/{id}', { at: { id }, body, hat, ...ifMatch(etag) });
export const listReserves = async (id: string, signal: AbortSignal): Promise<Record<string, OwnReserve>> =>
  (await ask('get', '/api/v1/shows/{id}/reserves', { at: { id }, hat, signal })).lots;
export const getShowSchedule = (id: string, signal: AbortSignal): Promise<components['schemas']['ShowSchedule']> =>
  ask('get', '/api/v1/shows/{id}/schedule', { at: { id }, signal });
export const endShow = (id: string): Promise<Show> => ask('post', '/api/v1/shows/{id}/end', { at: { id }, hat });
export const listOwnShows = async (signal: AbortSignal): Promise<Show[]> =>
  (await ask('get', '/api/v1/shows', { hat, signal })).items;
export const showOfLot = (id: string, signal?: AbortSignal): Promise<Show> =>
  ask('get', '/api/v1/auctions/{id}/show', { at: { id }, signal });

/** Naming the previous lot makes a repeated request harmless. */
export const startNextLot = ({ id, last }: Show): Promise<Show> =>
  ask('post', '/api/v1/shows/{id}/next', { at: { id }, body: { after: last ?? null }, hat });
export const startLot = (id: string, lot: string): Promise<Show> =>
  ask('post', '/api/v1/shows/{id}/lots/{lot}/start', { at: { id, lot }, hat });
export const startLotWith = (id: string, lot: string, body: components['schemas']['OpeningTerms']): Promise<Show> =>
  ask('post', '/api/v1/shows/{id}/lots/{lot}/start-with', { at: { id, lot }, body, hat });
/** `null` returns to the assigned number. */
export const labelLot = ({ id, queue_etag }: ShownQueue, lot: string, label: string | null): Promise<Show> =>
  ask('put', '/api/v1/shows/{id}/lots/{lot}/label', { at: { id, lot }, body: { label }, hat, ...ifMatch(queue_etag) });
/** The show's open rehearsal, which the first call creates. */
export const rehearseShow = (id: string): Promise<Show> =>
  ask('post', '/api/v1/shows/{id}/rehearsal', { at: { id }, hat });
export const addLot = (id: string, auction: string): Promise<Show> =>
  ask('post', '/api/v1/shows/{id}/lots', { at: { id }, body: { auction }, hat });
export const addLots = (id: string, lots: QueuedLot[]): Promise<Show> =>
  ask('post', '/api/v1/shows/{id}/lot-batches', { at: { id }, body: { lots }, hat });
export const removeLot = (id: string, lot: string): Promise<Show> =>
  ask('delete', '/api/v1/shows/{id}/lots/{lot}', { at: { id, lot }, hat });
/** Removes all of these lots, or none. They become drafts, unless those are deleted too. */
export const removeLots = (id: string, lots: string[], deleteDrafts = false): Promise<Show> =>
  ask('post', '/api/v1/shows/{id}/lot-removals', { at: { id }, body: { lots, delete_drafts: deleteDrafts }, hat });
/** Moves these lots to the front of the queue, in this order. */
export const reorderLots = ({ id, queue_etag }: ShownQueue, order: string[]): Promise<Show> =>
  ask('put', '/api/v1/shows/{id}/lots', { at: { id }, body: { order }, hat, ...ifMatch(queue_etag) });
export const changeLot = (id: string, lot: string, action: 'skip' | 'requeue' | 'relist'): Promise<Show> =>
  ask('post', `/api/v1/shows/{id}/lots/{lot}/${action}`, { at: { id, lot }, hat });

/** The number of pre-bids by lot. */
export async function countPreBids(
  id: string,
  { lot, ...options }: { lot?: string; signal?: AbortSignal } = {},
): Promise<Record<string, number>> {
  const query = { ...(lot && { lot }) };
  return (await ask('get', '/api/v1/shows/{id}/pre-bids', { at: { id }, query, hat, ...options })).counts;
}

/** The number of pre-bids on these lots together. */
export async function sumPreBids(id: string, lots: readonly string[]): Promise<number> {
  const counts = await countPreBids(id);
  return lots.reduce((sum, lot) => sum + (counts[lot] ?? 0), 0);
}

/** The currency of each of the seller's recent listings, or of none if they cannot be listed. */
export const listCurrencies = (seller: string, signal: AbortSignal): Promise<string[]> =>
  listAuctions({ states: 'draft,scheduled,live,closed', seller, hat: 'seller', signal }).then(
    ({ items }) => items.map(({ currency }) => currency),
    () => [],
  );

export const listRecentSales = async (signal: AbortSignal): Promise<components['schemas']['OrderDetails'][]> =>
  (await ask('get', '/api/v1/me/sales', { query: { limit: 50 }, hat, signal })).items;
