/**
 * The one WebSocket of a page: signed in, joined, pinged, and brought back when it falls.
 *
 * ```text
 *   open ──> hello ──> join each room (resume) ──> re-send open bids ──> messages …
 *     ^                                                                    │ closed, or silent too long
 *     └──────────── comeBack(code): when, and whether elsewhere ───────────┘
 * ```
 *
 * Rooms, watches and notices share it through `connect`; it knows nothing of auctions. Everything sent is either repeatable
 * (bids by id) or worthless later (pings), so there is no queue of outgoing frames: what can't be sent now is sent
 * by its owner after `opened`.
 */
import { batch, signal } from '@preact/signals';
import { withTimeout } from '../core/abort';
import { advised, BUSY_PATIENCE_MS, busyDelayMs, comeBack, type Return } from '../core/backoff';
import { OffsetEstimator } from '../core/clock';
import { type Heartbeat, isOverdue, isUnanswered, nextBeat } from '../core/heartbeat';
import { hasAmounts } from '../core/release';
import type { Problem, ServerMessage } from '../core/types';
import { retryAfterMs, sleep } from './busy';
import { elsewhere, learnMore, moveTo, origin, socketAddress } from './origins';
import { isOutdated, noteHello, noteMissingAmount } from './release';
import { hasAccount, type Hat, lapsed, session } from './session';

/** `busy`: the edge is up, but has refused the connection for now. */
export type Link = 'connecting' | 'open' | 'busy' | 'retrying' | 'stopped';

export interface Subscriber {
  /** The socket is (again) open and signed in as far as it will be: join, re-send. */
  opened(): void;
  closed(): void;
  message(message: ServerMessage): void;
  /** Whether a dead connection must be detected within seconds. */
  isUrgent?(): boolean;
  /** Whether its user has bid on a running lot or sells it, and so must learn of a dead connection within 2 s. */
  hasStake?(): boolean;
  /** Whether its user sells or bids, and so must not wait behind spectators. */
  hasPriority?(): boolean;
  /** How many viewers may be reconnecting at once. */
  crowd?(): number;
  /** The last holder of `key` dropped it. */
  dropped?(key: string): void;
}

/** How often the heartbeat is checked. */
const BEAT_MS = 120;
/** A longer gap between two checks means that the page itself has stalled. */
const STALL_MS = 4 * BEAT_MS;
/** A probe makes the connection urgent for this long. */
const PROBE_MS = 5_000;
const OPEN_MS = 4_000;
/** How long the next attempt waits to learn why an upgrade failed. */
const ADVICE_MS = 1_000;
/** Failed upgrades in a row after which the page leaves an edge that reports free capacity. */
const REFUSALS_MAX = 4;
/** The node closes its sockets, and soon itself (docs/api/websocket.md). */
const DRAINING = 4503;

/** What a plain request to `/ws` says about a failed upgrade. `free`: the edge would accept one now. */
type Advice = { is: 'busy'; delayMs: number } | { is: 'full'; retryAfterS: number; edges: string[] } | { is: 'free' };

/** Browsers hide the response to a failed upgrade, so a plain request asks for the reason. */
async function askAdvice(edge: string, query: string): Promise<Advice | undefined> {
  try {
    const response = await fetch(`${edge}/ws${query}`, { signal: withTimeout(OPEN_MS) });
    if (response.status !== 503) return response.status === 400 ? { is: 'free' } : undefined;
    const problem = (await response.json()) as Problem & { edges?: string[] };
    const toldMs = retryAfterMs(response, problem);
    if (problem.code === 'busy') return { is: 'busy', delayMs: toldMs ?? busyDelayMs(problem, Math.random()) };
    return toldMs ? { is: 'full', retryAfterS: toldMs / 1_000, edges: problem.edges ?? [] } : undefined;
  } catch {
    return undefined;
  }
}

const connections = new Map<Hat, Connection>();

/** Subscribes to the page's connection, and opens it if necessary. Only a guest has a second identity for selling. */
export function connect(wanted: Hat, subscriber: Subscriber): Connection {
  const hat = hasAccount.peek() ? 'bidder' : wanted;
  const connection = connections.get(hat) ?? new Connection(hat);
  connections.set(hat, connection);
  connection.subscribe(subscriber);
  return connection;
}

