/** Collects the bans, words and moderators of a seller's recent rooms. */
import { chatRules, ignoreNotFound, listBidders } from './api';
import { listAuctions } from './listings';
import type { SellerLists } from './moderation';
import { listOwnShows } from './studio';

const ROOMS_PER_KIND = 10;
const LIST_TIMEOUT_MS = 15_000;

export async function findRoomEntries(seller: string): Promise<SellerLists> {
  const signal = AbortSignal.timeout(LIST_TIMEOUT_MS);
  const shows = await listOwnShows(signal);
  const { items } = await listAuctions({ states: 'scheduled,live,closed', seller, hat: 'seller', signal });
  const found: SellerLists = { barred: [], words: [], moderators: [] };
  for (const { id } of [...shows.slice(0, ROOMS_PER_KIND), ...items.slice(0, ROOMS_PER_KIND)]) {
    const bidders = (await listBidders(id, 'seller').catch(ignoreNotFound)) ?? [];
    const chat = await chatRules(id, 'seller').catch(ignoreNotFound);
    found.barred.push(...bidders.filter(({ status }) => status === 'barred').map(({ who }) => who));
    found.words.push(...(chat?.words ?? []));
    found.moderators.push(...(chat?.moderators ?? []));
  }
  return found;
}
