/**
 * Whether and when to come back after a WebSocket closed, by its close code (docs/api/websocket.md).
 * Full jitter: a room's viewers must not return in one wave. Pure: the random number is an argument.
 */

export type Return =
  | { go: true; afterMs: number; elsewhere: boolean; signOut: boolean }
  | { go: false };

const CAP_MS = 8_000;

/** A pause in ms after so many failures in a row. */
export const grown = (tries: number, random: number) => Math.min(CAP_MS, 250 * 2 ** Math.min(tries, 6)) * random;

/** The first attempts of a room's viewers are spread over 1 ms for every ten of them, within these bounds. */
const SPREAD_MIN_MS = 100;
const SPREAD_MAX_MS = 5_000;

/** `tries`: failures in a row so far; `random`: [0, 1); `crowd`: how many viewers may be reconnecting at once. */
export function comeBack(code: number, tries: number, random: number, crowd = 0): Return {
  const spread = Math.min(SPREAD_MAX_MS, Math.max(SPREAD_MIN_MS, crowd / 10)) * random;
  const pause = Math.max(spread, grown(tries, random));
  switch (code) {
    case 4400:
      return { go: false };
    case 4401:
      return { go: true, afterMs: pause, elsewhere: false, signOut: true };
    case 4408:
      return { go: true, afterMs: 2_000 * random, elsewhere: false, signOut: false };
    case 4429:
      return { go: true, afterMs: 3_000 + 7_000 * random, elsewhere: false, signOut: false };
    case 4503:
      return { go: true, afterMs: tries === 0 ? spread : pause, elsewhere: true, signOut: false };
    default:
      // A crash closes with 1006: try once here soon (a hiccup), then elsewhere.
      return { go: true, afterMs: tries === 0 ? spread : pause, elsewhere: tries > 0, signOut: false };
  }
}

/** What a full edge advises in its 503 response. */
export interface Advice { retryAfterS: number; edges: readonly string[] }

/** One of the suggested edges soon, or else the same address after at least the time that it asked for. */
export function advised({ retryAfterS, edges }: Advice, random: number): { afterMs: number; edge: string | undefined } {
  const edge = edges[Math.floor(random * edges.length)];
  return { afterMs: edge === undefined ? Math.min(60, retryAfterS) * 1_000 * (1 + random) : 500 * random, edge };
}

/** A page gives up on an edge that has refused its connection or its join as `busy` for this long. */
export const BUSY_PATIENCE_MS = 300_000;

/** The delay after a `busy` problem. The edge has already added jitter to its own. */
export const busyDelayMs = ({ retry_after_ms: toldMs }: { retry_after_ms?: number | null }, random: number): number =>
  toldMs ?? 1_000 * (1 + random);