export class Connection {
  readonly link = signal<Link>('connecting');
  /** Nothing has arrived since a pong became overdue, the browser went offline or the socket closed. */
  readonly isSilent = signal(false);
  readonly node = signal<{ node: number; region: string } | undefined>(undefined);
  readonly rtt = signal<number | undefined>(undefined);
  /** Counts the nodes that asked us to go elsewhere since they are about to end. */
  readonly moves = signal(0);
  readonly clock = new OffsetEstimator();
  /** From the latest `hello`. Empty without a CDN. */
  hlsBaseUrl = '';
  /** From the latest `pong`: how long a new bidder's bid waits at the edge. */
  reserveMs = 0;
  #hasHello = false;
  /** The edge's wall clock less its monotonic clock. */
  #unixOffsetMs: number | undefined;
  #socket: WebSocket | undefined;
  #subscribers = new Set<Subscriber>();
  #holds = new Map<string, number>();
  /** The auctions that a `join` or a `leave` on this socket has named. */
  #addressed = new Set<unknown>();
  #hat: Hat;
  #tries = 0;
  /** The edge that last asked us to wait, and until when. */
  #wait: { edge: string; until: number } | undefined;
  #busySince: number | undefined;
  #heartbeat: Heartbeat = { pings: 0, pingedAt: 0, heardAt: 0 };
  #seemsDead = false;
  #checkedAt = 0;
  #urgentUntil = 0;
  #pingTimer = 0;
  #retryTimer = 0;
  #ended = false;
  #unwatch: () => void;

