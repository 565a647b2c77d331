/**
 * The seller's parcels: totals, search, packing slips and tracking. The query parameter `show` is a show's id or `all`,
 * and `slips` is a parcel's reference or `all`.
 */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { STATUS_GROUPS } from '../../core/order';
import {
  groupByBuyer,
  isReadyToShip,
  matchesFilter,
  matchesSearch,
  type ParcelDetails,
  type ParcelFilter,
  totalsByCurrency,
} from '../../core/parcels';
import type { Problem } from '../../core/types';
import { locale, t, tn } from '../../i18n';
import { isFinalRefusal, problemOf } from '../../net/api';
import { exportShippingList, type LoadedParcels, loadParcels, type ParcelScope } from '../../net/parcels';
import { listOwnShows } from '../../net/studio';
import { useSingleAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { navigate, query } from '../../state/navigation';
import { Box, Download, List, Truck } from '../icons';
import { FilterChips } from '../kit/chips';
import { Dialog } from '../kit/dialog';
import { saveFile } from '../kit/forms';
import { lazy } from '../kit/lazy';
import { partyName } from '../kit/names';
import { EmptyState, ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';
import { AddressView } from '../orders/address';
import { SalesFigures } from './figures';
import { BuyerSection } from './rows';
import { ParcelShipForm } from './shipform';

const PackingSlips = lazy(async () => (await import('./slips')).PackingSlips);
const ConfirmTransfers = lazy(async () => (await import('./transfers')).ConfirmTransfers);
const TrackingImport = lazy(async () => (await import('./import')).TrackingImport);

const POLL_MS = 15_000;
/** For the lists that take many requests or rarely change: all orders, and the seller's shows. */
const SLOW_POLL_MS = 60_000;
/** Parcels that are loaded at first, and again for each "Show more". A show has at most this many lots. */
const PARCELS_PER_STEP = 1_000;
const FILTERS = ['all', ...Object.keys(STATUS_GROUPS)] as ParcelFilter[];

function salesHref(params: { show: string; slips?: string }): string {
  const search = new URLSearchParams(Object.entries(params).filter(([, value]) => value)).toString();
  return search ? `/sales?${search}` : '/sales';
}

function scopeOf(show: string): ParcelScope {
  if (show === 'all') return { all: true };
  return show ? { show } : {};
}

async function load(show: string, wanted: number, signal: AbortSignal): Promise<LoadedParcels | Problem> {
  try {
    return await loadParcels(scopeOf(show), wanted, signal);
  } catch (caught) {
    if (isFinalRefusal(caught)) return problemOf(caught);
    throw caught;
  }
}

export function Parcels(): VNode {
  const params = new URLSearchParams(query.value);
  const [show, slips] = [params.get('show') ?? '', params.get('slips')];
  const wanted = useRef(PARCELS_PER_STEP);
  const pollMs = show === 'all' ? SLOW_POLL_MS : POLL_MS;
  const {
    data: loaded,
    hasFailed: failed,
    reload,
  } = usePolling(pollMs, (signal) => load(show, wanted.current, signal), [show]);
  const [search, setSearch] = useState('');
  const [filter, setFilter] = useState<ParcelFilter>('all');
  const list = loaded && 'parcels' in loaded ? loaded : undefined;
  const isFound = (parcel: ParcelDetails) =>
    matchesSearch(parcel, partyName(parcel.buyer.id, parcel.buyer.name), search);
  const found = list?.parcels.filter(isFound) ?? [];
  const toShip = groupByBuyer(found.filter(isReadyToShip)).flatMap(({ parcels }) => parcels);
  if (list && slips) {
    const chosen = toShip.filter(({ reference }) => slips === 'all' || slips === reference);
    return <PackingSlips key={slips} parcels={chosen} backHref={salesHref({ show })} onShipped={reload} />;
  }
  const loadMore = () => {
    wanted.current += PARCELS_PER_STEP;
    reload();
  };
  const buyers = new Set(found.filter(({ paid, unpaid }) => paid + unpaid > 0).map(({ buyer }) => buyer.id));
  return (
    <div class="stack" data-testid="parcels">
      <div class="parcel-search">
        <ScopeSelect show={show} />
        <input
          type="search"
          aria-label={t('parcels.search')}
          placeholder={t('parcels.searchHint')}
          value={search}
          onInput={(event) => setSearch(event.currentTarget.value)}
        />
      </div>
      {failed && <WarningBanner text={t('ui.loadFailed')} />}
      {!loaded && !failed && <SkeletonRows />}
      {loaded && 'code' in loaded && <ErrorLine problem={loaded} />}
      {list?.hasMore && (
        <p class="banner banner-action">
          <span>{tn('parcels.partial', list.parcels.length)}</span>
          <button type="button" class="button soft small" onClick={loadMore}>
            {t('ui.more')}
          </button>
        </p>
      )}
      {list?.parcels.length === 0 && <NoParcels show={show} />}
      {list && list.parcels.length > 0 && (
        <>
          <SalesFigures totals={totalsByCurrency(found)} buyers={buyers.size} parcelsToShip={toShip.length} />
          <Tools show={show} toShip={toShip.length} onShipped={reload} />
          <FilterChips
            filters={FILTERS}
            current={filter}
            label={t('order.filter')}
            name={(one) => t(`order.filter.${one}`)}
            count={(one) => found.filter((parcel) => matchesFilter(parcel, one)).length}
            onChange={setFilter}
          />
          <ParcelList parcels={found.filter((parcel) => matchesFilter(parcel, filter))} show={show} reload={reload} />
        </>
      )}
    </div>
  );
}

const day = (unixMs: number): string =>
  new Date(unixMs).toLocaleDateString(locale.value, { month: 'short', day: 'numeric' });

function ScopeSelect({ show }: { show: string }): VNode {
  const { data: shows = [] } = usePolling(SLOW_POLL_MS, listOwnShows, []);
  const started = shows.filter(({ live_at_ms: liveMs }) => liveMs != null);
  const isListed = ['', 'all', ...started.map(({ id }) => id)].includes(show);
  return (
    <select
      aria-label={t('parcels.scope')}
      value={show}
      onChange={(event) => navigate(salesHref({ show: event.currentTarget.value }), { replace: true })}
    >
      <option value="">{t('parcels.scope.current')}</option>
      <option value="all">{t('parcels.scope.all')}</option>
      {!isListed && <option value={show}>{t('parcels.scope.show')}</option>}
      {started.map(({ id, title, live_at_ms: liveMs }) => (
        <option key={id} value={id}>{`${day(liveMs ?? 0)} · ${title}`}</option>
      ))}
    </select>
  );
}

function NoParcels({ show }: { show: string }): VNode {
  return (
    <EmptyState icon={<Box />} title={t(show ? 'sales.empty' : 'parcels.empty')} text={t('sales.emptyText')}>
      {show !== 'all' && (
        <a class="button soft" href={salesHref({ show: 'all' })}>
          {t('parcels.scope.all')}
        </a>
      )}
    </EmptyState>
  );
}

function Tools({ show, toShip, onShipped }: { show: string; toShip: number; onShipped: () => void }): VNode {
  const [isImporting, setImporting] = useState(false);
  const { isBusy, problem, run } = useSingleAction();
  const download = () => run(async () => saveFile('shipping-list.xlsx', await exportShippingList(scopeOf(show))));
  return (
    <div class="lever-row parcel-tools">
      {toShip > 0 && (
        <>
          <a class="button" href={salesHref({ show, slips: 'all' })} data-testid="open-slips">
            <List />
            {t('slip.open')}
          </a>
          <button
            type="button"
            class="button soft"
            data-testid="shipping-list"
            aria-disabled={isBusy}
            onClick={download}
          >
            <Download />
            {t('parcels.shippingList')}
          </button>
        </>
      )}
      <button type="button" class="button soft" data-testid="open-tracking-import" onClick={() => setImporting(true)}>
        <Truck />
        {t('tracking.title')}
      </button>
      <ErrorLine problem={problem} />
      {isImporting && <TrackingImport onShipped={onShipped} onClose={() => setImporting(false)} />}
    </div>
  );
}

function ParcelList({ parcels, show, reload }: { parcels: ParcelDetails[]; show: string; reload: () => void }): VNode {
  const [shipping, setShipping] = useState<ParcelDetails | undefined>(undefined);
  const [confirming, setConfirming] = useState<ParcelDetails[] | undefined>(undefined);
  const reported = parcels.filter((parcel) => parcel.reported_payments);
  const close = () => {
    setConfirming(undefined);
    setShipping(undefined);
    reload();
  };
  return (
    <>
      {parcels.length === 0 && (
        <p class="empty" role="status">
          {t('parcels.noMatch')}
        </p>
      )}
      {reported.length > 1 && (
        <p class="banner warn banner-action">
          <span>{tn('reported.title', reported.flatMap((parcel) => parcel.reported_payments).length)}</span>
          <button
            type="button"
            class="button small"
            data-testid="all-transfers"
            onClick={() => setConfirming(reported)}
          >
            {t('reported.review')}
          </button>
        </p>
      )}
      {confirming && <ConfirmTransfers parcels={confirming} onClose={close} />}
      <ul class="buyer-list">
        {groupByBuyer(parcels).map((group) => (
          <BuyerSection
            key={group.buyer.id}
            group={group}
            onConfirm={(parcel) => setConfirming([parcel])}
            onShip={setShipping}
            slipHref={(slips) => salesHref({ show, slips })}
          />
        ))}
      </ul>
      {shipping && (
        <Dialog title={t('parcels.named', { reference: shipping.reference })} testId="ship-parcel" onClose={close}>
          {shipping.address && <AddressView address={shipping.address} />}
          <ParcelShipForm parcel={shipping} onShipped={close} />
        </Dialog>
      )}
    </>
  );
}
