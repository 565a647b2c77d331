/** The shopper's pre-bids that wait for their lots. */
import type { VNode } from 'preact';
import { href } from '../../core/routes';
import { pathWithLot } from '../../core/sheets';
import { shownNumber } from '../../core/show';
import { money, t } from '../../i18n';
import { listOwnPreBids, type OwnPreBid } from '../../net/prebids';
import { usePolling } from '../../state/polling';
import { Cover } from '../cover';
import { Forward } from '../icons';
import { WarningBanner } from '../kit/states';

const POLL_MS = 30_000;

/** `empty` takes the list's place once it is known to be empty. */
export function PreBidList({ empty = null }: { empty?: VNode | null }): VNode | null {
  const { data: items, hasFailed } = usePolling(POLL_MS, listOwnPreBids, []);
  if (!items) return hasFailed ? <WarningBanner text={t('ui.loadFailed')} /> : null;
  if (items.length === 0) return empty;
  return (
    <ul class="rows" data-testid="pre-bids">
      {items.map((item) => (
        <PreBidRow key={item.lot.auction} {...item} />
      ))}
    </ul>
  );
}

function PreBidRow({ show, show_title: showTitle, lot, amount }: OwnPreBid): VNode {
  return (
    <li class="item-row" data-auction={lot.auction}>
      <span class="thumb">
        <Cover id={lot.auction} known={lot.cover ?? null} />
      </span>
      <div class="item-text">
        <p class="item-meta">
          <span class="badge accent">{t('show.ownPreBid', { amount: money(amount, lot.currency) })}</span>
        </p>
        <a class="item-link truncate" href={pathWithLot(href({ page: 'show', id: show }), `lot=${lot.auction}`)}>
          {lot.title}
        </a>
        <p class="hint truncate">{`${t('show.lot', { n: shownNumber(lot) })} · ${showTitle}`}</p>
      </div>
      <Forward />
    </li>
  );
}
