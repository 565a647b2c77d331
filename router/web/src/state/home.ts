/** The home page's lists. They outlive the page, so that Back shows them at once and can restore the scroll position. */
import { signal } from '@preact/signals';
import { type Seen, seenOf, type ShowCard } from '../core/home';
import { listNames } from '../net/api';
import { getHome } from '../net/catalog';
import { listAuctions, listEnded } from '../net/listings';
import { findNames, hearNames } from './names';
import { sellersWithoutPhoto } from './sellerphotos';

const ENDED_SHOWN = 12;

export interface Listing {
  shows: ShowCard[];
  /** Live, paused and scheduled auctions. */
  open: Seen[];
  ended: Seen[];
  /** Some shards did not respond. */
  isPartial: boolean;
  isArchiveDown: boolean;
}

export const home = signal<Listing | undefined>(undefined);

/** Builds one seller's listing from the auction list and the archive. */
export async function fetchListing(abort: AbortSignal, seller: string): Promise<Listing> {
  const [open, ended] = await Promise.all([
    listAuctions({ states: 'live,scheduled', seller, signal: abort }).then((page) => ({
      ...page,
      at: performance.now(),
    })),
    listEnded(ENDED_SHOWN, abort, seller).catch(() => undefined),
  ]);
  void findNames(
    [...open.items, ...(ended ?? [])].map((auction) => auction.seller),
    listNames,
  );
  open.items.sort((a, b) => (a.ends_at ?? 0) - (a.now ?? 0) - ((b.ends_at ?? 0) - (b.now ?? 0)));
  return {
    shows: [],
    open: open.items.map((auction) => ({ auction, at: open.at })),
    ended: (ended ?? []).map((auction) => ({ auction, at: 0 })),
    isPartial: open.missing,
    isArchiveDown: !ended,
  };
}

export async function refreshHome(abort: AbortSignal): Promise<void> {
  if (document.hidden && home.value) return;
  const page = await getHome(abort);
  hearNames(
    Object.fromEntries(
      page.items.flatMap((card) => (card.seller_name == null ? [] : [[card.seller, card.seller_name]])),
    ),
  );
  sellersWithoutPhoto.value = page.sellers_without_photo ?? [];
  // A show's running lot appears on the show's card.
  const cards = page.items.filter((card) => !card.show);
  const all = seenOf(cards, performance.now(), home.value?.open ?? []);
  home.value = {
    shows: page.shows ?? [],
    open: all.filter(({ auction }) => auction.phase !== 'closed'),
    ended: page.archive_unavailable
      ? (home.value?.ended ?? [])
      : all.filter(({ auction }) => auction.phase === 'closed'),
    isPartial: (page.missing?.length ?? 0) > 0,
    isArchiveDown: page.archive_unavailable,
  };
}
