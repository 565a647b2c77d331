/**
 * A show: one join that carries the chat, the list of lots and each lot's feed in turn. The edge joins the socket to a
 * lot when it starts, so a lot's `Room` only listens.
 */
import { computed, signal } from '@preact/signals';
import * as feed from '../core/feed';
import { applyDelta, type NextShow, type Show, withResult } from '../core/show';
import type { ServerMessage } from '../core/types';
import type { Hat } from '../net/session';
import { Channel } from './channel';
import { hearNames } from './names';
import { hasStoredBid, Room } from './room';

export class ShowRoom extends Channel {
  /** The running lot, or the last one that ran while we were here. */
  readonly lot = signal<Room | undefined>(undefined);
  /** Where the audience can go once the show has ended. */
  readonly next = signal<NextShow | null | undefined>(undefined);
  #reported = signal<Show | undefined>(undefined);
  readonly show = computed(
    () => this.#reported.value && withResult(this.#reported.value, this.lot.value?.auction.value),
  );
  readonly seller = computed(() => this.#reported.value?.seller);
  readonly isOver = computed(() => this.#reported.value?.phase === 'ended');
  #isRejoining = false;
  /** The show as the socket has sent it. Deltas build on this, because an HTTP response can be ahead of them. */
  #streamed: Show | undefined;
  /** The user whose bids from before a reload were sent again. */
  #resumedBidder: string | undefined;

  constructor(id: string, hat: Hat = 'bidder') {
    super(id, hat);
  }

  override end(): void {
    this.lot.peek()?.end();
    super.end();
  }

  /** Applies the show from an HTTP response. */
  changed(show: Show): void {
    if (show.version >= (this.#reported.peek()?.version ?? 0)) this.#report(show);
  }

  protected override join(): void {
    const lot = this.lot.peek();
    const resume = lot && !lot.isOver.peek() && lot.resumePoint();
    this.#isRejoining = true;
    // The seller's console keeps every event, and is not counted as a viewer.
    const options =
      this.hat === 'seller' ? { mode: 'events', background: true } : { mode: 'state', viewer_state: true };
    this.connection.send({
      t: 'join',
      show: this.id,
      deltas: true,
      ...options,
      ...(resume && { lot: lot.id, ...resume }),
    });
  }

  protected override hasPriority(): boolean {
    return this.lot.peek()?.latest.peek() !== undefined;
  }

  /** A lot's `Room` holds the reload while it runs. A seller may be on air through an encoder. */
  protected override holdsReload(): boolean {
    const { phase, stream } = this.#reported.peek() ?? {};
    return this.hat === 'seller' && phase !== 'ended' && (phase === 'live' || stream != null);
  }

  protected override receive(message: ServerMessage): void {
    if (message.t === 'show') {
      if (message.a !== this.id) return;
      // After a restore the version can go back, so the answer to a join always applies.
      if (this.#isRejoining) this.#report(message.show);
      this.#isRejoining = false;
      this.#receiveShow(message.show, message.next);
    } else if (message.t === 'show_delta') {
      if (message.a === this.id && this.#streamed) this.#receiveShow(applyDelta(this.#streamed, message), message.next);
    } else {
      this.feed.value = feed.reduce(this.feed.peek(), message).feed;
    }
  }

  #receiveShow(show: Show, next?: NextShow | null): void {
    this.next.value = next;
    this.#streamed = show;
    this.changed(show);
    if (show.current != null && show.current !== this.lot.peek()?.id) this.#follow(show.current, show);
    this.#resumeBids(show);
  }

  /** Gets the verdicts of bids on lots that closed while the page was reloading. */
  #resumeBids(show: Show): void {
    const me = this.me.peek()?.id;
    if (me === undefined || me === this.#resumedBidder) return;
    this.#resumedBidder = me;
    for (const lot of show.lots)
      if (lot.auction !== this.lot.peek()?.id && hasStoredBid(lot.auction, me)) this.#lotRoom(lot.auction).end(lot);
  }

  #report(show: Show): void {
    const names = [[show.seller, show.seller_name], ...show.lots.map((lot) => [lot.winner, lot.winner_name])];
    hearNames(Object.fromEntries(names.filter(([id, name]) => id && name != null)) as Record<string, string>);
    this.missing.value = false;
    this.#reported.value = show;
  }

  #follow(id: string, show: Show): void {
    const previous = this.lot.peek();
    previous?.reportMissedLoss(show.lots.find((lot) => lot.auction === previous.id));
    previous?.end();
    this.lot.value = this.#lotRoom(id);
    // The edge keeps one join for each auction. The page also joins the user's own auctions for their notices, and such a
    // frame can cross the show's. It then replaces the show's join of the lot, and no `terms` or `standing` frame follows.
    if (this.connection.hasAddressed(id)) this.join();
  }

  #lotRoom(id: string): Room {
    return new Room(id, this.hat, {
      meter: this.meter,
      rejoin: () => this.join(),
      announce: (lines) => (this.feed.value = feed.withLines(this.feed.peek(), lines)),
    });
  }
}
