/**
 * Word of one's own auctions on whatever page one is: outbid, about to begin, begun, won, offered after all. Who allows it is told by the
 * browser, too, while the page is out of sight. Guests have no lists, and hear of nothing but the room that they are in.
 */
import { effect, signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { BUSY_PATIENCE_MS, busyDelayMs } from '../core/backoff';
import { type Notice, offers, ofEvent, soon } from '../core/notices';
import { refetcher } from '../core/refetch';
import { href } from '../core/routes';
import type { Auction, AuctionEvent, Problem, ServerMessage } from '../core/types';
import { money, t } from '../i18n';
import { ignoreNotFound, listMine } from '../net/api';
import { claimGuest } from '../net/orders';
import { keepListening } from '../net/push';
import { hasAccount, users } from '../net/session';
import { connect, type Subscriber } from '../net/socket';
import { listNotifications } from '../net/social';
import { watch } from '../net/watch';
import { changes } from '../state/mine';
import { path } from '../state/navigation';
import { localStore } from '../storage';
import { Bell, Bolt, Camera, Close, Tag, Trophy, Up } from './icons';
import { notify } from './platform';

/** How often start times are compared with the clock, and how often nodes that push no changes are polled. */
const LOOK_MS = 20_000;
/** A leader change invalidates many accounts at once. */
const SPREAD_MS = 1_000;
/** Sales that are watched for a second-chance offer. */
const ORDERS_MAX = 20;
const SHOWN_MS = 12_000;
const SHOWN_MAX = 3;
/** One socket follows so many. */
const FOLLOWED_MAX = 30;
const TOLD = 'rushroom.told';
const TOLD_MAX = 200;

/** A show that went live longer ago than this is no longer announced. */
const LIVE_NEWS_MS = 30 * 60_000;
/** The same for a reminder, whose lot has probably closed by then. */
const REMINDER_NEWS_MS = 10 * 60_000;
const ICONS = { outbid: Up, soon: Bell, begun: Bolt, won: Trophy, offered: Tag, live: Camera, reminder: Bell };

/** A notice as it is displayed. `url` is the page of the auction or show. */
interface Shown { key: string; kind: keyof typeof ICONS; url: string; text: string; tag?: string }

const shown = signal<Shown[]>([]);

/** Whether it is news in this browser. */
function isNews(key: string): boolean {
  const stored = localStore.getJson(TOLD);
  const told: unknown[] = Array.isArray(stored) ? stored : [];
  if (told.includes(key)) return false;
  localStore.set(TOLD, JSON.stringify([...told, key].slice(-TOLD_MAX)));
  return true;
}

const drop = (key: string) => {
  shown.value = shown.peek().filter((notice) => notice.key !== key);
};

const isHere = (notice: Shown) => path.value === notice.url;

function display(notice: Shown): void {
  // Whoever is in the room sees it there.
  if (isHere(notice) || !isNews(notice.key)) return;
  // The newest word of an auction stands for what was said before.
  shown.value = [...shown.peek().filter((old) => old.url !== notice.url), notice].slice(-SHOWN_MAX);
  window.setTimeout(() => drop(notice.key), SHOWN_MS);
  if (document.hidden) {
    // The tag is the id, as in the service worker, so that this notification and the pushed one replace each other.
    notify(notice.text, notice.tag ?? notice.url.split('/').at(-1) ?? '', () => {
      window.focus();
      location.assign(notice.url);
    });
  }
}

function tell({ key, kind, auction, title, price, currency }: Notice): void {
  display({ key, kind, url: href({ page: 'room', id: auction }), text: t(`notice.${kind}`, { title, amount: money(price, currency) }) });
}

/** Announces the followed sellers who have just gone live, and the lots whose reminders were just sent. */
async function announceShows(stopped: AbortSignal): Promise<void> {
  const found = await listNotifications(stopped).catch(ignoreNotFound);
  const all = found?.items ?? [];
  // A node of release 0.2.0 sends no reminders. The query in the URL shows the notice inside the show's room too.
  for (const { auction, show, title, sent_at_ms: at } of (found?.reminders ?? []).slice(0, SHOWN_MAX)) {
    if (stopped.aborted || Date.now() - (at ?? 0) >= REMINDER_NEWS_MS) break;
    const url = `${href({ page: 'show', id: show })}?lot=${auction}`;
    const text = t('notice.reminder', { title });
    display({ key: `reminder/${auction}/${at}`, kind: 'reminder', url, text, tag: `reminder ${auction}` });
  }
  for (const { show, seller_name: seller, title } of all.filter(({ at_ms }) => Date.now() - at_ms < LIVE_NEWS_MS).slice(0, SHOWN_MAX)) {
    const notice = { key: `live/${show}`, kind: 'live', url: href({ page: 'show', id: show }), text: t('notice.live', { seller, title }) } as const;
    // A viewer who is already there is not told on leaving.
    if (isHere(notice)) isNews(notice.key);
    else if (!stopped.aborted) display(notice);
  }
}

/** Follows one's own auctions as long as somebody is signed in; gives the way to stop. */
function follow(me: string): () => void {
  const auctions = new Map<string, Auction>();
  const leaders = new Map<string, string | undefined>();
  const orders = new Map<string, () => void>();
  const watchOrder = (a: string) => {
    if (!orders.has(a)) orders.set(a, watch('bidder', { what: 'order', a }, LOOK_MS, (change) => change.t === 'invalidate' && fetcher.run()));
  };
  const onEvent = (auction: Auction, event: AuctionEvent) => {
    const worth = ofEvent(auction, leaders.get(auction.id), event, me);
    leaders.set(auction.id, event.leader ?? undefined);
    // A show's viewer sees this in the room, whose path is not the lot's.
    if (worth && !connection.isHeld(`room/${auction.id}`)) tell(worth);
    if (event.ty === 'open') auctions.set(auction.id, { ...auction, phase: 'live' });
    if (event.ty === 'close') auctions.set(auction.id, { ...auction, phase: 'closed' });
    if (event.outcome === 'sold' && auction.seller !== me) watchOrder(auction.id);
  };
  const message = (told: ServerMessage) => {
    const auction = 'a' in told && told.a != null ? auctions.get(told.a) : undefined;
    if (!auction) return;
    if (told.t === 'snap' || told.t === 'changed') auctions.set(told.a, told.auction);
    if (told.t === 'snap') firstRefusalAt = undefined;
    if (told.t === 'snap') leaders.set(told.a, told.auction.leader ?? undefined);
    // It sold while the socket was down.
    if (told.t === 'snap' && told.auction.outcome === 'sold' && auction.seller !== me) watchOrder(auction.id);
    if (told.t === 'problem' && told.id == null && told.problem.code === 'busy') rejoin(auction.id, told.problem);
    for (const event of told.t === 'event' ? [told.event] : told.t === 'state' ? (told.events ?? []) : []) onEvent(auction, event);
  };
  // The edge keeps one join per auction and socket. While the page shows an auction's room, that join serves us too.
  const send = (a: string, frame: Record<string, unknown>) => connection.isHeld(`room/${a}`) || connection.send({ ...frame, a });
  const join = (a: string) => send(a, { t: 'join', mode: 'state', background: true });
  let firstRefusalAt: number | undefined;
  const rejoin = (a: string, problem: Problem) => {
    firstRefusalAt ??= performance.now();
    if (performance.now() - firstRefusalAt < BUSY_PATIENCE_MS) window.setTimeout(() => auctions.has(a) && join(a), busyDelayMs(problem, Math.random()));
  };
  const subscriber: Subscriber = {
    opened: () => [...auctions.keys()].forEach(join),
    closed: () => leaders.clear(),
    dropped: (key) => [...auctions.keys()].filter((a) => key === `room/${a}`).forEach(join),
    message,
  };
  const connection = connect('bidder', subscriber);
  const announce = () => soon([...auctions.values()], Date.now()).forEach(tell);
  const fetcher = refetcher(async (stopped) => {
    const all = await listMine(undefined, stopped);
    if (stopped.aborted) return;
    offers(all, me).forEach(tell);
    const mine = all.map((one) => one.auction).filter((a) => a.phase !== 'closed' && a.phase !== 'draft').slice(0, FOLLOWED_MAX);
    for (const a of [...auctions.keys()].filter((id) => !mine.some((one) => one.id === id))) {
      auctions.delete(a);
      leaders.delete(a);
      send(a, { t: 'leave' });
    }
    for (const auction of mine) {
      const known = auctions.has(auction.id);
      auctions.set(auction.id, auction);
      if (!known) leaders.set(auction.id, auction.leader ?? undefined);
      if (!known) join(auction.id);
    }
    announce();
    const sales = all.filter((one) => one.bid && one.auction.outcome === 'sold' && one.order?.stage !== 'settled').slice(0, ORDERS_MAX).map((one) => one.auction.id);
    sales.forEach(watchOrder);
    for (const [a, unwatch] of orders) {
      if (!sales.includes(a) && orders.delete(a)) unwatch();
    }
  });
  const shows = refetcher(announceShows);
  // The edge invalidates a new watch at once, which is the first fetch.
  let isLoaded = false;
  const unwatchMe = watch('bidder', { what: 'me' }, LOOK_MS, (change) => {
    if (change.t !== 'reconnected') window.setTimeout(() => [fetcher, shows].forEach((one) => one.run()), isLoaded ? Math.random() * SPREAD_MS : 0);
    isLoaded = true;
  });
  // What was not announced inside a room is announced on leaving it.
  const stop = effect(() => void (path.value, changes.value, isLoaded && fetcher.run()));
  const timer = window.setInterval(announce, LOOK_MS);
  return () => {
    stop();
    auctions.clear();
    window.clearInterval(timer);
    fetcher.stop();
    shows.stop();
    for (const unwatch of [unwatchMe, ...orders.values()]) unwatch();
    connection.release(subscriber);
  };
}

export function Notices() {
  const me = hasAccount.value ? users.bidder.value?.id : undefined;
  useEffect(() => (me === undefined ? undefined : follow(me)), [me]);
  useEffect(() => void claimGuest(), [me]);
  useEffect(keepListening, []);
  return (
    <div class="notices" role="status" aria-live="polite" data-testid="notices">
      {shown.value.filter((notice) => !isHere(notice)).map(({ key, kind, url, text }) => {
        const Icon = ICONS[kind];
        return (
          <p key={key} class={`notice notice-${kind}`}>
            <span class="notice-icon"><Icon /></span>
            <a href={url} onClick={() => drop(key)}>{text}</a>
            <button type="button" class="icon-button" aria-label={t('ui.close')} onClick={() => drop(key)}><Close /></button>
          </p>
        );
      })}
    </div>
  );
}
