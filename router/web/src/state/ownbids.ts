/**
 * Tracks what the user has bid in one auction, wherever they bid: this tab reports its verdicts, other tabs broadcast
 * theirs, and the server knows about reloads and other devices.
 */
import { signal } from '@preact/signals';
import { refetcher } from '../core/refetch';
import { mergeOwnBids, NO_OWN_BIDS, type OwnBids } from '../core/standing';
import { getOwnStanding, isFinalRefusal } from '../net/api';

export class OwnBidsTracker {
  readonly own = signal(NO_OWN_BIDS);
  #tabs: BroadcastChannel;
  #fetcher = refetcher((stopped) => this.#fetch(stopped));

  constructor(
    readonly auction: string,
    bidder: string,
  ) {
    this.#tabs = new BroadcastChannel(`rushroom.bids/${auction}/${bidder}`);
    this.#tabs.addEventListener(
      'message',
      ({ data }: MessageEvent<OwnBids>) => (this.own.value = mergeOwnBids(this.own.peek(), data)),
    );
  }

  learn(more: OwnBids): void {
    const merged = mergeOwnBids(this.own.peek(), more);
    if (merged === this.own.peek()) return;
    this.own.value = merged;
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a BroadcastChannel takes no origin
    this.#tabs.postMessage(merged);
  }

  /** A removal of bids ends every earlier max bid. The server knows whether there is a later one. */
  forgetMax(): void {
    if (this.own.peek().max === 0) return;
    this.own.value = { hasBid: true, max: 0 };
    this.refresh();
  }

  refresh(): void {
    this.#fetcher.run();
  }

  end(): void {
    this.#fetcher.stop();
    this.#tabs.close();
  }

  async #fetch(stopped: AbortSignal): Promise<void> {
    try {
      const { status, max_bid: max } = await getOwnStanding(this.auction, stopped);
      if (!stopped.aborted) this.learn({ hasBid: status !== 'none', max: max ?? 0 });
    } catch (caught) {
      // Only a failure that can pass is worth a retry.
      if (!isFinalRefusal(caught)) throw caught;
    }
  }
}
