/**
 * A room: the shell around the pure parts. It feeds messages to `feed`, readings to `countdown`, taps to `bids`, and
 * carries out what they ask for. Pages read its signals and call `bid`, `say`.
 */
import { computed, type ReadonlySignal, signal } from '@preact/signals';
import * as bids from '../core/bids';
import { Countdown } from '../core/countdown';
import * as feed from '../core/feed';
import { freshId, learnName } from '../core/names';
import { refetcher } from '../core/refetch';
import type { Auction, AuctionEvent, Feeling, Good, Problem, ServerMessage } from '../core/types';
import { getAuction, getSnapshot, listEvents, listGoods } from '../net/api';
import type { DelayMeter } from '../net/delay';
import { connect, type Connection, type Subscriber } from '../net/socket';
import { type Hat, session } from '../net/session';
import { watch } from '../net/watch';
import { hearNames } from './names';

export interface Shown { event: AuctionEvent; key: number; leftBefore: number | undefined; fromLeader: string | undefined }

const TICK_MS = 250;
/** Events of history that a page wants to show. */
const HISTORY = 50;
/** A join that was refused (a draft is not open yet; its shard may be electing) is tried again. */
const REJOIN_MS = 1_500;
/** A reading of the clock says when a bid is first sent for so long. */
const TOLD_MS = 60_000;
/** So long a crowd takes to ask why an auction was called off. */
const WHY_MS = 2_000;
/** A snapshot may be cached from before the close. */
const WHY_TRIES = 5;
/** With this little time left, a dead connection must be detected at once. */
const LAST_SECONDS_MS = 15_000;
/** For nodes that do not push an item's media. */
const MEDIA_POLL_MS = 20_000;

export class Room {
  readonly feed = signal<feed.Feed>(feed.newFeed(''));
  readonly bids = signal<bids.Bids>(bids.noBids);
  readonly held = signal(false);
  readonly clockKnown = signal(false);
  readonly clockErr = signal<number | undefined>(undefined);
  /** The newest event that came while we watched: what animations hang on. */
  readonly shown = signal<Shown | undefined>(undefined);
  readonly missing = signal(false);
  readonly notice = signal<Problem | undefined>(undefined);
  readonly auction = computed(() => this.feed.value.auction);
  readonly pending = computed(() => bids.pending(this.bids.value));
  readonly latest = computed(() => bids.latest(this.bids.value));
  /** Whether our newest accepted bid is missing from the feed so far. A verdict can be ahead of the next `state`. */
  readonly isBehind = computed(() => this.#ownSeq.value > (this.auction.value?.seq ?? 0));
  /** The item's images and videos, for viewers. */
  readonly media = signal<Good[] | undefined>(undefined);
  /** Counts the nodes that sent us elsewhere since we entered. */
  readonly moves: ReadonlySignal<number>;
  readonly countdown = new Countdown();
  /** Told of what the video's delay needs to know, while there is a video. */
  meter: DelayMeter | undefined;
  readonly connection: Connection;
  readonly me = computed(() => session(this.hat).value?.user);
  #ownSeq = signal(0);
  #subscriber: Subscriber;
  #unwatchMedia: (() => void) | undefined;
  #timer: number;
  #rejoin = 0;
  #bidder: string | undefined;
  #unwatch: () => void;
  #shownCount = 0;
  #askedWhy = false;
  #told: { now: number; at: number } | undefined;
  #chatWaiting = new Map<string, string>();

  constructor(readonly id: string, readonly hat: Hat = 'bidder') {
    this.feed.value = feed.newFeed(id);
    this.#subscriber = {
      opened: () => this.#opened(),
      closed: () => this.#closed(),
      message: (message) => this.#message(message),
      isUrgent: () => this.#isUrgent(),
      // The seller and bidders come back first.
      crowd: () => (hat === 'seller' || this.latest.peek() ? 0 : this.feed.peek().viewers),
    };
    this.connection = connect(hat, this.#subscriber);
    this.connection.hold(`room/${id}`);
    const movesBefore = this.connection.moves.peek();
    this.moves = computed(() => this.connection.moves.value - movesBefore);
    // A bid's id counts once per bidder: what one identity has open must never go out as another's.
    this.#unwatch = this.me.subscribe((user) => {
      if (user?.id === this.#bidder) return;
      this.#bidder = user?.id;
      this.bids.value = bids.restore(this.#stored(), performance.now());
    });
    this.#timer = window.setInterval(() => this.#tick(), TICK_MS);
  }

  end(): void {
    window.clearInterval(this.#timer);
    window.clearTimeout(this.#rejoin);
    this.#unwatch();
    this.#unwatchMedia?.();
    if (this.connection.drop(`room/${this.id}`)) this.connection.send({ t: 'leave', a: this.id });
    this.connection.release(this.#subscriber);
  }

  #isUrgent(): boolean {
    if (this.pending.peek() || this.#chatWaiting.size > 0) return true;
    return this.auction.peek()?.phase === 'live' && (this.hat === 'seller' || (this.left() ?? Infinity) < LAST_SECONDS_MS);
  }

  #watchMedia(): () => void {
    const poll = refetcher(async (stopped) => {
      this.media.value = await listGoods(this.id, undefined, stopped);
    });
    const unwatch = watch(this.hat, { what: 'media', a: this.id }, MEDIA_POLL_MS, (change) => {
      if (change.t === 'media') this.media.value = change.items;
      else if (change.t === 'poll') poll.run();
    });
    return () => {
      poll.stop();
      unwatch();
    };
  }

  /** Milliseconds left now, as drawn. */
  left(): number | undefined {
    return this.countdown.left(this.connection.edgeTime());
  }

  /** `max`: as much of it as it takes to lead, now and later. */
  bid(amount: number, max = false): void {
    if (this.#bidder === undefined) return;
    this.#keep(bids.place(this.bids.value, freshId(), amount, performance.now(), this.#past(), max));
  }

  /** A moment on the auction's clock that is certainly past: what was told of it lately, while it ran. */
  #past(): number | undefined {
    return this.#told && performance.now() - this.#told.at < TOLD_MS ? this.#told.now : undefined;
  }

  react(kind: Feeling): void {
    if (this.connection.hears('react')) this.connection.send({ t: 'react', a: this.id, kind });
  }

  say(text: string): void {
    const id = freshId();
    this.#chatWaiting.set(id, text);
    this.connection.send({ t: 'chat', a: this.id, id, text });
  }

  #opened(): void {
    this.#join();
    this.#keep(bids.reconnected(this.bids.value, performance.now()));
    // A line's id makes it the same line however often it is sent.
    for (const [id, text] of this.#chatWaiting) this.connection.send({ t: 'chat', a: this.id, id, text });
  }

  #join(): void {
    const step = feed.join(this.feed.value);
    this.feed.value = step.feed;
    this.#effects(step.effects);
  }

  #read(): Promise<Auction> {
    return this.hat === 'seller' ? getAuction(this.id, this.hat) : getSnapshot(this.id);
  }

  /** What can be shown of an auction that can't be joined yet. A snapshot replaces it. */
  async #peek(): Promise<void> {
    try {
      const auction = await this.#read();
      // It may have been changed since it was asked for.
      const isNewest = auction.version >= (this.feed.value.auction?.version ?? 0);
      if (this.feed.value.epoch === undefined && isNewest) this.feed.value = { ...this.feed.value, auction };
    } catch (error) {
      // A draft is nobody's business but its seller's: once it is open, a snapshot comes.
      const code = (error as { problem?: Problem }).problem?.code;
      if (code === 'not_found' || code === 'not_open') this.missing.value = true;
    }
  }

