/**
 * Word of one's own auctions on whatever page one is: outbid, about to begin, begun, won, offered after all. Who allows it is told by the
 * browser, too, while the page is out of sight. Guests have no lists, and hear of nothing but the room that they are in.
 */
import { effect, signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { path } from '../app';
import { formatMoney } from '../core/money';
import { type Notice, offers, ofEvent, soon } from '../core/notices';
import { href } from '../core/routes';
import type { Auction, ServerMessage } from '../core/types';
import { locale, t } from '../i18n';
import { listMine } from '../net/api';
import { keepListening } from '../net/push';
import { hasAccount, users } from '../net/session';
import { Connection } from '../net/socket';
import { changes } from '../state/mine';
import { notify } from './platform';

const LOOK_MS = 20_000;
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
  const message = (told: ServerMessage) => {
    if (told.t === 'snap') leaders.set(told.a, told.auction.leader ?? undefined);
    if (told.t !== 'event') return;
    const auction = auctions.get(told.a);
    const worth = auction && ofEvent(auction, leaders.get(told.a), told.event, me);
    leaders.set(told.a, told.event.leader ?? undefined);
    if (worth) tell(worth);
  };
  const join = (a: string) => connection.send({ t: 'join', a, background: true });
  const connection = new Connection('bidder', { opened: () => [...auctions.keys()].forEach(join), closed: () => leaders.clear(), message });
  const look = async () => {
    try {
      const all = await listMine();
      offers(all, me).forEach(tell);
      const mine = all.map((one) => one.auction).filter((a) => a.phase !== 'closed' && a.phase !== 'draft').slice(0, FOLLOWED_MAX);
      soon(mine, Date.now()).forEach(tell);
      const ids = new Set(mine.map((a) => a.id));
      for (const id of [...auctions.keys()].filter((id) => !ids.has(id))) {
        auctions.delete(id);
        connection.send({ t: 'leave', a: id });
      }
      for (const auction of mine) {
        const known = auctions.has(auction.id);
        auctions.set(auction.id, auction);
        if (!known) join(auction.id);
      }
    } catch {
      // The next look may be answered.
    }
  };
  // Whoever leaves a room may have bid or begun to watch there.
  const stop = effect(() => void (path.value, changes.value, look()));
  const timer = window.setInterval(() => void look(), LOOK_MS);
  return () => {
    stop();
    window.clearInterval(timer);
    connection.end();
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
