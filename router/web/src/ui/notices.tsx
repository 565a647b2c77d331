/**
 * Word of one's own auctions on whatever page one is: outbid, about to begin, begun, won, offered after all. Who allows it is told by the
 * browser, too, while the page is out of sight. Guests have no lists, and hear of nothing but the room that they are in.
 */
import { useEffect } from 'preact/hooks';
import { BUSY_PATIENCE_MS, busyDelayMs } from '../core/backoff';
import { refetcher } from '../core/refetch';
import { href } from '../core/routes';
import type { Problem, ServerMessage } from '../core/types';
import { isKey, lang, money, t } from '../i18n';
import { claimGuest } from '../net/orders';
import { keepListening } from '../net/push';
import { hasAccount, users } from '../net/session';
import { connect, type Subscriber } from '../net/socket';
import { listNotifications } from '../net/social';
import { watch } from '../net/watch';
import { reportLocale } from '../state/locale';
import { type Summary, summary } from '../state/mine';
import { Banners, keepBanners, MAX_BANNERS, showBanner } from './inbox/banners';

/** A show that goes live invalidates all of its followers at once. */
const SPREAD_MS = 1_000;
/** A closed auction can leave the summary before its last event has arrived. */
const LINGER_MS = 5_000;
/** After this long without a summary, the page fetches what it needs. */
const SUMMARY_TIMEOUT_MS = 10_000;
/** One socket follows so many. */
const FOLLOWED_MAX = 30;

/** A show that went live longer ago than this is no longer announced. */
const LIVE_NEWS_MS = 30 * 60_000;
/** The same for a reminder. */
const REMINDER_NEWS_MS = 10 * 60_000;

/** A notice about one auction. The edge may send a kind that this page has no text for. */
function tell({ key, kind, topic, a, title, price, currency }: Omit<Extract<ServerMessage, { t: 'notice' }>, 't' | 'user'>): void {
  const text = `notice.${kind}`;
  if (isKey(text)) showBanner({ key, kind, topic, url: href({ page: 'room', id: a }), text: t(text, { title, amount: money(price, currency) }), tag: a });
}

/** A saved show and a followed seller's have the same key, so that a user with both sees one banner. */
function announceShow(show: string, topic: string, text: string): void {
  showBanner({ key: `live/${show}`, kind: 'live', topic, url: href({ page: 'show', id: show }), text, tag: show });
}

const reminderKey = ({ auction, sent_at_ms: at }: Summary['reminders'][number]): string => `reminder/${auction}/${at}`;

/** Announces the reminders that were just sent. The summary drops one when its lot closes, and its banner goes with it. */
function announceReminders(reminders: Summary['reminders']): void {
  keepBanners('reminder', reminders.map(reminderKey));
  // The query in the URL shows the notice inside the show's room too.
  for (const reminder of reminders.slice(0, MAX_BANNERS)) {
    const { auction, show, title, sent_at_ms: at } = reminder;
    if (Date.now() - (at ?? 0) >= REMINDER_NEWS_MS) break;
    const url = `${href({ page: 'show', id: show })}?lot=${auction}`;
    const text = t('notice.reminder', { title });
    showBanner({ key: reminderKey(reminder), kind: 'reminder', topic: 'reminders', url, text, tag: `reminder ${auction}` });
  }
}

/** Announces the followed sellers who have just gone live. */
function announceShows(all: Summary['live']): void {
  for (const { show, seller_name: seller, title } of all.filter(({ at_ms }) => Date.now() - at_ms < LIVE_NEWS_MS).slice(0, MAX_BANNERS)) {
    announceShow(show, 'following', t('notice.live', { seller, title }));
  }
}

/** Announces the inbox's unread second-chance offers. A later activity about the lot means that its offer has ended. */
async function announceOffers(stopped: AbortSignal): Promise<void> {
  const { items } = await (await import('../net/inbox')).listActivity('bidder', undefined, stopped);
  for (const item of items) {
    const { kind, read, auction, title, amount, currency, at_ms: at } = item;
    const isLatest = items.find((other) => other.auction === auction) === item;
    if (kind !== 'offered' || read || !isLatest || !auction || !currency || stopped.aborted) continue;
    tell({ key: `offered/${auction}/${at}`, kind, topic: 'payments', a: auction, title, price: amount ?? NaN, currency });
  }
}

/** Follows one's own auctions as long as somebody is signed in; gives the way to stop. */
function follow(me: string): () => void {
  const joined = new Set<string>();
  let wanted: string[] = [];
  const message = (told: ServerMessage) => {
    if (told.t === 'summary' && told.user === me) {
      const { offers, unread, started_show: saved } = told.summary;
      const before = summary.peek();
      const hasChanged = unread.latest !== before?.unread.latest || offers.join() !== before.offers.join();
      if (offers.length > 0 && unread.purchases > 0 && hasChanged) offered.run();
      summary.value = told.summary;
      setAuctions(told.summary.auctions);
      announceReminders(told.summary.reminders);
      announceShows(told.summary.live);
      if (saved) announceShow(saved.show, 'reminders', t('notice.begun', { title: saved.title }));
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
    if (!stopped.aborted) announceShows(found.items);
  });
  const offered = refetcher(announceOffers);
  const unwatch = watch('bidder', { what: 'summary' }, (change) => {
    if (change.t === 'invalidate') window.setTimeout(() => shows.run(), Math.random() * SPREAD_MS);
  });
  const timeout = window.setTimeout(() => (summary.value ??= null), SUMMARY_TIMEOUT_MS);
  return () => {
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
  return <Banners />;
}
