/**
 * Who we are: somebody with an account, or a guest.
 *
 * An account has one session for everything. Its token lasts for minutes; a key that opens once gets the next one, and a new key
 * with it. Both lie in localStorage, so that a reload or another tab stays signed in; only one tab at a time turns the key.
 * Guests have two tokens, one for bidding and one for selling (nobody may bid on an own item, so the two hats are two people). Such a
 * token gets the next one itself, while it is good. A cookie has a copy of both (`guestcookie.ts`).
 */
import { computed, signal } from '@preact/signals';
import { learnName } from '../core/names';
import { dueAt, lifeOf } from '../core/token';
import type { User } from '../core/types';
import { localStore } from '../storage';
import { sendPatiently } from './busy';
import type { Hat } from './client';
import { hasGuestCookie, readGuestCookie, writeGuestCookie } from './guestcookie';
import { elsewhere, origin } from './origins';

export type { Hat };
export interface Session { token: string; user: User; expires_at_ms: number }
/** `key`: the refresh token, under the name that browsers have stored. Without a token yet: somebody has just come back from a provider. */
interface Account extends Session { key: string }

const ACCOUNT = 'rushroom.account';
/** Set from a sign-out until the next sign-in. */
const SIGNED_OUT = 'rushroom.signed-out';
/** Set once this storage has had a guest. Without it, a guest cookie means that the browser has deleted the storage. */
const HAD_GUEST = 'rushroom.had-guest';
const key = (hat: Hat) => `rushroom.session.${hat}`;
/** A token that is about to expire is no use. */
const MARGIN_MS = 30_000;
/** Of a life that is short itself, so much is left then. */
const MARGIN_PART = 0.8;
const AGAIN_MS = 2_000;
/** The same where what is held is good for hours yet. */
const LATER_MS = 60_000;
const RESTORE_AGAIN_MS = 5_000;
const CALL_MS = 8_000;

function kept<T extends Session>(name: string): T | undefined {
  const session = localStore.getJson(name) as Partial<T> | null;
  return Array.isArray(session?.user?.roles) ? (session as T) : undefined;
}

function keep(name: string, value: unknown): void {
  localStore.set(name, value === undefined ? undefined : JSON.stringify(value));
}

const lasts = (session: Session) => session.expires_at_ms > Date.now();

/** When a session that has just come is over for us, by this device's clock: that may be hours off, and is compared with itself only. */
function fresh<T extends Session>(next: T): T {
  // What isn't a token of ours is taken at its word.
  const life = lifeOf(next.token) ?? next.expires_at_ms - Date.now();
  return { ...next, expires_at_ms: Date.now() + life - Math.min(MARGIN_MS, life * MARGIN_PART) };
}

function guest(hat: Hat): Session | undefined {
  const session = kept<Session>(key(hat));
  if (session && typeof session.token === 'string' && lasts(session)) return session;
  keep(key(hat), undefined);
  return undefined;
}

const guests = { bidder: signal(guest('bidder')), seller: signal(guest('seller')) };
const account = signal<Account | undefined>(kept<Account>(ACCOUNT));
/** Why signing in by a provider came to nothing, until the next try. */
export const failed = signal<string | undefined>(undefined);
/** Whether the provider should ask which account to use, because its session may be the unwanted one. */
export const choosesAccount = (): boolean => Boolean(localStore.getJson(SIGNED_OUT)) || (failed.value ?? 'ended') !== 'ended';
/** What somebody brought from a provider who wants to sign in by it, too, until the account's page hands it in. */
export const proof = signal<string | undefined>(undefined);
/** Lets a banned user export or erase their account. It is never stored. */
export const dataToken = signal<string | undefined>(undefined);
const isRestoring = signal(hasGuestCookie() && !localStore.getJson(HAD_GUEST));
/** A first token is on its way: for somebody who has come back from a provider, or for a guest from the cookie. */
export const arriving = computed(() => (account.value ? account.value.token === '' : isRestoring.value));

