/**
 * When to ping the edge, and when to give up on it. Pure: time is an argument.
 *
 * Pings sample the edge's clock and detect a dead connection. An idle page sends few, because every pong costs the edge
 * a write. While the user depends on the connection, any silence is probed.
 *
 * An overdue pong first makes the page say that its state is unknown. Only a much longer wait ends the connection.
 */

export interface Heartbeat {
  /** Pings sent on this connection. */
  readonly pings: number;
  readonly pingedAt: number;
  /** When the last frame of any type arrived. */
  readonly heardAt: number;
}

/** Delays after the first pings. A burst finds a good clock sample, and two more follow once the page has loaded. */
const FIRST_DELAYS_MS: readonly number[] = [120, 120, 120, 120, 120, 2_000, 6_000];
/** Just below the server's own ping interval, so that it need not ping too. */
export const IDLE_PING_MS = 19_000;
export const IDLE_TIMEOUT_MS = 6_000;
export const URGENT_SILENCE_MS = 1_500;
export const URGENT_TIMEOUT_MS = 3_000;
/** The silence after which a user with a stake pings. With the wait for the pong and two checks, it stays below 2 s. */
const STAKE_SILENCE_MS = 700;
const OVERDUE_MS = 900;

/** Whether nothing has arrived since the last ping. */
export const isUnanswered = ({ pingedAt, heardAt }: Heartbeat): boolean => heardAt < pingedAt;

/** Whether a pong should have arrived by now. A link whose best round trip is long gets twice that. */
export const isOverdue = (state: Heartbeat, now: number, rttMs = 0): boolean =>
  isUnanswered(state) && now - state.pingedAt >= Math.max(OVERDUE_MS, 2 * rttMs);

export function nextBeat(state: Heartbeat, now: number, isUrgent: boolean, hasStake = false): 'wait' | 'ping' | 'dead' {
  const sincePing = now - state.pingedAt;
  if (isUnanswered(state)) return sincePing >= (isUrgent ? URGENT_TIMEOUT_MS : IDLE_TIMEOUT_MS) ? 'dead' : 'wait';
  const silenceMs = hasStake ? STAKE_SILENCE_MS : isUrgent ? URGENT_SILENCE_MS : Infinity;
  if (now - state.heardAt >= silenceMs) return 'ping';
  return sincePing >= (FIRST_DELAYS_MS[state.pings - 1] ?? IDLE_PING_MS) ? 'ping' : 'wait';
}
