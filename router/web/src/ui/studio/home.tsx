/** The studio's home page: the seller's shows and listings. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { parcelRows } from '../../core/bill';
import { searchLots } from '../../core/lotsearch';
import { type OrderDetails, progressOf } from '../../core/order';
import { href } from '../../core/routes';
import { lotNumber, type Show } from '../../core/show';
import { groupOf, type ListingGroup, listingStatus, type ListingStatus } from '../../core/studio';
import type { Auction } from '../../core/types';
import { locale, money, t, tn, when, withStrings } from '../../i18n';
import { listAuctions, listEnded } from '../../net/listings';
import { listOwnShows, listRecentSales } from '../../net/studio';
import { site } from '../../state/branding';
import { adoptCurrency } from '../../state/currency';
import { usePolling } from '../../state/polling';
import { go } from '../../state/navigation';
import { salesText, useShowSales } from '../../state/recap';
import { Cover } from '../cover';
import { Camera, Plus, Tag } from '../icons';
import { FilterChips } from '../kit/chips';
import { lazy } from '../kit/lazy';
import { LotSearch, NoMatch, SEARCHABLE_LOTS } from '../kit/lotsearch';
import { EmptyState, SkeletonRows, WarningBanner } from '../kit/states';
import { SetupChecklist } from '../payments/checklist';
import { ReserveOf } from './reserve';

const ShowEditor = lazy(async () => (await withStrings(import('./showeditor'), 'prepare')).ShowEditor);

const POLL_MS = 5_000;
/** Each card with a sale reads its show's orders. */
const SALES_POLL_MS = 30_000;
const ENDED_SHOWN = 50;
const SHOWS_COLLAPSED = 6;
const SHOW_ORDER = ['live', 'upcoming', 'ended'] as const;
const FILTERS = ['all', 'drafts', 'active', 'sold', 'unsold'] as const;
const TONES: Partial<Record<ListingStatus, string>> = {
  live: 'live',
  paused: 'warn',
  scheduled: 'accent',
  queued: 'accent',
  sold: 'good',
  payment_reported: 'warn',
  paid: 'warn',
  shipped: 'good',
  delivered: 'good',
};

interface Listing {
  auction: Auction;
  status: ListingStatus;
  show: Show | undefined;
  title: string;
  label: string | null;
}

/** Drafts have no time to sort by, so they go by show, lot number and title. The other listings keep their places. */
function withSortedDrafts(listings: Listing[]): Listing[] {
  const { compare } = new Intl.Collator(locale.value, { numeric: true });
  const isDraft = ({ auction }: Listing) => auction.phase === 'draft';
  const drafts = listings
    .filter(isDraft)
    .toSorted(
      (a, b) =>
        compare(a.show?.id ?? '', b.show?.id ?? '') ||
        compare(a.label ?? '', b.label ?? '') ||
        compare(a.title, b.title),
    );
  return listings.map((listing) => (isDraft(listing) && drafts.shift()) || listing);
}

const latestOffer = (sales: OrderDetails[], lot: string): OrderDetails | undefined =>
  sales
    .filter(({ auction }) => auction === lot)
    .reduce<OrderDetails | undefined>(
      (latest, sale) => (latest && latest.offer > sale.offer ? latest : sale),
      undefined,
    );

const showHref = ({ id, phase }: Show): string => href({ page: phase === 'upcoming' ? 'prepare' : 'studioShow', id });

export function StudioHome({ seller }: { seller: string }): VNode {
  const [isCreating, setIsCreating] = useState(false);
  // Each list has its own source, so one that is unavailable does not hide the others.
  const { data: shows, hasFailed: showsFailed } = usePolling(POLL_MS, listOwnShows, [seller]);
  useEffect(() => adoptCurrency(shows ?? []), [shows]);
  const { data: recent, hasFailed: listingsFailed } = usePolling(
    POLL_MS,
    async (signal) =>
      (await listAuctions({ states: 'draft,scheduled,live,closed', seller, hat: 'seller', signal })).items,
    [seller],
  );
  const { data: archived = [] } = usePolling(POLL_MS, (signal) => listEnded(ENDED_SHOWN, signal, seller), [seller]);
  const { data: sales = [] } = usePolling(POLL_MS, listRecentSales, [seller]);
  const listings =
    recent &&
    [...recent.filter((one) => !archived.some(({ id }) => id === one.id)), ...archived].map((auction) => {
      const show = shows?.find(({ lots }) => lots.some((lot) => lot.auction === auction.id));
      const sale = latestOffer(sales, auction.id);
      return {
        auction,
        show,
        title: auction.title,
        label: (show && lotNumber(show, auction.id)) ?? null,
        status: listingStatus(auction, show !== undefined, sale && progressOf(sale)),
      };
    });
  const toHandle = parcelRows(
    sales.filter(({ state }) => ['payment_reported', 'paid', 'refund_due'].includes(state)),
  ).length;
  return (
    <div class="studio-home">
      <div class="page-head">
        <h1 tabIndex={-1}>{t('studio.title')}</h1>
        <div class="lever-row">
          {site.value.identity?.sellers && (
            <a class="button soft" href="/sales?tab=identity" data-testid="identity-link">
              {t('studio.identity')}
            </a>
          )}
          <a class="button soft" href="/studio?moderation" data-testid="open-moderation">
            {t('studio.moderation')}
          </a>
          <a class="button soft" href="/studio?new=listing" data-testid="new-listing">
            <Tag />
            {t('studio.new')}
          </a>
          <button type="button" class="button" data-testid="new-show" onClick={() => setIsCreating(true)}>
            <Plus />
            {t('studio.show.new')}
          </button>
        </div>
      </div>
      {(showsFailed || listingsFailed) && <WarningBanner text={t('studio.loadFailed')} />}
      {toHandle > 0 && (
        <p class="banner studio-todo">
          {tn('studio.toHandle', toHandle)}
          <a class="link" href="/sales">
            {t('studio.orders')}
          </a>
        </p>
      )}
      {recent && (
        <SetupChecklist currencies={recent.filter(({ phase }) => phase !== 'closed').map(({ currency }) => currency)} />
      )}
      <section class="stack" aria-labelledby="shows-title">
        <h2 id="shows-title">{t('studio.shows')}</h2>
        {shows ? <Shows shows={shows} /> : !showsFailed && <SkeletonRows count={1} />}
      </section>
      <section class="stack" aria-labelledby="listings-title">
        <h2 id="listings-title">{t('studio.listings')}</h2>
        {listings ? <Listings listings={listings} /> : !listingsFailed && <SkeletonRows />}
      </section>
      {isCreating && (
        <ShowEditor onSaved={({ id }) => go({ page: 'prepare', id })} onClose={() => setIsCreating(false)} />
      )}
    </div>
  );
}