const current = (hat: Hat) => computed((): Session | undefined => (account.value?.token ? account.value : guests[hat].value));
const sessions = { bidder: current('bidder'), seller: current('seller') };
export const session = (hat: Hat) => sessions[hat];
export const users = { bidder: computed(() => sessions.bidder.value?.user), seller: computed(() => sessions.seller.value?.user) };
/** What says which session of an account this is; none: a guest's. */
export const sessionKey = () => account.peek()?.key;
/** The session of the guest who bid in this browser, which is kept beside an account until the account has claimed it. */
export const guestSession = (): Session | undefined => guests.bidder.peek();
export const hasAccount = computed(() => Boolean(account.value?.token));
export const isOperator = computed(() => account.value?.user.roles.includes('operator') ?? false);
/** Whether they keep order in everybody's room. */
export const isModerator = computed(() => isOperator.value || (account.value?.user.roles.includes('moderator') ?? false));
/** Whether they see what is others' affair. */
export const oversees = computed(() => isOperator.value || (account.value?.user.roles.includes('auditor') ?? false));

const timers: Partial<Record<Hat | 'account', number>> = {};

/** Has something done when a session is about to end. */
function whenOver(what: Hat | 'account', session: Session | undefined, over: () => void): void {
  window.clearTimeout(timers[what]);
  if (!session) return;
  if (session.token) learnName(session.user.id, session.user.name);
  const left = session.expires_at_ms - Date.now();
  // Timers take 31 bits; a longer life is looked at again then.
  const again = left > 2 ** 31 - 1 ? () => whenOver(what, session, over) : over;
  timers[what] = window.setTimeout(again, Math.min(Math.max(0, left), 2 ** 31 - 1));
}

function watchGuest(hat: Hat): void {
  const held = guests[hat].value;
  whenOver(hat, held && { ...held, expires_at_ms: dueAt(held) }, () => void renewGuest(hat));
}

/** `next`: as the server has just given it. */
export function signedIn(hat: Hat, given: Session | undefined): void {
  const next = given && fresh(given);
  guests[hat].value = next;
  keep(key(hat), next);
  watchGuest(hat);
  backUpGuests();
}

/** Copies the guests' tokens to the cookie. After a failure, the next page does. */
function backUpGuests(): void {
  if (isRestoring.peek()) return;
  if (guests.bidder.peek() ?? guests.seller.peek()) keep(HAD_GUEST, true);
  writeGuestCookie(() => ({ bidder: guests.bidder.peek()?.token, seller: guests.seller.peek()?.token })).catch(() => undefined);
}

/** Renews the tokens in the cookie. The cookie is left alone until that has worked. */
async function restoreGuests(): Promise<void> {
  try {
    const tokens = await readGuestCookie();
    for (const hat of ['bidder', 'seller'] as const) {
      if (!tokens[hat] || guests[hat].peek()) continue;
      const response = await post('/api/v1/auth/guest', {}, tokens[hat]);
      if (response.ok) signedIn(hat, (await response.json()) as Session);
      else if (response.status !== 401) throw new Error(`the renewal returned ${response.status}`);
    }
  } catch {
    window.setTimeout(() => void restoreGuests(), RESTORE_AGAIN_MS);
    return;
  }
  isRestoring.value = false;
  backUpGuests();
}

function hold(next: Account | undefined, tell = true): void {
  account.value = next;
  if (tell) keep(ACCOUNT, next);
  whenOver('account', next, () => void renew());
}

/** One tab at a time: what another has fetched meanwhile is as good. */
async function alone(work: () => Promise<void>): Promise<void> {
  let started: Promise<void> | undefined;
  // Browsers refuse locks when storage is blocked, and then tabs share no session anyway.
  await navigator.locks?.request(ACCOUNT, () => (started = work())).catch(() => undefined);
  return started ?? work();
}

async function post(path: string, body: unknown, token?: string): Promise<Response> {
  const headers = { 'Content-Type': 'application/json', ...(token && { Authorization: `Bearer ${token}` }) };
  return sendPatiently(origin() + path, (url) => fetch(url, { method: 'POST', headers, body: JSON.stringify(body), signal: AbortSignal.timeout(CALL_MS) }));
}

