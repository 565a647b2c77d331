/**
 * The copy of the guests' tokens that the server keeps in a cookie, because WebKit deletes Web Storage.
 *
 * Requests go to the page's own origin, also after a failover: a browser accepts the cookie from no other.
 */
import type { Hat as SessionRole } from './client';

export type GuestTokens = Partial<Record<SessionRole, string | undefined>>;

const PATH = '/api/v1/auth/guest/cookie';
const TIMEOUT_MS = 8_000;
/** The fingerprint without any token. */
const EMPTY = '~';

/** Mirrors `router/edge/router-accounts/src/guest_cookie.rs`. */
const fingerprintOf = ({ bidder = '', seller = '' }: GuestTokens): string => `${bidder.slice(-8)}~${seller.slice(-8)}`;
const storedFingerprint = (): string => /(?:^|; )rushroom-guests=([^;]+)/.exec(document.cookie)?.[1] ?? EMPTY;

export const hasGuestCookie = (): boolean => storedFingerprint() !== EMPTY;

async function send(method: string, tokens: GuestTokens): Promise<Response> {
  const response = await fetch(PATH, {
    method,
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify(tokens),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  if (!response.ok) throw new Error(`${method} ${PATH} returned ${response.status}`);
  return response;
}

export const readGuestCookie = async (): Promise<GuestTokens> => (await (await send('POST', {})).json()) as GuestTokens;

let lastWrite: Promise<unknown> = Promise.resolve();

/** Makes the cookie hold the current tokens. Writes run in order, so that a slow one cannot undo a sign-out. */
export function writeGuestCookie(currentTokens: () => GuestTokens): Promise<unknown> {
  const write = async () => {
    const tokens = currentTokens();
    if (fingerprintOf(tokens) !== storedFingerprint()) await send('PUT', tokens);
  };
  lastWrite = lastWrite.then(write, write);
  return lastWrite;
}
