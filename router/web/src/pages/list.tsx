/** What is live, what comes next, what is over: of everybody on the front page, or of one seller. Prices by a short poll, countdowns by our own clock. */
import { signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { type Listed, seenOf } from '../core/home';
import type { Auction } from '../core/types';
import { t } from '../i18n';
import { findHandle, getHome, listAuctions, listEnded, listNames, Refused } from '../net/api';
import { findNames, hearNames } from '../state/names';
import { Group, type Seen } from '../ui/cards';
import { Search, search, searched } from '../ui/search';

/** Viewers of the list don't join rooms (they would count as watching), so they ask now and then. */
const POLL_MS = 2_000;
const ENDED_SHOWN = 12;

const seen = signal<Seen[] | undefined>(undefined);
/** What is over comes from the archive, which may be away or slow: nobody waits for it. */
const ended = signal<Listed[] | undefined>(undefined);
/** It gave no answer the last time. */
const away = signal(false);
let looksBack = false;
const failed = signal(false);
const missing = signal(false);
/** Which sections of the home page are cut off. */
const more = signal({ live: false, scheduled: false });

async function lookBack(signal: AbortSignal, seller: string | undefined): Promise<void> {
  if (looksBack) return;
  looksBack = true;
  try {
    const found = await listEnded(ENDED_SHOWN, signal, seller);
    if (!signal.aborted) ended.value = found;
    away.value = false;
    void findNames(found.map((auction) => auction.seller), listNames);
  } catch {
    // What was there stays.
    if (!signal.aborted) away.value = true;
  }
  looksBack = false;
}

/** Returns false if the node is too old to have the home page's list. */
async function refreshHome(signal: AbortSignal): Promise<boolean> {
  const home = await getHome(signal);
  if (!home) return false;
  hearNames(Object.fromEntries(home.items.flatMap((card) => (card.seller_name == null ? [] : [[card.seller, card.seller_name]]))));
  const all = seenOf(home.items, performance.now(), seen.value ?? []);
  seen.value = all.filter(({ auction }) => auction.phase !== 'closed');
  // What was there stays.
  if (!home.archive_unavailable) ended.value = all.map(({ auction }) => auction).filter(({ phase }) => phase === 'closed');
  away.value = home.archive_unavailable;
  missing.value = (home.missing?.length ?? 0) > 0;
  more.value = { live: home.more_live, scheduled: home.more_scheduled };
  failed.value = false;
  return true;
}

async function refresh(signal: AbortSignal, seller: string | undefined): Promise<void> {
  try {
    if (seller === undefined && (await refreshHome(signal))) return;
    void lookBack(signal, seller);
    const { items, missing: some } = await listAuctions({ states: 'live,scheduled', ...(seller && { seller }), signal });
    const at = performance.now();
    missing.value = some;
    const left = (auction: Auction) => (auction.ends_at ?? 0) - (auction.now ?? 0);
    seen.value = items.sort((a, b) => left(a) - left(b)).map((auction) => ({ auction, at }));
    failed.value = false;
    void findNames(items.map((auction) => auction.seller), listNames);
  } catch {
    if (!signal.aborted) failed.value = true;
  }
}

/** `id`: a seller's handle. */
export default function List({ id }: { id?: string }) {
  const [seller, setSeller] = useState<{ id: string; name: string } | undefined>(undefined);
  const [nobody, setNobody] = useState(false);
  const title = id === undefined ? t('list.title') : (seller?.name ?? `@${id}`);
  useEffect(() => {
    document.title = `${title} · Rushroom`;
  });
  useEffect(() => {
    setSeller(undefined);
    setNobody(false);
    if (id !== undefined) findHandle(id).then(setSeller, (caught) => (caught instanceof Refused && caught.problem.status === 404 ? setNobody(true) : (failed.value = true)));
  }, [id]);
  useEffect(() => {
    seen.value = undefined;
    ended.value = undefined;
    if (id !== undefined && !seller) return;
    const abort = new AbortController();
    let timer = 0;
    const loop = async () => {
      if (!document.hidden) await refresh(abort.signal, seller?.id);
      if (!abort.signal.aborted) timer = window.setTimeout(loop, POLL_MS);
    };
    void loop();
    return () => {
      abort.abort();
      window.clearTimeout(timer);
    };
  }, [id, seller]);
  if (nobody) return <div class="hero"><h1 tabIndex={-1}>@{id}</h1><p>{t('list.nobody')}</p></div>;
  const over = (ended.value ?? []).map((auction) => ({ auction, at: 0 }));
  const all = [...(seen.value ?? []), ...over];
  const of = (phases: Auction['phase'][]) => all.filter(({ auction }) => phases.includes(auction.phase));
  const live = of(['live', 'paused']);
  const soon = of(['scheduled']).sort((a, b) => (a.auction.start_at_ms ?? 0) - (b.auction.start_at_ms ?? 0));
  return (
    <>
      <section class="hero">
        <h1 tabIndex={-1}>{title}</h1>
        <p>{id === undefined ? t('list.intro') : `@${id}`}</p>
      </section>
      {id === undefined && <Search />}
      {failed.value && <p class="banner warn" role="status">{t('list.error')}</p>}
      {missing.value && !failed.value && <p class="banner warn" role="status">{t('list.missing')}</p>}
      {seen.value === undefined && !failed.value && <p class="loading" role="status">{t('list.loading')}…</p>}
      {seen.value !== undefined && (id !== undefined || searched.value === undefined) && (
        <>
          <Group title={t('list.live')} items={live} live />
          {id === undefined && more.value.live && <button type="button" class="button soft" data-testid="all-live" onClick={() => search({ state: 'live' })}>{t('search.allLive')}</button>}
          {id !== undefined && ended.value && all.length === 0 && <p class="empty">{t('list.nothing')}</p>}
          {id === undefined && live.length === 0 && (
            <p class="empty">{all.length === 0 ? t('list.empty.all') : t('list.empty.live')} <a href="/studio">{t('list.sellCta')}</a></p>
          )}
          <Group title={t('list.soon')} items={soon} />
          {id === undefined && more.value.scheduled && <button type="button" class="button soft" data-testid="all-scheduled" onClick={() => search({ state: 'scheduled' })}>{t('search.allScheduled')}</button>}
          {away.value && <p class="banner warn" role="status">{t('search.away')}</p>}
          <Group title={t('list.ended')} items={over} />
          {id === undefined && over.length > 0 && <button type="button" class="button soft" data-testid="all-ended" onClick={() => search({ state: 'closed' })}>{t('search.allEnded')}</button>}
        </>
      )}
    </>
  );
}