function Shows({ shows }: { shows: Show[] }): VNode {
  const [isExpanded, setIsExpanded] = useState(false);
  if (shows.length === 0)
    return (
      <div class="panel">
        <EmptyState icon={<Camera />} title={t('studio.show.none')} text={t('studio.show.noneText')} />
      </div>
    );
  const shown = SHOW_ORDER.flatMap((phase) => shows.filter((show) => show.phase === phase)).slice(
    0,
    isExpanded ? undefined : SHOWS_COLLAPSED,
  );
  return (
    <>
      <ul class="studio-shows">
        {shown.map((show) => (
          <ShowCard key={show.id} show={show} />
        ))}
      </ul>
      {shown.length < shows.length && (
        <button type="button" class="button soft" onClick={() => setIsExpanded(true)}>
          {t('studio.show.all')}
        </button>
      )}
    </>
  );
}

function ShowCard({ show }: { show: Show }): VNode {
  const { id, phase, lots } = show;
  const atMs = phase === 'upcoming' ? show.start_at_ms : (show.ended_at_ms ?? show.live_at_ms);
  const { sold = [] } = useShowSales(show, SALES_POLL_MS);
  const sales = sold.length > 0 ? [t('studio.soldCount', { n: sold.length }), salesText(sold)] : [];
  return (
    <li class="studio-row" data-show={id} data-phase={phase}>
      <span class="thumb">
        <Cover id={id} known={show.cover ?? lots.find(({ cover }) => cover)?.cover ?? (lots[0] ? undefined : null)} />
      </span>
      <div class="studio-row-text">
        <p>
          <span class={`badge ${{ live: 'live', upcoming: 'accent', ended: '' }[phase]}`}>
            {t(`studio.show.${phase}`)}
          </span>{' '}
          {atMs != null && <span class="hint">{when(atMs)}</span>}
        </p>
        <a class="clamp" href={showHref(show)}>
          {show.title}
        </a>
        <p class="hint money">{[tn('studio.lotCount', lots.length), ...sales].join(' · ')}</p>
      </div>
    </li>
  );
}

function Listings({ listings }: { listings: Listing[] }): VNode {
  const [filter, setFilter] = useState<ListingGroup | 'all'>('all');
  const [query, setQuery] = useState('');
  if (listings.length === 0)
    return (
      <div class="panel">
        <EmptyState icon={<Tag />} title={t('studio.listings.none')} text={t('studio.listings.noneText')} />
      </div>
    );
  const found = searchLots(withSortedDrafts(listings), query);
  const matching = (name: ListingGroup | 'all') =>
    found.filter(({ status }) => name === 'all' || groupOf(status) === name);
  return (
    <>
      {(listings.length >= SEARCHABLE_LOTS || query !== '') && <LotSearch query={query} onInput={setQuery} />}
      <FilterChips
        filters={FILTERS}
        current={filter}
        label={t('show.lots')}
        name={(one) => t(`studio.filter.${one}`)}
        count={(one) => matching(one).length}
        onChange={setFilter}
      />
      {found.length === 0 && <NoMatch />}
      <ul class="studio-listings" data-testid="listings">
        {matching(filter).map((listing) => (
          <ListingRow key={listing.auction.id} {...listing} />
        ))}
      </ul>
    </>
  );
}

function ListingRow({ auction, status, show, label }: Listing): VNode {
  const { id, phase, bids } = auction;
  const target =
    groupOf(status) === 'sold'
      ? href({ page: 'order', id })
      : show && phase !== 'closed'
        ? showHref(show)
        : href({ page: 'studio', id });
  // Each costs a request. A show lists the reserves of its lots in one.
  const showsReserve = auction.reserve_met != null && !show && (phase !== 'closed' || auction.outcome === 'unsold');
  const facts = [
    money(bids > 0 ? auction.price : auction.start_price, auction.currency),
    bids > 0 && tn('studio.bidCount', bids),
    label !== null && t('show.lot', { n: label }),
    show?.title,
  ];
  return (
    <li class="studio-row" data-auction={id} data-status={status}>
      <span class="thumb">
        <Cover id={id} draft={phase === 'draft'} />
      </span>
      <div class="studio-row-text">
        <a class="truncate" href={target}>
          {auction.title}
        </a>
        <p class="hint money truncate">{facts.filter(Boolean).join(' · ')}</p>
        {showsReserve && <ReserveOf id={id} currency={auction.currency} revision={`${auction.version} ${phase}`} />}
      </div>
      <span class={`badge ${TONES[status] ?? ''}`}>{t(`studio.status.${status}`)}</span>
    </li>
  );
}
