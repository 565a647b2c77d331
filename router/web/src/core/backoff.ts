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

/** `tries`: failures in a row so far; `random`: [0, 1). */
export function comeBack(code: number, tries: number, random: number): Return {
  const pause = grown(tries, random);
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
      return { go: true, afterMs: tries === 0 ? 100 * random : pause, elsewhere: true, signOut: false };
    default:
      // A crash closes with 1006: try once here at once (a hiccup), then elsewhere.
      return { go: true, afterMs: tries === 0 ? 50 : pause, elsewhere: tries > 0, signOut: false };
  }
}
