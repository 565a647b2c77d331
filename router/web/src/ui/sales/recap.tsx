/** What the seller sees when a show has ended: its money, its buyers, its parcels and the result of each lot. */
import { Fragment, type VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { orderHref } from '../../core/order';
import type { RecapLot } from '../../core/recap';
import { href } from '../../core/routes';
import type { Lot, Show } from '../../core/show';
import { money, t, tn, when } from '../../i18n';
import { useTitle } from '../../state/chrome';
import { salesText, useShowSales } from '../../state/recap';
import { Cover } from '../cover';
import { Box, List } from '../icons';
import { BackLink } from '../kit/backlink';
import { partyName } from '../kit/names';
import { SkeletonRows, WarningBanner } from '../kit/states';
import { OrderBadge } from '../orders/parts';
import { RehearsalNote } from '../studio/rehearsal';
import { SalesFigures } from './figures';

export function ShowRecapPage({ show, viewers }: { show: Show; viewers: number }): VNode {
  useTitle(show.title);
  const heading = useRef<HTMLHeadingElement>(null);
  // The button that ended the show is gone.
  useEffect(() => heading.current?.focus(), []);
  const { lots, sold, recap, hasFailed } = useShowSales(show);
  const closed = lots.filter(({ status }) => status === 'closed');
  const sales = new Map(recap?.lots.map((sale) => [sale.auction, sale]));
  const summary = [
    sold && tn('recap.sold', sold.length),
    sold && salesText(sold),
    recap && tn('recap.parcels', recap.parcels),
    viewers > 0 && tn('recap.viewers', viewers),
  ];
  const parcelsHref = `/sales?show=${show.id}`;
  return (
    <div class="recap" data-testid="show-summary">
      <div>
        <BackLink href="/studio" label={t('studio.title')} />
        <h1 ref={heading} tabIndex={-1}>
          {show.title}
        </h1>
        <p class="muted">{t('recap.ended', { when: when(show.ended_at_ms ?? show.created_at_ms) })}</p>
      </div>
      <RehearsalNote show={show} />
      <p class="recap-summary money">
        {summary.filter(Boolean).map((part, index) => (
          <Fragment key={part}>
            {index > 0 && ' · '}
            <span>{part}</span>
          </Fragment>
        ))}
      </p>
      {recap && <SalesFigures totals={recap.totals} buyers={recap.buyers} parcelsToShip={recap.parcels_to_ship} />}
      <div class="lever-row">
        {!show.rehearsal && (sold?.length !== 0 || sales.size > 0) && (
          <a class="button" href={parcelsHref}>
            <Box />
            {t('recap.viewParcels')}
          </a>
        )}
        {Boolean(recap?.parcels_to_ship) && (
          <a class="button soft" href={`${parcelsHref}&slips=all`}>
            <List />
            {t('slip.open')}
          </a>
        )}
        <a class="button ghost" href={href({ page: 'show', id: show.id })}>
          {t('recap.viewShow')}
        </a>
      </div>
      {closed.length > 0 && <h2>{t('recap.results')}</h2>}
      {hasFailed && <WarningBanner text={t('ui.loadFailed')} />}
      {sold ? (
        <ol>
          {closed.map((lot) => (
            <LotResult key={lot.auction} lot={lot} sale={sales.get(lot.auction)} />
          ))}
        </ol>
      ) : (
        !hasFailed && <SkeletonRows />
      )}
      {!show.rehearsal && <p class="hint">{t('recap.notRun')}</p>}
    </div>
  );
}

function LotResult({ lot, sale }: { lot: Lot; sale: RecapLot | undefined }): VNode {
  const { auction, winner } = lot;
  const target = sale ? orderHref(sale, true) : href({ page: 'room', id: auction });
  return (
    <li class="item-row" data-lot={auction} data-status={sale?.status}>
      <span class="thumb">
        <Cover id={auction} known={lot.cover ?? null} />
      </span>
      <div class="item-text">
        <a class="item-link clamp" href={target}>
          {lot.title}
        </a>
        {winner && (
          <p class="item-meta">
            <strong class="money">{money(lot.price, lot.currency)}</strong>
            <span class="truncate">{partyName(winner, lot.winner_name)}</span>
          </p>
        )}
      </div>
      {sale ? (
        <OrderBadge order={{ offer: sale.offer, state: sale.disputed ? 'disputed' : sale.status }} />
      ) : (
        <span class="badge">{t(`outcome.${lot.outcome ?? 'unsold'}`)}</span>
      )}
    </li>
  );
}