/** Gets the account's next token, if the one that is held ends soon or `isOutdated`. What can't be reached is asked again; a refusal signs out. */
export async function renew(isOutdated = false): Promise<void> {
  await alone(async () => {
    const held = kept<Account>(ACCOUNT) ?? account.value;
    if (!held || (!isOutdated && held.token && lasts(held))) {
      hold(held, false);
      return;
    }
    const response = await post('/api/v1/auth/refresh', { refresh_token: held.key }).catch(() => undefined);
    // The connection can break in the middle of the body, too.
    const body: unknown = response?.ok && (await response.json().catch(() => undefined));
    if (body) {
      const { refresh_token, ...next } = body as Session & { refresh_token: string };
      hold(fresh({ ...next, key: refresh_token }));
    } else if (response && [401, 403, 404].includes(response.status)) {
      hold(undefined);
      failed.value = response.status === 403 ? 'blocked' : 'ended';
    } else {
      if (!response) elsewhere();
      window.clearTimeout(timers.account);
      timers.account = window.setTimeout(() => void renew(isOutdated), AGAIN_MS);
    }
  });
}

/** Gets a guest's next token, as the same guest: auctions last longer than tokens. What can't be had now is asked for again until this one is over. */
async function renewGuest(hat: Hat, isOutdated = false): Promise<void> {
  await alone(async () => {
    const held = kept<Session>(key(hat)) ?? guests[hat].value;
    if (!held || !lasts(held)) {
      signedIn(hat, undefined);
      return;
    }
    guests[hat].value = held;
    if (!isOutdated && dueAt(held) > Date.now()) {
      watchGuest(hat);
      return;
    }
    const response = await post('/api/v1/auth/guest', {}, held.token).catch(() => undefined);
    // Signed out meanwhile, or in as somebody else.
    if (guests[hat].value !== held) return;
    if (response?.ok) {
      signedIn(hat, (await response.json()) as Session);
    } else if (response?.status === 401) {
      signedIn(hat, undefined);
    } else {
      if (!response) elsewhere();
      timers[hat] = window.setTimeout(() => void renewGuest(hat), LATER_MS);
    }
  });
}

/** Gets a token with the bidder's present standing. */
export const renewStanding = (): Promise<void> => (account.peek() ? renew(true) : renewGuest('bidder', true));

/** A server doesn't take our token: a guest's is over; an account may have a next one (a machine that slept). */
export function lapsed(hat: Hat): void {
  const held = account.value;
  if (!held?.token) {
    signedIn(hat, undefined);
    return;
  }
  hold({ ...held, expires_at_ms: 0 });
}

/** Drops an account whose session the server has ended. It waits for a renewal in flight, which would bring it back. */
export const forgetAccount = (): Promise<void> =>
  alone(async () => {
    keep(SIGNED_OUT, true);
    hold(undefined);
  });

/** An account's token that is over, or soon will be, is renewed before it is used. */
export async function ready(): Promise<void> {
  const held = account.peek();
  if (held && !(held.token && lasts(held))) await renew();
}

/**
 * Whoever comes back from a provider has a key, or a reason, in the address. Neither stays there. A key is for the browser that was
 * given its end in a cookie: anybody could send somebody a link with a key of their own.
 */
function arrive(): void {
  const told = /^#(signed-in|linked|banned|sign-in-failed)=([\w.-]+)$/.exec(location.hash);
  if (!told) return;
  history.replaceState(history.state, '', location.pathname + location.search);
  const given = /(?:^|; )rushroom-arrived=([\w.-]+)/.exec(document.cookie)?.[1];
  const isOurs = given && told[2]?.endsWith(given);
  // Otherwise the cookie is for another tab that is arriving too.
  if (isOurs) {
    document.cookie = 'rushroom-arrived=; Path=/; Max-Age=0';
    keep(SIGNED_OUT, undefined);
  }
  if (told[1] !== 'sign-in-failed' && !isOurs) failed.value = 'unproven';
  else if (told[1] === 'signed-in') hold({ key: told[2] ?? '', token: '', expires_at_ms: 0, user: { id: '', name: '', roles: [] } });
  else if (told[1] === 'linked') proof.value = told[2];
  else if (told[1] === 'banned') dataToken.value = told[2];
  else failed.value = told[2];
}

watchGuest('bidder');
watchGuest('seller');
if (isRestoring.peek()) void restoreGuests();
else backUpGuests();
hold(account.value, false);
arrive();
window.addEventListener('storage', (event) => {
  for (const hat of ['bidder', 'seller'] as const) {
    if (event.key === key(hat)) {
      guests[hat].value = guest(hat);
      watchGuest(hat);
    }
  }
  if (event.key === ACCOUNT) hold(kept<Account>(ACCOUNT), false);
});
