/**
 * The time that the countdown allows for a bid to travel to the shard's leader (docs/api/websocket.md).
 *
 * It changes only what the page displays. The leader timestamps every bid on arrival.
 */

export const ALLOWANCE_MAX_MS = 500;
/** The edge reports its typical delay to the leader. This factor allows for jitter on that leg. */
const JITTER_FACTOR = 1.25;
/** While the allowance grows, the countdown runs faster by this share. */
const SLEW_RATE = 0.25;

/**
 * `uplinkMs` is the one-way delay from the page to the edge, and `delayMs` from the edge to the leader. A new bidder's
 * bid first waits `reserveMs` at the edge.
 */
export const allowanceFor = (uplinkMs: number, delayMs: number, reserveMs: number): number =>
  Math.min(ALLOWANCE_MAX_MS, uplinkMs + JITTER_FACTOR * delayMs) + JITTER_FACTOR * reserveMs;

/** Follows a changing allowance gradually, as NTP slews a clock, so that the countdown neither jumps nor rises. */
export class SlewedAllowance {
  #last: { shardMs: number; allowanceMs: number } | undefined;

  /** The allowance to apply at shard time `shardMs`. It moves only with that clock, so a stalled countdown stays still. */
  at(shardMs: number, targetMs: number): number {
    const last = this.#last ?? { shardMs, allowanceMs: targetMs };
    const elapsedMs = Math.max(0, shardMs - last.shardMs);
    const allowanceMs = Math.min(
      Math.max(targetMs, last.allowanceMs - elapsedMs),
      last.allowanceMs + elapsedMs * SLEW_RATE,
    );
    this.#last = { shardMs, allowanceMs };
    return allowanceMs;
  }
}
