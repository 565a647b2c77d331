/** A member's auctions: recent bids, the watchlist, and the history of ended auctions that they bid in. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { hasLost, type Told } from '../core/order';
import { href } from '../core/routes';
import type { Auction } from '../core/types';
import { money, t, tn } from '../i18n';
import { listHistory, listMine, problemOf } from '../net/api';
import { getOrderPage } from '../net/orders';
import { usePolling } from '../state/polling';
import { useStandings } from '../state/standings';
import { Cover } from './cover';
import { Bookmark, Forward, Gavel } from './icons';
import { EmptyState, SkeletonRows } from './kit/states';
import { PreBidList } from './orders/prebids';

const POLL_MS = 10_000;

export function MyAuctions({ which, me }: { which: 'bids' | 'watching' | 'history'; me: string }): VNode {
  const list = usePolling<{ auction: Auction }[]>(POLL_MS, (signal) => (which === 'history' ? listHistory(signal) : listMine(which, signal)), []);
  const { auctions: items, isStale } = useStandings(list);
  const empty = items?.length === 0 ? (
    <EmptyState icon={which === 'watching' ? <Bookmark /> : <Gavel />} title={t(`purchases.empty.${which}`)}><a class="button" href="/">{t('purchases.browse')}</a></EmptyState>
  ) : null;
  return (
    <div data-testid="mine" data-which={which}>
      {list.hasFailed ? <p class="banner warn" role="status">{t('ui.loadFailed')}</p> : !items && <SkeletonRows />}
      {which === 'bids' ? <PreBidList empty={empty} /> : empty}
      <ul class="rows">
        {items?.map((auction) => (
          <li key={auction.id} class="item-row" data-auction={auction.id}>
            <span class="thumb"><Cover id={auction.id} /></span>
            <div class="item-text">
              <p class="item-meta"><Standing auction={auction} me={me} hasBid={which !== 'watching'} isStale={isStale} /></p>
              <a class="item-link truncate" href={href({ page: 'room', id: auction.id })}>{auction.title}</a>
              <p class="item-meta"><strong class="money">{money(auction.bids > 0 ? auction.price : auction.start_price, auction.currency)}</strong>{tn('card.bids', auction.bids)}</p>
            </div>
            <Forward />
          </li>
        ))}
      </ul>
    </div>
  );
}

function Standing({ auction, me, hasBid, isStale }: { auction: Auction; me: string; hasBid: boolean; isStale: boolean }): VNode {
  const leads = auction.leader === me;
  if (leads && auction.outcome === 'sold') return <Won id={auction.id} me={me} />;
  if (auction.phase === 'closed') return <span class="badge">{t(hasBid && auction.outcome === 'sold' ? 'standing.lost' : `outcome.${auction.outcome ?? 'unsold'}`)}</span>;
  if (isStale && (leads || hasBid)) return <span class="badge warn" data-standing="unknown">{t('room.leader.unknown')}</span>;
  if (leads) return <span class="badge good">{t('standing.leading')}</span>;
  return hasBid ? <span class="badge bad">{t('standing.outbid')}</span> : <span class="badge">{t(`phase.${auction.phase}`)}</span>;
}

/** The winner's order may have been canceled since. Until it has loaded, only the sale is certain. */
function Won({ id, me }: { id: string; me: string }): VNode {
  const [order, setOrder] = useState<Told>(undefined);
  useEffect(() => {
    getOrderPage(id, 'bidder').then(setOrder, (caught: unknown) => problemOf(caught).code === 'not_sold' && setOrder(null));
  }, [id]);
  if (order === undefined) return <span class="badge">{t('outcome.sold')}</span>;
  return hasLost(order, me) ? <span class="badge">{t('standing.canceled')}</span> : <span class="badge good">{t('standing.won')}</span>;
}
