/**
 * One auction, stand-alone or as a lot of a show. This is the I/O shell around the pure `feed`, `countdown` and `bids`
 * modules: it passes them frames and taps, and performs their effects.
 */
import { computed, type ReadonlySignal, signal } from '@preact/signals';
import { allowanceFor } from '../core/allowance';
import * as bids from '../core/bids';
import { Countdown } from '../core/countdown';
import * as feed from '../core/feed';
import { freshId } from '../core/names';
import type { SaleTerms } from '../core/order';
import type { Lot } from '../core/show';
import { NO_OWN_BIDS, standingOf } from '../core/standing';
import type { Auction, AuctionEvent, ChatLine, Good, Problem, ServerMessage } from '../core/types';
import { money, t } from '../i18n';
import { getAuction, getSnapshot, listEvents } from '../net/api';
import type { DelayMeter } from '../net/delay';
import { isClaimedBy } from '../net/orders';
import { lacksAmounts } from '../net/release';
import type { Hat } from '../net/session';
import { watch } from '../net/watch';
import { tabStore } from '../storage';
import { Channel } from './channel';
import { OwnBidsTracker } from './ownbids';
import { toast } from './toast';
import { answeredText, verdictText } from './verdicts';

/** What a lot needs from its show, which owns the join, the video and the chat. */
export interface LotHost {
  meter: ReadonlySignal<DelayMeter | undefined>;
  rejoin(): void;
  announce(lines: ChatLine[]): void;
}

export interface Shown {
  event: AuctionEvent;
  key: number;
  leftBefore: number | undefined;
}

const TICK_MS = 250;
/** Events of history that a page wants to show. */
const HISTORY = 50;
/** A reading of the clock says when a bid is first sent for so long. */
const TOLD_MS = 60_000;
/** So long a crowd takes to ask why an auction was called off. */
const WHY_MS = 2_000;
/** A snapshot may be cached from before the close. */
const WHY_TRIES = 5;
/** With this little time left, a dead connection must be detected at once. */
const LAST_SECONDS_MS = 15_000;
/** How long a refusal must have been on the screen to count as read. */
const READING_MS = 3_000;

const bidsKey = (auction: string, bidder: string | undefined): string => `rushroom.bids.${auction}.${bidder}`;

/** Whether this tab was reloaded while one of the bidder's bids had no verdict. */
export const hasStoredBid = (auction: string, bidder: string): boolean =>
  bids.restore(tabStore.get(bidsKey(auction, bidder)), 0).list.length > 0;

