/** Tells the edges which broadcast an offer belongs to, so that they refuse one that was replaced or stopped. */
import { call } from '../api';

/** Lasts from Go live until the video is stopped, across any number of sessions. */
export class Broadcast {
  readonly #path: string;
  /** A wall clock time, because `performance.now()` stands still while a device sleeps. */
  #startedAtMs: number | undefined;

  constructor(auction: string) {
    this.#path = `/whip/${encodeURIComponent(auction)}?broadcast=${crypto.getRandomValues(new Uint32Array(1))[0]}`;
  }

  /** Only the first offer replaces a newer broadcast. */
  nextOfferPath(): string {
    if (this.#startedAtMs !== undefined) return `${this.#path}&age_ms=${Math.max(0, Date.now() - this.#startedAtMs)}`;
    this.#startedAtMs = Date.now();
    return this.#path;
  }
}

/** `stop` ends the video of any tab, device or encoder. It is not retried, which could stop a later broadcast. */
export async function controlStream(auction: string, action: 'stop' | 'allow-keys'): Promise<void> {
  const path = `/api/v1/auctions/${encodeURIComponent(auction)}/stream/${action}`;
  await call(path, { method: 'POST', body: {}, hat: 'seller', once: true });
}
