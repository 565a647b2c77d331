/** Whether this page's user counts as a bidder, for whom WebRTC capacity is reserved. */

/** A bidder who sits out a short lot keeps their low-latency video. */
const IDLE_MS = 120_000;

let biddingUntil = 0;

export const isBidding = (): boolean => performance.now() < biddingUntil;

/** The user is bidding until the returned function is called, and for a while after. */
export function startBidding(): () => void {
  biddingUntil = Infinity;
  return () => {
    biddingUntil = performance.now() + IDLE_MS;
  };
}