  /** Its seller changed it, and was told what it is now. */
  changed(auction: Auction): void {
    this.feed.value = { ...this.feed.value, auction };
  }

  /** An edge that has just begun to follow may have a snapshot but no history yet: it is fetched for the seller's log. */
  async #history(epoch: number, offset: number): Promise<void> {
    try {
      const { items } = await listEvents(this.id, Math.max(0, offset - HISTORY), HISTORY);
      if (this.feed.value.epoch === epoch) this.feed.value = feed.prefill(this.feed.value, items);
    } catch {
      // The log then begins with what comes next.
    }
  }

  /** Why it was called off stands in no event. A crowd asks by and by. */
  async #why(tries = WHY_TRIES): Promise<void> {
    this.#askedWhy = true;
    await new Promise((done) => window.setTimeout(done, Math.random() * WHY_MS));
    try {
      const { phase, cancel_reason } = await this.#read();
      if (phase !== 'closed' && tries > 1) return await this.#why(tries - 1);
      const { auction } = this.feed.value;
      if (cancel_reason && auction) this.feed.value = { ...this.feed.value, auction: { ...auction, cancel_reason } };
    } catch {
      // That it was called off is known.
    }
  }

  #closed(): void {
    window.clearTimeout(this.#rejoin);
    this.countdown.disconnected();
    this.clockKnown.value = false;
  }

  #tick(): void {
    const next = bids.due(this.bids.value, performance.now());
    if (next.send.length > 0) this.#keep(next);
  }

  #keep(next: { bids: bids.Bids; send: bids.Send[] }): void {
    if (next.bids !== this.bids.value) {
      this.bids.value = next.bids;
      try {
        sessionStorage.setItem(this.#place(), bids.save(next.bids));
      } catch {
        // Without storage a reload forgets what was on its way; the shard does not.
      }
    }
    for (const bid of next.send) this.connection.send({ t: 'bid', a: this.id, ...bid });
  }

  #place(): string {
    return `rushroom.bids.${this.id}.${this.#bidder}`;
  }

  #stored(): string | null {
    try {
      return this.#bidder === undefined ? null : sessionStorage.getItem(this.#place());
    } catch {
      return null;
    }
  }

  #effects(effects: feed.Effect[]): void {
    for (const effect of effects) {
      if (effect.do === 'join') {
        const { do: _, ...from } = effect;
        // The seller's console keeps every event.
        this.connection.send({ t: 'join', a: this.id, ...from, ...(this.hat === 'bidder' && { mode: 'state' }) });
      } else {
        this.#shownCount += 1;
        const leftBefore = this.left();
        if (effect.event.ty === 'held') this.countdown.held();
        if (effect.event.ty === 'close') this.#hammer(effect.event.ct);
        // Our own bid may be among those that one `state` stands for.
        const led = effect.before.seq < this.#ownSeq.peek() && this.#ownSeq.peek() <= effect.event.seq && this.latest.peek()?.verdict?.leader === this.#bidder;
        this.shown.value = {
          event: effect.event,
          key: this.#shownCount,
          leftBefore,
          fromLeader: led ? this.#bidder : (effect.before.leader ?? undefined),
        };
      }
    }
  }

  /** The hammer fell at `ct` on the auction's clock: the meter is told when that was on the edge's. */
  #hammer(ct: number): void {
    const now = this.connection.edgeTime();
    const reading = now === undefined ? undefined : this.countdown.reading(now);
    if (now !== undefined && reading !== undefined && !this.countdown.isHeld) this.meter?.hammer(now - (reading - ct));
  }

  #message(message: ServerMessage): void {
    this.meter?.message(message);
    if (message.t === 'names') hearNames(message.names);
    const step = feed.reduce(this.feed.value, message);
    this.#effects(step.effects);
    if (step.feed !== this.feed.value) {
      this.feed.value = step.feed;
      const auction = step.feed.auction;
      if (auction) {
        this.missing.value = false;
        if (this.hat === 'bidder' && auction.phase !== 'draft') this.#unwatchMedia ??= this.#watchMedia();
        this.countdown.rule(auction.phase, auction.ends_at ?? undefined, auction.left_ms ?? undefined);
      }
    }
    const ended = this.feed.value.auction;
    if (ended?.outcome === 'cancelled' && ended.cancel_reason == null && !this.#askedWhy) void this.#why();
    if (message.t === 'snap' && message.a === this.id) {
      this.countdown.held();
      // After a restore, the feed may never reach it.
      this.#ownSeq.value = 0;
      if (this.hat === 'seller' && message.offset > 0 && (message.recent ?? []).length === 0) void this.#history(message.epoch, message.offset);
    }
    if (message.t === 'clock' && message.a === this.id) {
      this.countdown.clock({ now: message.now, s: message.s, held: message.held, errMs: message.err_ms });
      this.held.value = message.held;
      // Of a clock that stands nobody knows how old its number is.
      if (!message.held) this.#told = { now: message.now, at: performance.now() };
      this.clockKnown.value = true;
    } else if (message.t === 'verdict' && message.a === this.id) {
      const { verdict, problem } = message;
      if (verdict?.ok) this.#ownSeq.value = Math.max(this.#ownSeq.peek(), verdict.seq);
      const next = bids.answer(this.bids.value, message.id, { ...(verdict && { verdict }), ...(problem && { problem }) }, performance.now());
      this.#keep({ bids: next, send: [] });
    } else if (message.t === 'chat') {
      learnName(message.chat.from, message.chat.name);
      this.#chatWaiting.delete(message.chat.id);
    } else if (message.t === 'problem') {
      this.#problem(message);
    } else if (message.t === 'pong') {
      const best = this.connection.clock.best(performance.now());
      const edge = this.countdown.errMs;
      this.clockErr.value = best && edge !== undefined ? best.errMs + edge : undefined;
    }
  }

  #problem({ problem, a, id }: Extract<ServerMessage, { t: 'problem' }>): void {
    // Notices join other auctions on the same socket.
    if (a != null && a !== this.id) return;
    if (id && this.bids.value.list.some((b) => b.id === id)) {
      this.#keep({ bids: bids.answer(this.bids.value, id, { problem }, performance.now()), send: [] });
      return;
    }
    if (id) this.#chatWaiting.delete(id);
    if (id || a !== this.id) {
      this.notice.value = problem;
      return;
    }
    // Without an id of a command it is about the join.
    if (problem.code === 'not_found') this.missing.value = true;
    else if (this.feed.value.epoch === undefined) void this.#peek();
    window.clearTimeout(this.#rejoin);
    this.#rejoin = window.setTimeout(() => this.connection.isOpen && this.#join(), REJOIN_MS * (0.75 + Math.random() / 2));
  }
}
