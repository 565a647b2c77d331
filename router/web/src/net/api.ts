/** The HTTP calls of this site's own page: as whoever is signed in, at whichever edge answers (`client.ts`). */
import { computed, signal as createSignal } from '@preact/signals';
import type { paths } from '../core/openapi';
import type { Problem } from '../core/types';
import { type Body, client, Refused } from './client';
import { elsewhere, origin } from './origins';
import { holdReload, noteResponse } from './release';
import { type Hat, lapsed, ready, session, signedIn } from './session';

/** What a caught error says to people: whatever isn't a refusal has no words of its own. */
export const problemOf = (caught: unknown): Problem => (caught instanceof Refused ? caught.problem : { code: 'other', title: '', status: 0 });

/** Whether repeating the request would only get the same refusal. */
export const isFinalRefusal = (caught: unknown): boolean => [400, 401, 403, 404, 405, 410, 422].includes(problemOf(caught).status);

/** For `catch`: turns a 404 into `undefined`, and rethrows anything else. */
export function ignoreNotFound(caught: unknown): undefined {
  if (problemOf(caught).status !== 404) throw caught;
  return undefined;
}

const waitingCalls = createSignal(0);
/** Whether a call is waiting for an overloaded edge. */
export const isSiteBusy = computed(() => waitingCalls.value > 0);

const { ask, call } = client({
  base: origin,
  token: async (hat) => {
    if (!hat) return undefined;
    await ready();
    return session(hat).value?.token;
  },
  lapsed: (hat) => hat && lapsed(hat),
  unreachable: elsewhere,
  received: noteResponse,
  writing: holdReload,
  alwaysWaits: true,
  busy: () => {
    waitingCalls.value += 1;
    return () => void (waitingCalls.value -= 1);
  },
});
export { ask, call, Refused };

export async function signInGuest(hat: Hat, name: string): Promise<void> {
  signedIn(hat, await ask('post', '/api/v1/auth/guest', { body: { name, role: hat } }));
}

/** What somebody who keeps order in a chat may want. */
export type ChatOrder = Body<paths['/api/v1/auctions/{id}/chat/moderation']['post']>;
export const orderChat = (id: string, body: ChatOrder, hat: Hat) => ask('post', '/api/v1/auctions/{id}/chat/moderation', { at: { id }, body, hat });
/** With the words that the chat doesn't take: for who keeps order there. */
export const chatRules = (id: string, hat: Hat) => ask('get', '/api/v1/auctions/{id}/chat/moderation', { at: { id }, hat });

/** What was said there, however long ago, the newest first. */
export const pastChat = (id: string, hat: Hat, cursor?: string) => ask('get', '/api/v1/auctions/{id}/chat/history', { at: { id }, query: cursor ? { cursor } : {}, hat });

/** What refusals can say, and mean. */
export const listProblems = () => ask('get', '/api/v1/problems', {});

/** Providers that somebody may sign in by. */
export const listWays = () => ask('get', '/api/v1/auth/providers', {});
export type Way = Awaited<ReturnType<typeof listWays>>[number];

/** What people with accounts are called, by id. */
export const listNames = async (ids: string[]) => (await ask('get', '/api/v1/users', { query: { id: ids.join(',') } })).names;

/** By which key this cluster's nodes write to browsers. */
export const pushKey = async () => (await ask('get', '/api/v1/push', {})).key;
export const hearAway = (key: string, to: NonNullable<Body<paths['/api/v1/me/push']['put']>['to']> | null) => ask('put', '/api/v1/me/push', { body: { refresh_token: key, to }, hat: 'bidder' });
export const findHandle = (id: string) => ask('get', '/api/v1/handles/{id}', { at: { id } });

/** Every auction that is over and in which one has bid. */
export const listHistory = async (signal: AbortSignal) => (await ask('get', '/api/v1/me/history', { query: { limit: 100 }, hat: 'bidder', signal })).items;

/** `hat`: drafts are seen by their seller. */
export const getAuction = (id: string, hat: Hat) => ask('get', '/api/v1/auctions/{id}', { at: { id }, hat });
/** An auction's public state, which the edge shares among all viewers. */
export const getSnapshot = (id: string) => ask('get', '/api/v1/auctions/{id}/snapshot', { at: { id } });
export const getOwnStanding = (id: string, signal: AbortSignal) => ask('get', '/api/v1/auctions/{id}/standing', { at: { id }, hat: 'bidder', signal });
/** `seq`: that of the close, which excludes replicas that have not reached it. */
export const getReceipt = (id: string, seq: number) => ask('get', '/api/v1/auctions/{id}/receipt', { at: { id }, query: { at_least: seq } });
export const listEvents = (id: string, after: number, limit: number) => ask('get', '/api/v1/auctions/{id}/events', { at: { id }, query: { after, limit } });

/** What a seller may say of a bidder; `none`: nothing any more. */
export type Standing = Body<paths['/api/v1/auctions/{id}/bidders/{who}']['put']>;
/** Sellers see everybody of whom something is said, others themselves. */
export const listBidders = async (id: string, hat: Hat, signal?: AbortSignal) => (await ask('get', '/api/v1/auctions/{id}/bidders', { at: { id }, hat, signal })).items;
export const askIn = async (id: string) => (await ask('post', '/api/v1/auctions/{id}/bidders', { at: { id }, hat: 'bidder' })).items;
export const letIn = async (id: string, who: string, body: Standing) => (await ask('put', '/api/v1/auctions/{id}/bidders/{who}', { at: { id, who }, body, hat: 'seller' })).items;
export const removeBids = (id: string, who: string) => ask('delete', '/api/v1/auctions/{id}/bidders/{who}/bids', { at: { id, who }, hat: 'seller' });

/** What represents a seller's lot: its own media, or else those of the lot of which it is a copy. */
export async function listShownMedia(id: string, signal: AbortSignal) {
  const gallery = await ask('get', '/api/v1/auctions/{id}/media', { at: { id }, signal, hat: 'seller' });
  return gallery.original_items ?? gallery.items;
}

/** One's own lists; only who has an account has any. */
export type Which = 'watching' | 'bids' | 'sales' | 'bought';
export async function listMine(what?: Which, signal?: AbortSignal) {
  const page = (cursor?: string | null) => ask('get', '/api/v1/me/auctions', { query: { ...(what && { what }), ...(cursor && { cursor }) }, hat: 'bidder', signal });
  let { items, next } = await page();
  // All that somebody bought, the oldest unpaid one too; of the rest the newest.
  while (what === 'bought' && next) {
    const more = await page(next);
    [items, next] = [[...items, ...more.items], more.next];
  }
  return items;
}
export const watchAuction = (id: string, watching: boolean) => ask('put', '/api/v1/me/auctions/{id}', { at: { id }, body: { watching }, hat: 'bidder' });
