/**
 * Word of one's own auctions on whatever page one is: outbid, about to begin, begun, won, offered after all. Who allows it is told by the
 * browser, too, while the page is out of sight. Guests have no lists, and hear of nothing but the room that they are in.
 */
import { effect, signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { path } from '../app';
import { formatMoney } from '../core/money';
import { type Notice, offers, ofEvent, soon } from '../core/notices';
import { refetcher } from '../core/refetch';
import { href } from '../core/routes';
import type { Auction, AuctionEvent, ServerMessage } from '../core/types';
import { locale, t } from '../i18n';
import { listMine } from '../net/api';
import { keepListening } from '../net/push';
import { hasAccount, users } from '../net/session';
import { connect, type Subscriber } from '../net/socket';
import { watch } from '../net/watch';
import { changes } from '../state/mine';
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

const shown = signal<Notice[]>([]);

/** Whether it is news in this browser. */
function isNews(key: string): boolean {
  try {
    const told = JSON.parse(localStorage.getItem(TOLD) ?? '[]') as string[];
    if (told.includes(key)) return false;
    localStorage.setItem(TOLD, JSON.stringify([...told, key].slice(-TOLD_MAX)));
  } catch {
    // Without storage each tab tells it.
  }
  return true;
}

const words = (notice: Notice) => t(`notice.${notice.kind}`, { title: notice.title, amount: formatMoney(notice.price, notice.currency, locale.peek()) });
const drop = (key: string) => {
  shown.value = shown.peek().filter((notice) => notice.key !== key);
};

const isHere = (notice: Notice) => path.value === href({ page: 'room', id: notice.auction });

function tell(notice: Notice): void {
  // Whoever is in the room sees it there.
  if (isHere(notice) || !isNews(notice.key)) return;
  // The newest word of an auction stands for what was said before.
  shown.value = [...shown.peek().filter((old) => old.auction !== notice.auction), notice].slice(-SHOWN_MAX);
  window.setTimeout(() => drop(notice.key), SHOWN_MS);
  if (document.hidden) {
    notify(words(notice), notice.auction, () => {
      window.focus();
      location.assign(href({ page: 'room', id: notice.auction }));
    });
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
    if (worth) tell(worth);
    if (event.ty === 'open') auctions.set(auction.id, { ...auction, phase: 'live' });
    if (event.ty === 'close') auctions.set(auction.id, { ...auction, phase: 'closed' });
    if (event.outcome === 'sold' && auction.seller !== me) watchOrder(auction.id);
  };
  const message = (told: ServerMessage) => {
    const auction = 'a' in told && told.a != null ? auctions.get(told.a) : undefined;
    if (!auction) return;
    if (told.t === 'snap' || told.t === 'changed') auctions.set(told.a, told.auction);
    if (told.t === 'snap') leaders.set(told.a, told.auction.leader ?? undefined);
    for (const event of told.t === 'event' ? [told.event] : told.t === 'state' ? (told.events ?? []) : []) onEvent(auction, event);
  };
  // The edge keeps one join per auction and socket. While the page shows an auction's room, that join serves us too.
  const send = (a: string, frame: Record<string, unknown>) => connection.isHeld(`room/${a}`) || connection.send({ ...frame, a });
  const join = (a: string) => send(a, { t: 'join', mode: 'state', background: true });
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
  // The edge invalidates a new watch at once, which is the first fetch.
  let isLoaded = false;
  const unwatchMe = watch('bidder', { what: 'me' }, LOOK_MS, (change) => {
    if (change.t !== 'reconnected') window.setTimeout(fetcher.run, isLoaded ? Math.random() * SPREAD_MS : 0);
    isLoaded = true;
  });
  // What was not announced inside a room is announced on leaving it.
  const stop = effect(() => void (path.value, changes.value, isLoaded && fetcher.run()));
  const timer = window.setInterval(announce, LOOK_MS);
  return () => {
    stop();
    window.clearInterval(timer);
    fetcher.stop();
    for (const unwatch of [unwatchMe, ...orders.values()]) unwatch();
    connection.release(subscriber);
  };
}

export function Notices() {
  const me = hasAccount.value ? users.bidder.value?.id : undefined;
  useEffect(() => (me === undefined ? undefined : follow(me)), [me]);
  useEffect(keepListening, []);
  return (
    <div class="notices" role="status" aria-live="polite" data-testid="notices">
      {shown.value.filter((notice) => !isHere(notice)).map((notice) => (
        <p key={notice.key} class={`notice notice-${notice.kind}`}>
          <a href={href({ page: 'room', id: notice.auction })} onClick={() => drop(notice.key)}>{words(notice)}</a>
          <button type="button" class="link" aria-label={t('notice.close')} onClick={() => drop(notice.key)}>×</button>
        </p>
      ))}
    </div>
  );
}
