/** The user's pre-bids in a show, with which its list of lots is marked. */
import { signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import type { Show } from '../core/show';
import { listOwnPreBids, type OwnPreBid } from '../net/prebids';

/** The show's feed does not report every edit that discards a pre-bid. Only a user who has one polls. */
const POLL_MS = 60_000;

/** Counts the pre-bids that this tab has placed or withdrawn. */
export const preBidChanges = signal(0);

/** The amounts by lot. */
export function useOwnPreBids(show: Show, me: string | undefined): Map<string, number> {
  const [items, setItems] = useState<OwnPreBid[]>([]);
  const mayHaveAny = me !== undefined && me !== show.seller && show.phase !== 'ended';
  const isEdited = items.some(({ lot }) => {
    const now = show.lots.find(({ auction }) => auction === lot.auction);
    return now?.title !== lot.title || now.start_price !== lot.start_price;
  });
  useEffect(() => setItems([]), [show.id, me]);
  useEffect(() => {
    if (!mayHaveAny) return undefined;
    const abort = new AbortController();
    let timer = 0;
    const load = async () => {
      const found = await listOwnPreBids(abort.signal, show.id).catch(() => undefined);
      if (abort.signal.aborted) return;
      if (found) setItems(found);
      if (found?.length !== 0) timer = window.setTimeout(load, POLL_MS);
    };
    void load();
    return () => {
      abort.abort();
      window.clearTimeout(timer);
    };
  }, [show.id, me, mayHaveAny, isEdited, preBidChanges.value]);
  return new Map(items.map(({ lot, amount }) => [lot.auction, amount]));
}
