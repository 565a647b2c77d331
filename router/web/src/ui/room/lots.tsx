/** A show's lots: the running one, those to come, and the results so far. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { searchLots } from '../../core/lotsearch';
import { href } from '../../core/routes';
import { listedLots, type Lot, type Show, shownNumber, wonBy } from '../../core/show';
import { money, t } from '../../i18n';
import { useOwnPreBids } from '../../state/prebids';
import { openSheet } from '../../state/sheets';
import { Cover } from '../cover';
import { Forward } from '../icons';
import { LotSearch, NoMatch, SEARCHABLE_LOTS } from '../kit/lotsearch';
import { personName } from '../log';
import { speaksForParcel, WinLink, WinStatus } from '../payments/win';

export function LotList({ show, me }: { show: Show; me: string | undefined }): VNode {
  const isRunning = show.phase !== 'ended';
  const [query, setQuery] = useState('');
  const preBids = useOwnPreBids(show, me);
  const listed = listedLots(show);
  const open = listed.filter((lot) => lot.status !== 'closed');
  if (listed.length === 0) return <p class="empty">{t('show.noLots')}</p>;
  const current = open.filter((lot) => lot.status !== 'queued');
  // The user's wins come before the queue, which can be a hundred lots long.
  const shown = searchLots([...new Set([...current, ...wonBy(listed, me), ...open, ...listed])], query);
  return (
    <div class="show-lot-list">
      {(listed.length >= SEARCHABLE_LOTS || query !== '') && <LotSearch query={query} onInput={setQuery} />}
      {shown.length === 0 && <NoMatch />}
      <ol class="show-lots" data-testid="lots">
        {shown.map((lot) => (
          <li key={lot.auction} data-lot={lot.auction} data-status={lot.status}>
            <span class="thumb">
              <Cover id={lot.auction} known={lot.cover ?? null} />
              <span class="lot-number">{shownNumber(lot)}</span>
            </span>
            <div>
              <LotTitle lot={lot} isRunning={isRunning} />
              <LotState lot={lot} me={me} />
              {lot.status === 'queued' && preBids.has(lot.auction) && (
                <span class="badge accent" data-testid="has-pre-bid">
                  {t('show.ownPreBid', { amount: money(preBids.get(lot.auction) ?? 0, lot.currency) })}
                </span>
              )}
              {me !== undefined && lot.winner === me && speaksForParcel(lot) && <WinStatus lot={lot} />}
            </div>
            {me !== undefined && lot.winner === me && speaksForParcel(lot) && (
              <WinLink lot={lot} isShowRunning={isRunning} class="button small" />
            )}
            {lot.status === 'queued' && isRunning && <Forward />}
          </li>
        ))}
      </ol>
    </div>
  );
}

function LotTitle({ lot, isRunning }: { lot: Lot; isRunning: boolean }): VNode {
  const { auction: id, status, title } = lot;
  if (status === 'closed' && !isRunning)
    return (
      <a class="clamp" href={href({ page: 'room', id })}>
        {title}
      </a>
    );
  if (status !== 'queued' || !isRunning) return <strong class="clamp">{title}</strong>;
  return (
    <button type="button" class="show-lot-open" data-testid="open-lot" onClick={() => openSheet('lot', id)}>
      <span class="clamp">{title}</span>
    </button>
  );
}

function LotState({ lot, me }: { lot: Lot; me: string | undefined }): VNode {
  if (lot.status === 'queued') return <p>{t('show.startsAt', { amount: money(lot.start_price, lot.currency) })}</p>;
  if (lot.status !== 'closed')
    return (
      <p>
        <span class="badge live">
          <span class="live-dot" aria-hidden="true" />
          {t('show.now')}
        </span>
      </p>
    );
  if (lot.outcome !== 'sold') return <p>{t(lot.outcome === 'cancelled' ? 'log.cancelled' : 'room.unsold')}</p>;
  const amount = money(lot.price ?? 0, lot.currency);
  return lot.winner === me ? (
    <p class="won">{t('show.wonFor', { amount })}</p>
  ) : (
    <p>{t('log.sold', { name: personName(lot.winner, me), amount })}</p>
  );
}

export function UpNext({ lot, isFirst }: { lot: Lot; isFirst: boolean }): VNode {
  const open = () => (lot.status === 'queued' ? openSheet('lot', lot.auction) : openSheet('panel', 'lots'));
  return (
    <button type="button" class="dock-item up-next" data-testid="up-next" data-lot={lot.auction} onClick={open}>
      <span class="thumb">
        <Cover id={lot.auction} known={lot.cover ?? null} />
        {lot.number != null && <span class="lot-number">{shownNumber(lot)}</span>}
      </span>
      <span class="dock-item-text">
        <span class="up-next-label">{t(isFirst ? 'show.upFirst' : 'show.upNext')}</span>
        <strong class="clamp">{lot.title}</strong>
        <span class="dock-facts">{t('show.startsAt', { amount: money(lot.start_price, lot.currency) })}</span>
      </span>
      {lot.status === 'queued' && <span class="badge accent">{t('room.preBid')}</span>}
    </button>
  );
}
