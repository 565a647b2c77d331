/** API calls for a lot that has not started: its details, and the user's pre-bid. */
import type { components } from '../core/openapi';
import { ask } from './api';
import { claimGuest } from './orders';

export type LotDetails = components['schemas']['LotDetails'];
export type OwnPreBid = components['schemas']['OwnPreBid'];
export type PreBid = components['schemas']['PreBid'];

const PRE_BID = '/api/v1/auctions/{id}/pre-bid';
const hat = 'bidder';

export const getLotDetails = (id: string, lot: string, signal?: AbortSignal): Promise<LotDetails> =>
  ask('get', '/api/v1/shows/{id}/lots/{lot}', { at: { id, lot }, ...(signal && { signal }) });
/** Waits for the claim, so that a shopper who has just signed in sees the pre-bid that they placed as a guest. */
export const getPreBid = (id: string, signal: AbortSignal): Promise<PreBid> =>
  claimGuest().then(() => ask('get', PRE_BID, { at: { id }, hat, signal }));
/** Fails with `stale` if the lot has been edited since `version`. */
export const placePreBid = (id: string, amount: number, version: number): Promise<PreBid> =>
  ask('put', PRE_BID, { at: { id }, body: { amount, version }, hat });
export const withdrawPreBid = (id: string): Promise<unknown> => ask('delete', PRE_BID, { at: { id }, hat });
/** The user's pre-bids in one show, or in all. */
export async function listOwnPreBids(signal: AbortSignal, show?: string): Promise<OwnPreBid[]> {
  await claimGuest();
  return (await ask('get', '/api/v1/me/pre-bids', { query: { ...(show && { show }) }, hat, signal })).items;
}
