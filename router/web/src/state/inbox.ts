/** The user's unread counts and the staff's queues. The user's summary has the counts, and the rest is fetched. */
import { computed, effect, signal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { type Refetcher, refetcher } from '../core/refetch';
import { watchGuestSummary } from '../net/guestsummary';
import {
  getStaffQueues,
  getUnread,
  type InboxSelection,
  listActivity,
  postRead,
  type StaffQueues,
  type UnreadCounts,
} from '../net/inbox';
import { hasAccount, type Hat, users } from '../net/session';
import { watch } from '../net/watch';
import { badges } from './badges';
import { type Summary, summary } from './mine';

/** For this long after opening a page, the user is taken to be looking at it. */
const JUST_OPENED_MS = 10_000;

export type InboxArea = 'purchases' | 'sales' | 'account';

/** An account has one inbox. A guest's buyer and seller identities have one each. */
export const inboxHats = computed<Hat[]>(() =>
  hasAccount.value ? ['bidder'] : (['bidder', 'seller'] as const).filter((hat) => users[hat].value),
);
export const inboxHatOf = (area: InboxArea): Hat => (area === 'sales' && !hasAccount.value ? 'seller' : 'bidder');
/** An empty inbox has no entry. */
export const unread = signal<{ [H in Hat]?: UnreadCounts | undefined }>({});
export const staffQueues = signal<StaffQueues | undefined>(undefined);
const fetchers = new Map<Hat, Refetcher>();

const sumOf = (area: InboxArea): number => (unread.value.bidder?.[area] ?? 0) + (unread.value.seller?.[area] ?? 0);

effect(() => {
  const [purchases, sales] = [sumOf('purchases'), sumOf('sales')];
  const staff = Object.values(staffQueues.value ?? {}).reduce((sum: number, count) => sum + Number(count), 0);
  badges.value = { purchases, sales, staff, total: purchases + sales + sumOf('account') + staff };
});

function store(hat: Hat, counts: UnreadCounts | undefined): void {
  unread.value = { ...unread.peek(), [hat]: counts };
}

/** Returns the function that stops following. */
export function followInbox(hat: Hat): () => void {
  let stopFetching: (() => void) | undefined;
  const onSummary = (known: Summary | null | undefined): void => {
    if (known === null) {
      stopFetching ??= fetchOnChange(hat);
      return;
    }
    stopFetching?.();
    stopFetching = undefined;
    const counts = known?.unread.latest ? known.unread : undefined;
    // Lists are fetched again after each write.
    if (JSON.stringify(counts) !== JSON.stringify(unread.peek()[hat])) store(hat, counts);
  };
  const stop = hasAccount.peek() ? summary.subscribe(onSummary) : watchGuestSummary(hat, onSummary);
  return () => {
    stop();
    stopFetching?.();
    store(hat, undefined);
  };
}

function fetchOnChange(hat: Hat): () => void {
  const fetcher = refetcher(async (stopped) => {
    const counts = await getUnread(hat, stopped);
    if (!stopped.aborted) store(hat, counts);
  });
  fetchers.set(hat, fetcher);
  const unwatch = watch(hat, { what: 'inbox' }, (change) => change.t !== 'reconnected' && fetcher.run());
  return () => {
    unwatch();
    fetcher.stop();
  };
}

/** Returns the function that stops following. */
export function followStaffQueues(): () => void {
  const fetcher = refetcher(async (stopped) => {
    const queues = await getStaffQueues(stopped);
    if (!stopped.aborted) staffQueues.value = queues;
  });
  const unwatch = watch('bidder', { what: 'staff' }, (change) => change.t !== 'reconnected' && fetcher.run());
  return () => {
    unwatch();
    fetcher.stop();
    staffQueues.value = undefined;
  };
}

/** Runs `load` now, and whenever the unread counts change. Returns the function that stops it. */
export function refetchWithInbox(load: (signal: AbortSignal) => Promise<void>): () => void {
  const fetcher = refetcher(load);
  const unsubscribe = unread.subscribe(() => fetcher.run());
  return () => {
    unsubscribe();
    fetcher.stop();
  };
}

/** The counts are fetched again, because the response could overwrite newer ones. */
export async function markRead(hat: Hat, selection: InboxSelection): Promise<void> {
  await postRead(hat, selection);
  fetchers.get(hat)?.run();
}

/** Marks the reports of transfers for these lots as read, and leaves their orders' messages unread. */
export async function markTransfersRead(auctions: string[], upTo: number): Promise<void> {
  const hat = inboxHatOf('sales');
  let cursor: string | undefined;
  do {
    const { items, next } = await listActivity(hat, cursor, new AbortController().signal);
    for (const { kind, read, auction, number } of items) {
      if (kind === 'payment_reported' && !read && number <= upTo && auctions.includes(auction ?? ''))
        await markRead(hat, { from: number, up_to: number });
    }
    cursor = next ?? undefined;
  } while (cursor);
}

/**
 * Marks the activities about an open order as read, and reloads it when more arrive. Reading cancels an e-mail, so the
 * page's being open is not enough for those: the user must touch it.
 */
export function useOrderActivity(orderHat: Hat, area: InboxArea, auctions: string[], reload: () => void): void {
  const hat = hasAccount.value ? 'bidder' : orderHat;
  const counts = unread.value[hat];
  const { current: openedAt } = useRef(performance.now());
  useEffect(() => {
    if (!counts?.[area]) return undefined;
    const listeners = new AbortController();
    const read = (): void => {
      listeners.abort();
      // After a failure the activities stay unread.
      markRead(hat, { up_to: counts.latest, auctions }).catch(() => undefined);
    };
    if (performance.now() - openedAt < JUST_OPENED_MS && !document.hidden) read();
    else reload();
    for (const type of ['pointerdown', 'keydown']) addEventListener(type, read, { signal: listeners.signal });
    return () => listeners.abort();
  }, [hat, counts?.latest, auctions.join()]);
}