export class Room extends Channel {
  readonly bids = signal<bids.Bids>(bids.noBids);
  readonly held = signal(false);
  readonly clockKnown = signal(false);
  readonly clockErr = signal<number | undefined>(undefined);
  /** What the countdown subtracts for a bid's travel time. */
  readonly allowanceMs = signal(0);
  /** The newest event that came while we watched: what animations hang on. */
  readonly shown = signal<Shown | undefined>(undefined);
  readonly auction = computed(() => this.feed.value.auction);
  readonly show = computed(() => this.feed.value.show);
  readonly seller = computed(() => this.auction.value?.seller);
  readonly isOver = computed(() => this.auction.value?.phase === 'closed');
  /** The leader, the price and the deadline may have changed unseen. */
  readonly isStale = computed(() => this.#isRunning.value && (this.connection.isSilent.value || this.#hasGap.value));
  readonly pending = computed(() => bids.pending(this.bids.value));
  readonly latest = computed(() => bids.latest(this.bids.value));
  /** Whether our newest accepted bid is missing from the feed so far. A verdict can be ahead of the next `state`. */
  readonly isBehind = computed(() => this.#ownSeq.value > (this.auction.value?.seq ?? 0));
  readonly ownBids = computed(() => this.#tracker.value?.own.value ?? NO_OWN_BIDS);
  readonly standing = computed(() => {
    const newest = this.isBehind.value
      ? this.bids.value.list.findLast((bid) => bid.status === 'accepted')?.verdict
      : undefined;
    return standingOf(newest ?? this.auction.value ?? { price: 0 }, this.me.value?.id, this.ownBids.value, isClaimedBy);
  });
  /** The item's images and videos, for viewers. */
  readonly media = signal<Good[] | undefined>(undefined);
  /** For a copy without media of its own, its original's. */
  readonly originalMedia = signal<Good[] | undefined>(undefined);
  /** The edge pushes them to viewers, and not to the studio. */
  readonly terms = signal<SaleTerms | undefined>(undefined);
  readonly countdown = new Countdown();
  #host: LotHost | undefined;
  #ownSeq = signal(0);
  #isRunning = computed(() => this.auction.value?.phase === 'live' || this.auction.value?.phase === 'paused');
  /** From the loss of the socket until the next one has joined. */
  #hasGap = signal(false);
  #unwatchMedia: (() => void) | undefined;
  #timer: number;
  #bidder: string | undefined;
  #tracker = signal<OwnBidsTracker | undefined>(undefined);
  #unwatchUser: () => void;
  #shownCount = 0;
  /** Max bids up to this event may have been ended by a removal. */
  #maxEndedSeq = 0;
  #askedWhy = false;
  #told: { now: number; at: number } | undefined;

  constructor(id: string, hat: Hat = 'bidder', host?: LotHost) {
    super(id, hat);
    this.#host = host;
    // A bid's id counts once per bidder: what one identity has open must never go out as another's.
    this.#unwatchUser = this.me.subscribe((user) => {
      if (user?.id === this.#bidder) return;
      this.#bidder = user?.id;
      this.bids.value = bids.restore(this.#stored(), performance.now());
      this.#tracker.peek()?.end();
      this.#tracker.value = user && hat === 'bidder' ? new OwnBidsTracker(id, user.id) : undefined;
    });
    this.#timer = window.setInterval(() => this.#tick(), TICK_MS);
  }

  /** Leaves once every bid has its verdict, and shows the user a verdict that they had no time to read. */
  override end(lot: Pick<Auction, 'title' | 'currency'> | undefined = this.auction.peek()): void {
    const finish = (isUnread: boolean): void => {
      const bid = this.latest.peek();
      if (isUnread && bid && lot)
        toast(`${lot.title}: ${answeredText(bid, this.#bidder) ?? verdictText(bid, lot.currency)}`);
      this.#leave();
    };
    if (!this.pending.peek()) return finish(performance.now() - (this.latest.peek()?.refusedAt ?? -Infinity) < READING_MS);
    const stop = this.pending.subscribe((bid) => {
      if (bid) return;
      stop();
      finish(true);
    });
  }

  /** Tells a user who led when the connection was lost that they did not win. `result` is the show's record of the lot. */
  reportMissedLoss(result: Lot | undefined): void {
    const auction = this.auction.peek();
    if (!auction || this.isOver.peek() || this.standing.peek().is !== 'leading') return;
    if (result?.outcome && result.winner !== auction.leader)
      toast(`${auction.title}: ${t('room.notWon', { amount: money(auction.price, auction.currency) })}`);
  }

  #leave(): void {
    window.clearInterval(this.#timer);
    this.#unwatchUser();
    this.#tracker.peek()?.end();
    this.#unwatchMedia?.();
    super.end();
  }

  protected override isUrgent(): boolean {
    if (this.pending.peek()) return true;
    return (
      this.auction.peek()?.phase === 'live' && (this.hat === 'seller' || (this.left() ?? Infinity) < LAST_SECONDS_MS)
    );
  }

  protected override hasStake(): boolean {
    const isParty = this.hat === 'seller' || this.pending.peek() !== undefined || this.standing.peek().is !== 'none';
    return isParty && this.#isRunning.peek();
  }

  protected override hasPriority(): boolean {
    return this.latest.peek() !== undefined;
  }

  protected override holdsReload(): boolean {
    const { phase, stream } = this.auction.peek() ?? {};
    const isOnAir = this.hat === 'seller' && stream != null && phase !== 'closed';
    return phase === 'live' || phase === 'paused' || isOnAir || this.pending.peek() !== undefined;
  }

  #refreshOwnBids(): void {
    if ((this.auction.peek()?.bids ?? 0) > 0) this.#tracker.peek()?.refresh();
  }

  /** Looks for the user's bids among new events. One that this tab did not place may have changed their max bid. */
  #trackOwnBids(before: feed.Feed, { auction, events }: feed.Feed, isSnapshot: boolean): void {
    const me = this.#bidder;
    if (me === undefined) return;
    // A snapshot may have skipped a removal.
    const hasGap = isSnapshot && before.offset > 0 && auction?.seq !== before.offset;
    const removal = events.findLast(({ ty, seq }) => ty === 'remove' && seq > before.offset);
    if (hasGap || removal) {
      this.#maxEndedSeq = removal?.seq ?? Math.min(before.offset, auction?.seq ?? 0);
      this.#tracker.peek()?.forgetMax();
    }
    const own = events.filter(
      ({ ty, actor, seq }) => (ty === 'bid' || ty === 'raise') && actor === me && seq > before.offset,
    );
    // State mode may skip the bid with which the user took the lead.
    const newestSeq =
      own.at(-1)?.seq ?? (auction?.leader === me && before.auction?.leader !== me ? auction.seq : undefined);
    if (newestSeq === undefined) return;
    this.#tracker.peek()?.learn({ hasBid: true, max: 0 });
    const isOpening = before.auction?.phase === 'scheduled' && auction?.phase === 'live';
    // A `standing` frame follows the opening and each snapshot.
    if (isOpening || isSnapshot) return;
    if (!this.pending.peek() && newestSeq > this.#ownSeq.peek()) this.#refreshOwnBids();
  }

  #watchMedia(): () => void {
    return watch(this.hat, { what: 'media', a: this.id }, (change) => {
      if (change.t === 'media')
        [this.media.value, this.originalMedia.value] = [change.items, change.original_items ?? undefined];
    });
  }

  /** Milliseconds left now, as drawn. */
  left(): number | undefined {
    const { connection } = this;
    return this.countdown.left(connection.edgeTime(), connection.clock.uplinkMs(performance.now()), connection.reserveMs);
  }

  /** `max`: as much of it as it takes to lead, now and later. */
  bid(amount: number, max = false): void {
    // The amount was derived from a price that the page no longer knows.
    if (this.#bidder === undefined || lacksAmounts.peek()) return;
    this.#keep(bids.place(this.bids.value, freshId(), amount, performance.now(), this.#past(), max));
    this.connection.hurry();
  }

  /** A moment on the auction's clock that is certainly past: what was told of it lately, while it ran. */
  #past(): number | undefined {
    return this.#told && performance.now() - this.#told.at < TOLD_MS ? this.#told.now : undefined;
  }

  protected override opened(): void {
    if (!this.#host) this.join();
    this.#keep(bids.reconnected(this.bids.value, performance.now()));
  }

  protected override join(): void {
    const step = feed.join(this.feed.value);
    this.feed.value = step.feed;
    this.#effects(step.effects);
  }

  protected override joinRefused(problem: Problem): void {
    super.joinRefused(problem);
    if (problem.code !== 'not_found' && this.feed.value.epoch === undefined) void this.#peek();
  }

  /** Where a join can resume this auction's feed. */
  resumePoint(): { epoch: number; offset: number } | undefined {
    const { epoch, offset } = this.feed.peek();
    return epoch === undefined ? undefined : { epoch, offset };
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

  protected override closed(): void {
    this.#hasGap.value = true;
    this.countdown.disconnected();
    this.clockKnown.value = false;
  }

  #tick(): void {
    const next = bids.due(this.bids.value, performance.now());
    if (next.send.length > 0) this.#keep(next);
  }

  #keep(next: { bids: bids.Bids; send: bids.Send[] }): void {
    if (next.bids !== this.bids.value) {
      tabStore.set(bidsKey(this.id, this.#bidder), bids.save(next.bids));
      this.bids.value = next.bids;
    }
    for (const bid of next.send) this.connection.send({ t: 'bid', a: this.id, ...bid });
  }

  #stored(): string | null {
    return this.#bidder === undefined ? null : tabStore.get(bidsKey(this.id, this.#bidder));
  }

  #effects(effects: feed.Effect[]): void {
    for (const effect of effects) {
      if (effect.do === 'join') {
        const { do: _, ...from } = effect;
        // The seller's console keeps every event, and is not counted as a viewer.
        if (this.#host) this.#host.rejoin();
        else
          this.connection.send({
            t: 'join',
            a: this.id,
            ...from,
            ...(this.hat === 'bidder' ? { mode: 'state', viewer_state: true } : { background: true }),
          });
      } else {
        this.#shownCount += 1;
        const leftBefore = this.left();
        if (effect.event.ty === 'held') this.countdown.held();
        if (effect.event.ty === 'close') this.#hammer(effect.event.ct);
        this.shown.value = { event: effect.event, key: this.#shownCount, leftBefore };
      }
    }
  }

  /** The hammer fell at `ct` on the auction's clock: the meter is told when that was on the edge's. */
  #hammer(ct: number): void {
    const now = this.connection.edgeTime();
    const reading = now === undefined ? undefined : this.countdown.reading(now);
    if (now !== undefined && reading !== undefined && !this.countdown.isHeld)
      (this.#host ?? this).meter.peek()?.hammer(now - (reading - ct));
  }

  #receiveViewerState(message: ServerMessage): void {
    const { auction } = this.feed.peek();
    if (message.t === 'terms') {
      this.terms.value = message.terms;
    } else if (message.t === 'standing' && message.user === this.#bidder) {
      this.#tracker.peek()?.learn({ hasBid: message.standing.status !== 'none', max: message.standing.max_bid ?? 0 });
    } else if (message.t === 'ended' && message.cancel_reason && auction) {
      this.feed.value = { ...this.feed.peek(), auction: { ...auction, cancel_reason: message.cancel_reason } };
    }
  }

  protected override receive(message: ServerMessage): void {
    const before = this.feed.value;
    const step = feed.reduce(before, message);
    // A rejoin reads the feed's new position.
    this.feed.value = step.feed;
    this.#effects(step.effects);
    if (step.feed.chat !== before.chat)
      this.#host?.announce(step.feed.chat.filter((line) => !before.chat.includes(line)));
    if (step.feed !== before) {
      if (message.t === 'snap' || message.t === 'resumed') this.#hasGap.value = step.feed.joining;
      const auction = step.feed.auction;
      if (auction) {
        this.missing.value = false;
        this.#trackOwnBids(before, step.feed, message.t === 'snap');
        if (this.hat === 'bidder' && auction.phase !== 'draft') this.#unwatchMedia ??= this.#watchMedia();
        this.countdown.rule(auction.phase, auction.ends_at ?? undefined, auction.left_ms ?? undefined);
      }
    }
    const ended = this.feed.value.auction;
    if (ended?.outcome === 'cancelled' && ended.cancel_reason == null && !this.#askedWhy && this.hat === 'seller')
      void this.#why();
    if ('a' in message && message.a === this.id) this.#receiveViewerState(message);
    if (message.t === 'snap' && message.a === this.id) {
      this.countdown.held();
      // After a restore, the feed may never reach it.
      this.#ownSeq.value = 0;
      if (this.hat === 'seller' && message.offset > 0 && (message.recent ?? []).length === 0)
        void this.#history(message.epoch, message.offset);
    }
    if (message.t === 'clock' && message.a === this.id) {
      this.countdown.clock({
        now: message.now,
        s: message.s,
        held: message.held,
        errMs: message.err_ms,
        delayMs: message.delay_ms ?? 0,
      });
      this.held.value = message.held;
      // Of a clock that stands nobody knows how old its number is.
      if (!message.held) this.#told = { now: message.now, at: performance.now() };
      this.clockKnown.value = true;
    } else if (message.t === 'verdict' && message.a === this.id) {
      const { verdict, problem } = message;
      if (verdict?.ok) this.#ownSeq.value = Math.max(this.#ownSeq.peek(), verdict.seq);
      const next = bids.answer(
        this.bids.value,
        message.id,
        { ...(verdict && { verdict }), ...(problem && { problem }) },
        performance.now(),
      );
      this.#keep({ bids: next, send: [] });
      this.#tracker
        .peek()
        ?.learn({ hasBid: next.list.some((bid) => bid.status === 'accepted'), max: bids.maximum(next, this.#maxEndedSeq) ?? 0 });
    } else if (message.t === 'problem' && message.id && this.bids.value.list.some(({ id }) => id === message.id)) {
      this.#keep({
        bids: bids.answer(this.bids.value, message.id, { problem: message.problem }, performance.now()),
        send: [],
      });
    } else if (message.t === 'pong') {
      const best = this.connection.clock.best(performance.now());
      const edge = this.countdown.errMs;
      this.clockErr.value = best && edge !== undefined ? best.errMs + edge : undefined;
    }
    if (message.t === 'clock' || message.t === 'pong')
      this.allowanceMs.value = Math.round(
        allowanceFor(this.connection.clock.uplinkMs(performance.now()), this.countdown.delayMs, this.connection.reserveMs),
      );
  }
}
