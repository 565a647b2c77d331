/** API calls for bidder levels, strikes and bans of guests. */
import type { BidderLevel, BidderRecord } from '../core/bidders';
import { ask } from './api';
import { type Etag, ifMatch } from './precondition';

const hat = 'bidder';

export const listBidderLevels = async (): Promise<BidderLevel[]> =>
  (await ask('get', '/api/v1/bidding', {})).bidder_levels;
export const getOwnRecord = (signal: AbortSignal): Promise<BidderRecord> =>
  ask('get', '/api/v1/me/bidding', { hat, signal });

export const getBidderRecord = (id: string, signal?: AbortSignal): Promise<BidderRecord> =>
  ask('get', '/api/v1/admin/bidders/{id}', { at: { id }, hat, signal });
export const clearStrikes = (id: string, etag: Etag): Promise<BidderRecord> =>
  ask('delete', '/api/v1/admin/bidders/{id}/strikes', { at: { id }, hat, ...ifMatch(etag) });
export const banGuest = (id: string, reason: string): Promise<BidderRecord> =>
  ask('put', '/api/v1/admin/guests/{id}/ban', { at: { id }, body: { reason }, hat });
export const unbanGuest = (id: string): Promise<BidderRecord> =>
  ask('delete', '/api/v1/admin/guests/{id}/ban', { at: { id }, hat });