  constructor(hat: Hat) {
    this.#hat = hat;
    let token = session(hat).value?.token;
    this.#unwatch = session(hat).subscribe((next) => {
      if (next?.token === token) return;
      token = next?.token;
      // Signing in needs only a hello; signing out needs a socket that never knew us.
      if (token && this.isOpen) this.#hello(token);
      else if (!token) this.#socket?.close(1000);
    });
    window.addEventListener('online', this.#wake);
    window.addEventListener('offline', this.#wentOffline);
    document.addEventListener('visibilitychange', this.#wake);
    this.#open();
  }

  get isOpen(): boolean {
    return this.#socket?.readyState === WebSocket.OPEN;
  }

  /** Whether the edge has sent `hello` on this socket. */
  get isGreeted(): boolean {
    return this.isOpen && this.#hasHello;
  }

  get isUrgent(): boolean {
    return performance.now() < this.#urgentUntil || [...this.#subscribers].some((one) => one.isUrgent?.());
  }

  /** Asks an overloaded edge to admit the connection ahead of spectators'. */
  get #query(): string {
    return [...this.#subscribers].some((one) => one.hasPriority?.()) ? '?priority=bid' : '';
  }

  /** Ends any delay before the next attempt to connect, because the user bids or sells. */
  hurry(): void {
    const hasGivenUp = this.link.value === 'stopped' && this.#busySince !== undefined;
    if (this.#socket || this.#ended || (this.link.value === 'stopped' && !hasGivenUp)) return;
    this.#wait = undefined;
    this.#busySince = undefined;
    this.#open();
  }

  subscribe(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    // Deferred, because the subscriber does not have the connection yet.
    if (this.isOpen) queueMicrotask(() => this.#subscribers.has(subscriber) && subscriber.opened());
    else queueMicrotask(() => subscriber.hasPriority?.() && this.hurry());
  }

  /** The connection ends with its last subscriber. */
  release(subscriber: Subscriber): void {
    if (this.#subscribers.delete(subscriber) && this.#subscribers.size === 0) this.#end();
  }

  /** Counts the subscribers that need the same join or watch, because the edge keeps only one. */
  hold(key: string): void {
    this.#holds.set(key, (this.#holds.get(key) ?? 0) + 1);
  }

  isHeld(key: string): boolean {
    return this.#holds.has(key);
  }

  /** Whether this socket has sent a `join` or a `leave` for the auction. */
  hasAddressed(auction: string): boolean {
    return this.#addressed.has(auction);
  }

  /** Returns whether the caller was the last holder, and so has to end the join or watch. */
  drop(key: string): boolean {
    const holders = (this.#holds.get(key) ?? 1) - 1;
    if (holders > 0) this.#holds.set(key, holders);
    else this.#holds.delete(key);
    // Deferred, so that it follows the caller's own frame.
    if (holders === 0) queueMicrotask(() => this.#each((one) => one.dropped?.(key)));
    return holders === 0;
  }

  /** Checks at once that the edge is alive. */
  probe(): void {
    this.#urgentUntil = performance.now() + PROBE_MS;
    if (this.isOpen && !isUnanswered(this.#heartbeat)) this.#ping();
  }

  /** The edge's time now. */
  edgeTime(): number | undefined {
    return this.isOpen ? this.clock.edgeTime(performance.now()) : undefined;
  }

  /** The edge's wall clock now, in Unix milliseconds. The device's own may be minutes off. */
  unixTime(): number | undefined {
    const now = this.edgeTime();
    return now === undefined || this.#unixOffsetMs === undefined || !this.isGreeted ? undefined : now + this.#unixOffsetMs;
  }

  send(frame: Record<string, unknown>): boolean {
    if (!this.isOpen) return false;
    if (frame.t === 'join' || frame.t === 'leave') this.#addressed.add(frame.a);
    this.#socket?.send(JSON.stringify(frame));
    return true;
  }

  #each(tell: (subscriber: Subscriber) => void): void {
    // Over a copy, because a subscriber may add or release others.
    for (const subscriber of Array.from(this.#subscribers)) if (this.#subscribers.has(subscriber)) tell(subscriber);
  }

  #end(): void {
    connections.delete(this.#hat);
    this.#ended = true;
    noteHello(undefined);
    this.#unwatch();
    window.removeEventListener('online', this.#wake);
    window.removeEventListener('offline', this.#wentOffline);
    document.removeEventListener('visibilitychange', this.#wake);
    window.clearInterval(this.#pingTimer);
    window.clearTimeout(this.#retryTimer);
    this.#socket?.close(1000);
  }

  #open(): void {
    window.clearTimeout(this.#retryTimer);
    const socket = new WebSocket(socketAddress() + this.#query);
    const edge = origin();
    let wasOpen = false;
    let isTimedOut = false;
    this.#socket = socket;
    const giveUp = window.setTimeout(() => {
      isTimedOut = true;
      socket.close();
    }, OPEN_MS);
    socket.onopen = () => {
      window.clearTimeout(giveUp);
      this.clock.reset();
      wasOpen = true;
      this.#busySince = undefined;
      this.#hasHello = false;
      this.#addressed.clear();
      this.#heartbeat = { pings: 0, pingedAt: 0, heardAt: 0 };
      const token = session(this.#hat).value?.token;
      if (token) this.#hello(token);
      this.link.value = 'open';
      this.#ping();
      this.#pingTimer = window.setInterval(() => this.#beat(), BEAT_MS);
      this.#each((one) => one.opened());
    };
    socket.onmessage = (event) => this.#socket === socket && this.#receive(event.data);
    socket.onclose = (event) => {
      window.clearTimeout(giveUp);
      if (this.#socket !== socket) return;
      if (wasOpen) this.#closed(event.code);
      // An edge that has already been silent for seconds must not hold up the failover any longer.
      else void this.#failedToOpen(edge, event.code, isTimedOut ? 0 : ADVICE_MS);
    };
  }

  #hello(token: string): void {
    this.send({ t: 'hello', token });
  }

  #receive(data: unknown): void {
    const heardAt = performance.now();
    this.#heartbeat = { ...this.#heartbeat, heardAt };
    this.isSilent.value = false;
    if (typeof data !== 'string') return;
    let message: ServerMessage;
    try {
      message = JSON.parse(data) as ServerMessage;
    } catch {
      return;
    }
    if (message.t === 'pong') {
      this.#tries = 0;
      this.reserveMs = message.reserve_ms ?? 0;
      this.clock.sample(message.c, heardAt, message.s);
      this.rtt.value = this.clock.best(heardAt)?.rttMs;
    } else if (message.t === 'hello') {
      this.node.value = { node: message.node, region: message.region };
      this.#hasHello = true;
      noteHello(message.release);
      // A demo's nodes have an address each, which the page needs to fail over.
      if (message.demo) learnMore(message.edges);
      this.hlsBaseUrl = message.hls_base_url ?? '';
      this.#unixOffsetMs = message.unix_ms === undefined ? undefined : message.unix_ms - message.s;
    }
    const messages = message.t === 'batch' ? (message.frames as unknown as ServerMessage[]) : [message];
    batch(() => messages.forEach((each) => this.#deliver(each)));
  }

  #deliver(message: ServerMessage): void {
    if (isOutdated.peek() && !hasAmounts(message)) noteMissingAmount();
    else this.#each((one) => one.message(message));
  }

  #ping(): void {
    const pingedAt = performance.now();
    this.#heartbeat = { ...this.#heartbeat, pings: this.#heartbeat.pings + 1, pingedAt };
    this.send({ t: 'ping', c: pingedAt });
  }

  #beat(): void {
    const now = performance.now();
    const hasStake = !document.hidden && [...this.#subscribers].some((one) => one.hasStake?.());
    const next = nextBeat(this.#heartbeat, now, this.isUrgent, hasStake);
    // After the page itself stalled, the pong may still be queued behind this timer. The next check decides.
    if (now - this.#checkedAt < STALL_MS && isOverdue(this.#heartbeat, now, this.rtt.peek())) this.isSilent.value = true;
    this.#checkedAt = now;
    const isDead = next === 'dead' && this.#seemsDead;
    this.#seemsDead = next === 'dead';
    // close() would wait for a peer that isn't there; go on without it.
    if (isDead) this.#abandon();
    else if (next === 'ping') this.#ping();
  }

  async #failedToOpen(edge: string, code: number, patienceMs: number): Promise<void> {
    const usual = this.#detach(code);
    if (!usual) return;
    // Advice that comes too late for the next attempt still delays the one after it.
    const query = this.#query;
    const asked = askAdvice(edge, query).then((advice) => {
      // A delay for a spectator does not apply once they have bid.
      if (advice?.is === 'busy' && query === this.#query) this.#wait = { edge, until: performance.now() + advice.delayMs };
      return advice;
    });
    const advice = await Promise.race([asked, sleep(patienceMs).then(() => undefined)]);
    // The page may have woken up and be trying again.
    if (this.#ended || this.#socket) return;
    if (advice?.is === 'busy') return this.#waitForEdge();
    if (advice?.is === 'free' && this.#tries < REFUSALS_MAX) return this.#retry(usual.go ? usual.afterMs : 0, 'busy');
    const next = advice?.is === 'full' ? advised(advice, Math.random()) : undefined;
    // A pending bid keeps the shorter backoff: a load balancer may choose another edge.
    if (!next || (next.edge === undefined && this.isUrgent)) return this.#comeBack(usual);
    if (next.edge !== undefined) moveTo(next.edge);
    this.#retry(next.afterMs, 'retrying');
  }

  /** Stays with an overloaded edge, because a crowd that moves would overload the next one too. */
  #waitForEdge(): void {
    this.#tries = 0;
    this.#busySince ??= performance.now();
    if (performance.now() - this.#busySince > BUSY_PATIENCE_MS) this.link.value = 'stopped';
    else this.#retry(0, 'busy');
  }

  /** Connects after `afterMs`, and no earlier than the edge has asked. */
  #retry(afterMs: number, link: Link): void {
    const owedMs = () => (this.#wait?.edge === origin() ? this.#wait.until - performance.now() : 0);
    this.link.value = link;
    window.clearTimeout(this.#retryTimer);
    this.#retryTimer = window.setTimeout(() => (owedMs() > 0 ? this.#retry(0, 'busy') : this.#open()), Math.max(afterMs, Math.ceil(owedMs())));
  }

  #abandon(): void {
    const socket = this.#socket;
    this.#closed(1006);
    socket?.close();
  }

  /** Tells the subscribers that the socket is gone. Returns the usual way to come back, unless the connection has ended. */
  #detach(code: number): Return | undefined {
    this.#socket = undefined;
    window.clearInterval(this.#pingTimer);
    if (this.#ended) return undefined;
    this.isSilent.value = true;
    const crowd = this.#query ? 0 : Math.max(0, ...[...this.#subscribers].map((one) => one.crowd?.() ?? 0));
    this.#each((one) => one.closed());
    this.#tries += 1;
    return comeBack(code, this.#tries - 1, Math.random(), crowd);
  }

  #closed(code: number): void {
    const next = this.#detach(code);
    if (!next) return;
    this.#comeBack(next);
    if (code === DRAINING) this.moves.value += 1;
  }

  #comeBack(next: Return): void {
    if (!next.go) {
      this.link.value = 'stopped';
      return;
    }
    if (next.signOut) lapsed(this.#hat);
    if (next.elsewhere) elsewhere();
    this.#retry(next.afterMs, 'retrying');
  }

  /** The edge may still be reachable, as on a local network. Its pong then ends the silence. */
  #wentOffline = (): void => {
    this.isSilent.value = true;
    this.probe();
  };

  /** The network or the tab came back: look at once instead of waiting out a pause. */
  #wake = (): void => {
    if (document.hidden || this.#ended) return;
    if (this.isOpen) this.probe();
    else if (this.link.value === 'retrying' && !this.#socket) {
      this.#tries = 0;
      this.#retry(0, 'retrying');
    }
  };
}
