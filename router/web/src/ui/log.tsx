/** The bid history: every event of the auction in words, newest first. */
import { Fragment } from 'preact';
import { useState } from 'preact/hooks';
import { fillGaps, gapsBefore, logRows, withPast } from '../core/feed';
import { isMember, tailIfAmbiguous } from '../core/names';
import type { Auction, AuctionEvent } from '../core/types';
import { money as formatAmount, t, tn } from '../i18n';
import { listEvents } from '../net/api';
import { shownName } from '../state/names';
import { formatShift, formatSpan } from './words';
import { withGuestLabel } from './kit/names';
import '../styles/log.css';

const SHOWN = 60;
/** So many more at a time, for whoever looks back. */
const PAGE = 200;

export function BidLog({ auction, events, me }: { auction: Auction; events: readonly AuctionEvent[]; me: string | undefined }) {
  const [past, setPast] = useState<readonly AuctionEvent[]>([]);
  const [filled, setFilled] = useState<readonly AuctionEvent[]>([]);
  const all = fillGaps(events.length === 0 ? past : withPast(past, events), filled);
  const shown = logRows(all, me).slice(all === events ? -SHOWN : 0);
  const gaps = gapsBefore(shown, all);
  const rows = shown.reverse();
  const first = rows.at(-1)?.seq ?? auction.seq + 1;
  /** Fetches the newest of the bids that the edge skipped before row `index`. */
  const fill = async (index: number) => {
    const [before = 1, after = 0] = [rows[index]?.seq, rows[index + 1]?.seq];
    const oldestKnown = all.findLast((event, at) => event.seq <= before && all[at - 1]?.seq !== event.seq - 1)?.seq ?? before;
    const from = Math.max(after, oldestKnown - 1 - PAGE);
    try {
      const { items } = await listEvents(auction.id, from, oldestKnown - 1 - from);
      setFilled((known) => [...known, ...items]);
    } catch {
      // The button is still there.
    }
  };
  const back = async () => {
    try {
      const after = Math.max(0, first - 1 - PAGE);
      const { items } = await listEvents(auction.id, after, first - 1 - after);
      setPast([...items, ...all.filter((event) => event.seq >= first)]);
    } catch {
      // The button is still there.
    }
  };
  return (
    <section class="log-panel" aria-labelledby="log-title">
      <h2 id="log-title">{t('room.log')}</h2>
      {rows.length === 0 && auction.bids === 0 && <p class="empty small">{t('room.logEmpty')}</p>}
      <div class="log" role="log" aria-live="off" aria-labelledby="log-title" tabIndex={rows.length > 0 ? 0 : -1} data-testid="log">
        <ol>
          {rows.map((event, index) => (
            <Fragment key={event.seq}>
              <Row auction={auction} event={event} me={me} />
              {gaps.has(event.seq) && <li><button type="button" class="link" data-testid="skipped" onClick={() => void fill(index)}>{tn('log.skipped', gaps.get(event.seq) ?? 0)}</button></li>}
            </Fragment>
          ))}
        </ol>
        {first > 1 && <button type="button" class="link" data-testid="earlier" onClick={() => void back()}>{t('log.earlier')}</button>}
      </div>
    </section>
  );
}

function Row({ auction, event, me }: { auction: Auction; event: AuctionEvent; me: string | undefined }) {
  const mine = event.ty === 'bid' && event.actor != null && event.actor === me;
  const change = (event.extended_ms ?? 0) - (event.cut_ms ?? 0);
  return (
    <li class={`log-${event.ty} ${mine ? 'mine' : ''}`} data-seq={event.seq}>
      <span class="log-text">{eventText(event, auction.currency, me)}</span>
      {event.ty === 'bid' && change !== 0 && (
        <span class={`log-cut ${change < 0 ? 'cut' : 'more'}`}>
          {formatShift(change)}
        </span>
      )}
    </li>
  );
}

export function personName(id: string | null | undefined, me: string | undefined): string {
  if (!id) return '–';
  if (id === me) return t('log.you');
  const [name, tail] = [withGuestLabel(id, sellerName(id)), tailIfAmbiguous(id)];
  return tail ? `${name}·${tail}` : name;
}

/** A seller's name stands alone: there is only one in a room. */
export function sellerName(id: string): string {
  return shownName(id) ?? t(isMember(id) ? 'person.member' : 'person.guest');
}

export function eventText(event: AuctionEvent, currency: string, me: string | undefined): string {
  const money = (n: number) => formatAmount(n, currency);
  switch (event.ty) {
    case 'open':
      return t('log.open', { amount: money(event.price) });
    case 'bid':
      if (event.leader && event.actor && event.leader !== event.actor) {
        const told = event.actor === me ? 'log.answeredYou' : event.leader === me ? 'log.answeredByYou' : 'log.answered';
        return t(told, { name: personName(event.actor, me), leader: personName(event.leader, me), amount: money(event.price) });
      }
      if (event.actor != null && event.actor === me) return t('log.bidYou', { amount: money(event.price) });
      return t('log.bid', { name: personName(event.actor, me), amount: money(event.price) });
    case 'raise':
      if (event.actor != null && event.actor === me) return t('log.raiseYou');
      return t('log.raise', { name: personName(event.actor, me) });
    case 'remove':
      return t('log.remove', { amount: money(event.price) });
    case 'pause':
      return t('log.pause', { left: formatSpan(event.left_ms ?? 0) });
    case 'resume':
      return t('log.resume');
    case 'extend':
      return t('log.extend', { time: formatSpan(event.dms ?? 0) });
    case 'held':
      return t('room.held');
    case 'stream':
      return event.node == null ? t('log.streamDown') : t('log.streamUp');
    case 'close':
      if (event.outcome === 'sold' && event.leader != null && event.leader === me) return t('log.soldYou', { amount: money(event.price) });
      if (event.outcome === 'sold') return t('log.sold', { name: personName(event.leader, me), amount: money(event.price) });
      return event.outcome === 'cancelled' ? t('log.cancelled') : t('log.unsold');
  }
}
