/**
 * One media session with a node, as WHIP and WHEP have it in common.
 *
 * ```text
 *   offer with its candidates ──POST──> node      answer, Location ──> pc connects ──> … ──DELETE Location──> over
 * ```
 *
 * A session ends once and for all: whoever wants to go on makes another. It can be ended at any moment; where the node
 * had already made it (its answer was still on its way) the node is told too.
 *
 * Pages go straight to a node, by UDP or by TCP: a relay (TURN) costs its owner every picture, and a join the time to ask
 * for it. Nodes name relays in their answers; a page whose way was blocked uses them from then on.
 */
import { withTimeout } from '../core/abort';
import { restartedAnswer, restartFragment } from '../core/icerestart';
import { type IceServer, iceServers } from '../core/links';
import { withStereoOpus } from '../core/sdp';
import { call, Refused } from './api';
import { origin } from './origins';
import type { Hat } from './session';
import type { Problem } from '../core/types';

/** Without STUN, gathering ends in milliseconds; a stuck interface must not hold up the show. */
const GATHER_MS = 800;
/** A straight way is found by then, if there is one. */
const STRAIGHT_MS = 2_000;
const RESTART_TIMEOUT_MS = 3_000;

/** As the newest answer named them: their passwords are good for a while only. */
let relays: IceServer[] = [];
let blocked = false;

export class MediaSession {
  readonly pc = new RTCPeerConnection({ bundlePolicy: 'max-bundle', iceServers: blocked ? relays : [] });
  /** No straight way leads there, but the node named relays: another session will use them. */
  onblocked: () => void = () => undefined;
  #where: string | undefined;
  #abort = new AbortController();
  #restart: Promise<boolean> | undefined;

  constructor(readonly path: string, readonly hat: Hat) {}

  /** The session's name at its node, once it is there. */
  get name(): string | undefined {
    return this.#where?.split('/').at(-1);
  }

  get isOver(): boolean {
    return this.#abort.signal.aborted;
  }

  /** Sends the offer and applies the answer. Throws what the node refused it with; once over, it throws too. */
  async open(): Promise<void> {
    const { signal } = this.#abort;
    const offer = await gathered(this.pc, this.hat === 'bidder');
    signal.throwIfAborted();
    const response = await call(this.path, { method: 'POST', raw: { type: 'application/sdp', text: offer }, hat: this.hat, signal, once: true });
    const where = response.headers.get('Location');
    // The node that answered, whichever it is by now that we would ask next.
    this.#where = where ? new URL(where, response.url || origin()).href : undefined;
    if (this.isOver) this.#goodbye();
    signal.throwIfAborted();
    const sdp = await response.text();
    signal.throwIfAborted();
    await this.pc.setRemoteDescription({ type: 'answer', sdp });
    this.#mind(iceServers(response.headers.get('Link')));
  }

  /** Remembers the relays, and sees to it that they are used if they must be. */
  #mind(named: IceServer[]): void {
    relays = named;
    if (blocked || named.length === 0) return;
    const timer = setTimeout(() => {
      if (this.isOver || !['new', 'connecting', 'failed'].includes(this.pc.connectionState)) return;
      blocked = true;
      this.onblocked();
    }, STRAIGHT_MS);
    this.#abort.signal.addEventListener('abort', () => clearTimeout(timer));
  }

  /** Tells the node how many rows of the picture are shown: where the seller sends several sizes, no larger one than that comes. False: the node lacks the session. */
  async shows(rows: number): Promise<boolean> {
    if (!this.#where || this.isOver) return false;
    const body = JSON.stringify({ max_height: rows });
    const response = await fetch(`${this.#where}/layer`, { method: 'PUT', headers: { 'Content-Type': 'application/json' }, body, signal: this.#abort.signal });
    return response.ok;
  }

  /**
   * Restarts ICE, which keeps the session across a change of address. True means that the node has accepted, not that
   * media flows again. False: it refused, or lacks the session. Rejects if no response arrives. Concurrent calls share one restart.
   */
  restartIce(): Promise<boolean> {
    this.#restart ??= this.#negotiateRestart().finally(() => (this.#restart = undefined));
    return this.#restart;
  }

  /** The offer is applied only once the node has accepted it, so a failed request needs no rollback. */
  async #negotiateRestart(): Promise<boolean> {
    const url = this.#where;
    const previous = this.pc.remoteDescription?.sdp;
    if (!url || !previous) return false;
    const { sdp: offer = '' } = await this.pc.createOffer({ iceRestart: true });
    const response = await fetch(url, {
      method: 'PATCH',
      headers: { 'Content-Type': 'application/trickle-ice-sdpfrag', 'If-Match': '*' },
      body: restartFragment(offer),
      signal: withTimeout(RESTART_TIMEOUT_MS, this.#abort.signal),
    });
    const answer = response.ok && restartedAnswer(previous, await response.text());
    if (!answer) return false;
    try {
      await this.pc.setLocalDescription({ type: 'offer', sdp: this.hat === 'bidder' ? withStereoOpus(offer) : offer });
      await this.pc.setRemoteDescription({ type: 'answer', sdp: answer });
      return true;
    } catch {
      return false;
    }
  }

  end(): void {
    if (this.isOver) return;
    this.#abort.abort();
    this.pc.close();
    this.#goodbye();
  }

  /** Goes out even while the page is being left. */
  #goodbye(): void {
    if (this.#where) void fetch(this.#where, { method: 'DELETE', keepalive: true }).catch(() => undefined);
    this.#where = undefined;
  }
}

async function gathered(pc: RTCPeerConnection, isViewer: boolean): Promise<string> {
  if (isViewer) await pc.setLocalDescription({ type: 'offer', sdp: withStereoOpus((await pc.createOffer()).sdp ?? '') });
  else await pc.setLocalDescription();
  if (pc.iceGatheringState !== 'complete') {
    await new Promise<void>((done) => {
      const timer = setTimeout(done, GATHER_MS);
      pc.addEventListener('icegatheringstatechange', () => {
        if (pc.iceGatheringState !== 'complete') return;
        clearTimeout(timer);
        done();
      });
    });
  }
  return pc.localDescription?.sdp ?? '';
}

/** A refusal that asking again won't change, if it is one. 'Not open' passes with the start of the auction. */
export function finalRefusal(error: unknown): Problem | undefined {
  const problem = error instanceof Refused ? error.problem : undefined;
  const final = problem && problem.status >= 400 && problem.status < 500 && problem.status !== 429 && problem.code !== 'not_open';
  return final ? problem : undefined;
}
