/**
 * Decides what a publisher does when its node falls silent.
 *
 * Silence has three causes. If the seller's link is down, no edge responds, and a new session would fail too. If the
 * address has changed, the node accepts an ICE restart. If the node is dead, an edge responds but the restart fails.
 *
 * A restart is sent only after a probe has succeeded. One that was queued during an outage could arrive after the page
 * has given up on it, and break a connection that has recovered.
 */

/** A node sends RTCP at least once a second. */
const PROBE_AFTER_MS = 1_000;
const PROBE_INTERVAL_MS = 500;
const SILENT_MS = 1_250;
/** With `SILENT_MS`, this bounds the time spent on a dead node. */
const RESPONSE_MS = 750;
const RECONNECT_MS = 3_000;
/** The node has ended the session by then. */
const OUTAGE_MAX_MS = 15_000;

export type LinkAction = 'wait' | 'probe' | 'restart' | 'replace';
export type RestartResult = 'accepted' | 'failed';

export class LinkRecovery {
  #bytes = 0;
  #heardAtMs: number;
  #probedAtMs = -Infinity;
  #isReachable = false;
  /** When to give up on the restart that is in progress. */
  #deadlineMs: number | undefined;

  constructor(nowMs: number) {
    this.#heardAtMs = nowMs;
  }

  isSilent(nowMs: number): boolean {
    return nowMs - this.#heardAtMs >= SILENT_MS;
  }

  /** An edge has responded to the probe that left at `sentAtMs`. */
  onReachable(sentAtMs: number): void {
    if (sentAtMs > this.#heardAtMs) this.#isReachable = true;
  }

  onRestartResult(result: RestartResult, nowMs: number): void {
    if (result === 'accepted') this.#deadlineMs = nowMs + RECONNECT_MS;
    // A restart after a network change has no deadline, and may fail only because the new network is not ready.
    else if (this.#deadlineMs !== undefined) this.#deadlineMs = nowMs;
  }

  /** Takes the total of bytes received from the node. */
  onSample(bytes: number, nowMs: number): LinkAction {
    // Some browsers count per candidate pair, so the total falls when a restart discards the pairs.
    if (bytes > this.#bytes) {
      this.#heardAtMs = nowMs;
      this.#isReachable = false;
      this.#deadlineMs = undefined;
    }
    this.#bytes = bytes;
    if (this.#deadlineMs !== undefined) return this.isSilent(nowMs) && nowMs >= this.#deadlineMs ? 'replace' : 'wait';
    const silenceMs = nowMs - this.#heardAtMs;
    if (silenceMs >= OUTAGE_MAX_MS) return 'replace';
    if (this.#isReachable && this.isSilent(nowMs)) {
      this.#deadlineMs = nowMs + RESPONSE_MS;
      return 'restart';
    }
    if (silenceMs < PROBE_AFTER_MS || nowMs - this.#probedAtMs < PROBE_INTERVAL_MS) return 'wait';
    this.#probedAtMs = nowMs;
    return 'probe';
  }
}
