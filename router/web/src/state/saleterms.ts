/** A lot's shipping fees and commission. They are fixed when the lot starts, so they are read once before that and once after. */
import { useEffect, useState } from 'preact/hooks';
import type { SaleTerms } from '../core/order';
import type { Auction } from '../core/types';
import { ask, isFinalRefusal } from '../net/api';
import type { Hat } from '../net/session';

const RETRY_MS = 5_000;

/** `undefined` until they have loaded. `hat` matters for a draft, which only its seller can read. */
export function useSaleTerms(
  auction: Pick<Auction, 'id' | 'phase'> | undefined,
  hat: Hat = 'bidder',
): SaleTerms | undefined {
  const [loaded, setLoaded] = useState<{ key: string; terms: SaleTerms } | undefined>(undefined);
  const key = `${auction?.id} ${auction?.phase === 'draft' || auction?.phase === 'scheduled'}`;
  useEffect(() => {
    if (!auction) return undefined;
    const abort = new AbortController();
    let timer = 0;
    const load = async () => {
      try {
        const terms = await ask('get', '/api/v1/auctions/{id}/sale-terms', {
          at: { id: auction.id },
          hat,
          signal: abort.signal,
          once: true,
        });
        if (!abort.signal.aborted) setLoaded({ key, terms });
      } catch (caught) {
        // A whole audience asks at the same moment, so the retries are spread out.
        if (!abort.signal.aborted && !isFinalRefusal(caught))
          timer = window.setTimeout(load, RETRY_MS * (0.5 + Math.random()));
      }
    };
    void load();
    return () => {
      abort.abort();
      window.clearTimeout(timer);
    };
  }, [key]);
  return loaded?.key === key ? loaded.terms : undefined;
}
