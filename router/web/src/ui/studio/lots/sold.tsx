/** The lots that have run, newest first. */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { searchLots } from '../../../core/lotsearch';
import { type OrderDetails, progressOf } from '../../../core/order';
import { type Lot, type Show } from '../../../core/show';
import { isWaiting } from '../../../core/studio';
import { money, t } from '../../../i18n';
import type { OwnReserve } from '../../../net/listings';
import { changeLot, listRecentSales } from '../../../net/studio';
import { useAction } from '../../../state/action';
import { usePolling } from '../../../state/polling';
import { useReserves } from '../../../state/reserves';
import type { ShowRoom } from '../../../state/show';
import { confirmAction } from '../../kit/dialog';
import { GuardedButton } from '../../kit/guarded';
import { LotSearch, NoMatch } from '../../kit/lotsearch';
import { ErrorLine } from '../../kit/states';
import { personName } from '../../log';
import { termsLine } from '../desk';
import { isAwaitingBuyer, UnpaidLot } from '../unpaid';
import { LotSummary } from './summary';

const SALES_POLL_MS = 5_000;

const startedLots = (show: Show): Lot[] => show.lots.filter((lot) => !isWaiting(lot)).toReversed();

/** Relisting leaves a sale standing, so the same item could be sold twice. `sale` is missing if it is not a recent one. */
function confirmRelist(lot: Lot, sale: OrderDetails | undefined, relist: () => void): void {
  const progress = sale && progressOf(sale);
  if (!lot.winner || progress === 'canceled') return relist();
  const values = { title: lot.title, name: lot.winner_name ?? '', amount: money(lot.price, lot.currency) };
  const isPaid = progress === 'paid' || progress === 'shipped' || progress === 'delivered';
  const title = t(isPaid ? 'studio.relist.paid' : 'studio.relist.sold');
  confirmAction({ title, text: t('studio.relist.text', values), yes: t('studio.again') }, relist);
}

export function SoldLots({ room, show }: { room: ShowRoom; show: Show }): VNode {
  const action = useAction();
  const [query, setQuery] = useState('');
  const started = startedLots(show).map((lot) =>
    lot.winner && !lot.winner_name ? { ...lot, winner_name: personName(lot.winner, undefined) } : lot,
  );
  const hasSales = started.some(({ winner }) => winner);
  const { data: sales = [] } = usePolling(SALES_POLL_MS, hasSales ? listRecentSales : undefined, [hasSales]);
  const { data: reserves } = useReserves(show);
  if (started.length === 0) return <p class="empty">{t('studio.lot.noResults')}</p>;
  const shown = searchLots(started, query);
  return (
    <div class="queue" data-testid="queue">
      <div class="queue-tools">
        <LotSearch query={query} onInput={setQuery} />
      </div>
      <ErrorLine problem={action.problem} />
      {shown.length === 0 && <NoMatch />}
      <ol data-testid="started">
        {shown.map((lot, index) => {
          const relist = async () => room.changed(await changeLot(show.id, lot.auction, 'relist'));
          const offers = sales.filter((sale) => sale.auction === lot.auction).toSorted((a, b) => b.offer - a.offer);
          const unpaid = offers.find(isAwaitingBuyer);
          return (
            <StartedLot
              key={lot.auction}
              lot={lot}
              index={index}
              reserve={reserves?.[lot.auction]}
              onRelist={() => confirmRelist(lot, offers[0], () => action.run(relist))}
            >
              {unpaid && !lot.relisted_as && <UnpaidLot sale={unpaid} position={index} relist={relist} />}
            </StartedLot>
          );
        })}
      </ol>
    </div>
  );
}

/** The started lots that match a search of the queue, so that the seller learns where a lot has gone. */
export const searchStarted = (show: Show, query: string): Lot[] =>
  query.trim() === '' ? [] : searchLots(startedLots(show), query);

export function StartedLot({
  lot,
  index,
  reserve,
  onRelist,
  children,
}: {
  lot: Lot;
  index: number;
  reserve?: OwnReserve | undefined;
  onRelist?: () => void;
  children?: ComponentChildren;
}): VNode {
  const { outcome, winner } = lot;
  return (
    <li class="queue-row" data-lot={lot.auction} data-status={lot.status}>
      <div class="queue-lot">
        <LotSummary lot={lot} reserve={reserve}>
          {winner ? (
            <>
              <b class="queue-sold">{money(lot.price, lot.currency)}</b> ·{' '}
              {lot.winner_name ?? personName(winner, undefined)}
            </>
          ) : outcome ? (
            t(`outcome.${outcome}`)
          ) : (
            termsLine(lot)
          )}
        </LotSummary>
      </div>
      {!outcome && <span class="badge live">{t('phase.live')}</span>}
      {outcome && lot.relisted_as && <span class="badge">{t('studio.lot.relisted')}</span>}
      {outcome && !lot.relisted_as && onRelist && (
        <GuardedButton
          meaning={index}
          class="button small soft"
          aria-label={`${t('studio.again')}: ${lot.title}`}
          data-action="relist"
          onClick={onRelist}
        >
          {t('studio.again')}
        </GuardedButton>
      )}
      {children}
    </li>
  );
}
