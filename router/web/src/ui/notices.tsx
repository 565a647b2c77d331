/**
 * Word of one's own auctions on whatever page one is: outbid, about to begin, begun, won, offered after all. Who allows it is told by the
 * browser, too, while the page is out of sight. Guests have no lists, and hear of nothing but the room that they are in.
 */
import { effect, signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { BUSY_PATIENCE_MS, busyDelayMs } from '../core/backoff';
import { refetcher } from '../core/refetch';
import { href } from '../core/routes';
import type { Problem, ServerMessage } from '../core/types';
import { lang, money, t } from '../i18n';
import { claimGuest } from '../net/orders';
import { keepListening } from '../net/push';
import { hasAccount, users } from '../net/session';
import { connect, type Subscriber } from '../net/socket';
import { listNotifications } from '../net/social';
import { watch } from '../net/watch';
import { reportLocale } from '../state/locale';
import { type Summary, summary } from '../state/mine';
import { path } from '../state/navigation';
import type { Notice } from '../state/offers';
import { localStore } from '../storage';
import { Bell, Bolt, Camera, Close, Tag, Trophy, Up } from './icons';
import { notify } from './platform';

/** A show that goes live invalidates all of its followers at once. */
const SPREAD_MS = 1_000;
/** A closed auction can leave the summary before its last event has arrived. */
const LINGER_MS = 5_000;
/** After this long without a summary, the page fetches what it needs. */
const SUMMARY_TIMEOUT_MS = 10_000;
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
const ICONS = { outbid: Up, restored: Up, soon: Bell, begun: Bolt, won: Trophy, offered: Tag, live: Camera, reminder: Bell };

/** A notice as it is displayed. `url` is the page of the auction or show. */
interface Shown { key: string; kind: keyof typeof ICONS; topic: string; url: string; text: string; tag?: string }

const shown = signal<Shown[]>([]);

function toldKeys(): unknown[] {
  const stored = localStore.getJson(TOLD);
  return Array.isArray(stored) ? stored : [];
}

/** Whether it is news in this browser. */
function isNews(key: string): boolean {
  const told = toldKeys();
  if (told.includes(key)) return false;
  localStore.set(TOLD, JSON.stringify([...told, key].slice(-TOLD_MAX)));
  return true;
}

const drop = (key: string) => {
  shown.value = shown.peek().filter((notice) => notice.key !== key);
};

const isHere = (notice: Shown) => path.value === notice.url;

function display(notice: Shown): void {
  if (summary.peek()?.muted?.includes(notice.topic)) return;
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

const isKnown = (kind: string): kind is Shown['kind'] => kind in ICONS;

function tell({ key, kind, topic, a, title, price, currency }: Notice): void {
  if (!isKnown(kind)) return;
  display({ key, kind, topic, url: href({ page: 'room', id: a }), text: t(`notice.${kind}`, { title, amount: money(price, currency) }) });
}

/** Announces the followed sellers who have just gone live, and the lots whose reminders were just sent. */
function announceShows(all: Summary['live'], reminders: Summary['reminders']): void {
  // The query in the URL shows the notice inside the show's room too.
  for (const { auction, show, title, sent_at_ms: at } of reminders.slice(0, SHOWN_MAX)) {
    if (Date.now() - (at ?? 0) >= REMINDER_NEWS_MS) break;
    const url = `${href({ page: 'show', id: show })}?lot=${auction}`;
    const text = t('notice.reminder', { title });
    display({ key: `reminder/${auction}/${at}`, kind: 'reminder', topic: 'reminders', url, text, tag: `reminder ${auction}` });
  }
  for (const { show, seller_name: seller, title } of all.filter(({ at_ms }) => Date.now() - at_ms < LIVE_NEWS_MS).slice(0, SHOWN_MAX)) {
    const notice = { key: `live/${show}`, kind: 'live', topic: 'following', url: href({ page: 'show', id: show }), text: t('notice.live', { seller, title }) } as const;
    // A viewer who is already there is not told on leaving.
    if (isHere(notice)) isNews(notice.key);
    else display(notice);
  }
}

/** It has the key of the followers' notice, so that a follower sees only one. */
function announceSaved({ show, title }: NonNullable<Summary['started_show']>): void {
  const notice = { key: `live/${show}`, kind: 'live', topic: 'reminders', url: href({ page: 'show', id: show }), text: t('notice.begun', { title }) } as const;
  if (isHere(notice)) isNews(notice.key);
  else display(notice);
}

/** Looks up each second-chance offer once in this browser, outside its room. */
async function announceOffers(me: string, stopped: AbortSignal): Promise<void> {
  for (const id of summary.peek()?.offers ?? []) {
    const key = `offer/${id}/${me}`;
    if (toldKeys().includes(key) || path.peek() === href({ page: 'room', id })) continue;
    const notices = await (await import('../state/offers')).fetchOffer(id, me);
    if (!stopped.aborted && isNews(key)) notices.forEach(tell);
  }
}

/** Follows one's own auctions as long as somebody is signed in; gives the way to stop. */
function follow(me: string): () => void {
  const joined = new Set<string>();
  let wanted: string[] = [];
  const message = (told: ServerMessage) => {
    if (told.t === 'summary' && told.user === me) {
      summary.value = told.summary;
      setAuctions(told.summary.auctions);
      announceShows(told.summary.live, told.summary.reminders);
      if (told.summary.started_show) announceSaved(told.summary.started_show);
    }
    if (!('a' in told) || told.a == null || !joined.has(told.a)) return;
    if (told.t === 'problem' && told.id == null && told.problem.code === 'busy') rejoin(told.a, told.problem);
    // A show's viewer sees this in the room, whose path is not the lot's.
    if (told.t === 'notice' && told.user === me && !connection.isHeld(`room/${told.a}`)) tell(told);
    if (told.t === 'snap') firstRefusalAt = undefined;
  };
  // The edge keeps one join per auction and socket. While the page shows an auction's room, its viewer needs no notices.
  const send = (a: string, frame: Record<string, unknown>) => connection.isHeld(`room/${a}`) || connection.send({ ...frame, a });
  const join = (a: string) => send(a, { t: 'join', mode: 'state', background: true, notices: true });
  let firstRefusalAt: number | undefined;
  const rejoin = (a: string, problem: Problem) => {
    firstRefusalAt ??= performance.now();
    if (performance.now() - firstRefusalAt < BUSY_PATIENCE_MS) window.setTimeout(() => joined.has(a) && join(a), busyDelayMs(problem, Math.random()));
  };
  const subscriber: Subscriber = {
    opened: () => joined.forEach(join),
    closed: () => undefined,
    dropped: (key) => [...joined].filter((a) => key === `room/${a}`).forEach(join),
    message,
  };
  const connection = connect('bidder', subscriber);
  const leaveUnwanted = () => {
    for (const a of joined) {
      if (wanted.includes(a)) continue;
      joined.delete(a);
      send(a, { t: 'leave' });
    }
  };
  const setAuctions = (open: string[]) => {
    wanted = open.slice(0, FOLLOWED_MAX);
    if (joined.size >= FOLLOWED_MAX) leaveUnwanted();
    else window.setTimeout(leaveUnwanted, LINGER_MS);
    for (const a of wanted) {
      if (!joined.has(a)) join(a);
      joined.add(a);
    }
  };
  const shows = refetcher(async (stopped) => {
    const found = await listNotifications(stopped);
    if (!stopped.aborted) announceShows(found.items, found.reminders);
  });
  const offered = refetcher((stopped) => announceOffers(me, stopped));
  const unwatch = watch('bidder', { what: 'summary' }, (change) => {
    if (change.t === 'invalidate') window.setTimeout(() => shows.run(), Math.random() * SPREAD_MS);
  });
  // What was not announced inside a room is announced on leaving it.
  const stop = effect(() => void (path.value, summary.value && offered.run()));
  const timeout = window.setTimeout(() => (summary.value ??= null), SUMMARY_TIMEOUT_MS);
  return () => {
    stop();
    joined.clear();
    window.clearTimeout(timeout);
    shows.stop();
    offered.stop();
    unwatch();
    connection.release(subscriber);
    summary.value = undefined;
  };
}

export function Notices() {
  const me = hasAccount.value ? users.bidder.value?.id : undefined;
  useEffect(() => (me === undefined ? undefined : follow(me)), [me]);
  useEffect(() => void claimGuest(), [me]);
  useEffect(keepListening, []);
  const mailed = summary.value?.has_email ? me : undefined;
  useEffect(() => void (mailed && reportLocale(mailed)), [mailed, lang.value]);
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
