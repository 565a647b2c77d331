/** A show's lots: the running one, those to come, and the results so far. */
import type { VNode } from 'preact';
import { href } from '../../core/routes';
import { listedLots, type Lot, type Show } from '../../core/show';
import { money, t } from '../../i18n';
import { Cover } from '../cover';
import { personName } from '../log';
import { WinLink, WinStatus } from '../payments/win';

export function LotList({ show, me }: { show: Show; me: string | undefined }): VNode {
  const isRunning = show.phase !== 'ended';
  const numbered = listedLots(show).map((lot, index) => ({ lot, number: index + 1 }));
  const open = numbered.filter(({ lot }) => lot.status !== 'closed');
  const closed = numbered.filter(({ lot }) => lot.status === 'closed');
  if (numbered.length === 0) return <p class="empty">{t('show.noLots')}</p>;
  const wins = closed.filter(({ lot }) => me !== undefined && lot.winner === me);
  const current = open.filter(({ lot }) => lot.status !== 'queued');
  // The user's wins come before the queue, which can be a hundred lots long.
  const ordered = [...new Set([...current, ...wins, ...open, ...closed])];
  return (
    <ol class="show-lots" data-testid="lots">
      {ordered.map(({ lot, number }) => (
        <li key={lot.auction} data-lot={lot.auction} data-status={lot.status}>
          <span class="thumb"><Cover id={lot.auction} known={lot.cover ?? null} /><span class="show-lot-number">{number}</span></span>
          <div>
            {lot.status === 'closed' && !isRunning ? <a class="clamp" href={href({ page: 'room', id: lot.auction })}>{lot.title}</a> : <strong class="clamp">{lot.title}</strong>}
            <LotState lot={lot} me={me} />
            {me !== undefined && lot.winner === me && <WinStatus lot={lot} />}
          </div>
          {me !== undefined && lot.winner === me && <WinLink lot={lot} newTab={isRunning} class="button small" />}
        </li>
      ))}
    </ol>
  );
}

function LotState({ lot, me }: { lot: Lot; me: string | undefined }): VNode {
  if (lot.status === 'queued') return <p>{t('show.startsAt', { amount: money(lot.start_price, lot.currency) })}</p>;
  if (lot.status !== 'closed') return <p><span class="badge live"><span class="live-dot" aria-hidden="true" />{t('show.now')}</span></p>;
  if (lot.outcome !== 'sold') return <p>{t(lot.outcome === 'cancelled' ? 'log.cancelled' : 'room.unsold')}</p>;
  const amount = money(lot.price ?? 0, lot.currency);
  return lot.winner === me ? <p class="won">{t('show.wonFor', { amount })}</p> : <p>{t('log.sold', { name: personName(lot.winner, me), amount })}</p>;
}

export function UpNext({ lot, isFirst, onOpen }: { lot: Lot; isFirst: boolean; onOpen: () => void }): VNode {
  return (
    <button type="button" class="dock-item up-next" data-testid="up-next" data-lot={lot.auction} onClick={onOpen}>
      <span class="thumb"><Cover id={lot.auction} known={lot.cover ?? null} /></span>
      <span class="dock-item-text">
        <span class="up-next-label">{t(isFirst ? 'show.upFirst' : 'show.upNext')}</span>
        <strong class="clamp">{lot.title}</strong>
        <span class="dock-facts">{t('show.startsAt', { amount: money(lot.start_price, lot.currency) })}</span>
      </span>
    </button>
  );
}
