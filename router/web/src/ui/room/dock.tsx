/** The dock of an auction that has not closed: the lot, its price and countdown, the user's standing, and the bid controls. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { SaleTerms } from '../../core/order';
import type { Auction } from '../../core/types';
import { money, reason, t, tn, withStrings } from '../../i18n';
import { hasAccount, renewStanding } from '../../net/session';
import { openSignIn } from '../../state/chrome';
import type { Room } from '../../state/room';
import { openSheet } from '../../state/sheets';
import { answeredText, refusalCode } from '../../state/verdicts';
import { Admission } from '../admission';
import { CountdownView } from '../countdown';
import { Cover } from '../cover';
import { Check, Up, Warning } from '../icons';
import { lazy } from '../kit/lazy';
import { Avatar } from '../kit/avatar';
import { userName } from '../kit/names';
import { personName } from '../log';
import { BidForm } from './bidform';
import { useBidFeedback } from './feedback';
import { Readiness } from './readiness';
import { ownArea, TermsLine } from './terms';

const Unserved = lazy(
  async () => (await withStrings(import('../shipping/unserved'), 'orders', 'zones', 'pages')).Unserved,
);

const VERDICT_VISIBLE_MS = 5_000;

interface DockProps {
  room: Room;
  auction: Auction;
  cover: string | null | undefined;
  terms: SaleTerms | undefined;
  /** The lot's position in its show. */
  position?: string;
  studioPath: string;
}

export function LotDock({ room, auction, cover, terms, position, studioPath }: DockProps): VNode {
  useBidFeedback(room);
  const { bids, currency, reserve_met: isReserveMet } = auction;
  const facts = [
    position,
    isReserveMet != null && t(isReserveMet ? 'room.reserve.met' : 'room.reserve.not'),
    bids > 0 && tn('room.bids', bids),
  ];
  return (
    <div class="dock-lot" data-running={auction.phase === 'live'} data-stale={room.isStale.value}>
      <button type="button" class="dock-item" onClick={() => openSheet('panel', 'details')}>
        <span class="thumb">
          <Cover id={auction.id} known={cover ?? null} />
        </span>
        <span class="dock-item-text">
          <strong class="clamp">{auction.title}</strong>
          <span class="dock-facts truncate">{facts.filter(Boolean).join(' · ')}</span>
        </span>
      </button>
      <div class="dock-price">
        <p class="dock-label">{t(bids > 0 ? 'room.price' : 'room.startPrice')}</p>
        <p key={auction.price} class="price money" data-testid="price" data-minor={auction.price}>
          {money(bids > 0 ? auction.price : auction.start_price, currency)}
        </p>
      </div>
      <CountdownView room={room} />
      <TermsLine terms={terms} />
      <Standing room={room} auction={auction} />
      <div class="dock-controls">
        <Controls room={room} auction={auction} terms={terms} studioPath={studioPath} />
      </div>
      <p class="bid-status" role="status" data-testid="bid-status">
        <BidStatus room={room} currency={currency} />
      </p>
    </div>
  );
}

function Controls({
  room,
  auction,
  terms,
  studioPath,
}: Pick<DockProps, 'room' | 'auction' | 'terms' | 'studioPath'>): VNode | null {
  const me = room.me.value;
  if (!me) return <SignInButton guests={auction.guests} />;
  if (me.id === auction.seller)
    return (
      <a class="button big soft" href={studioPath}>
        {t('room.toStudio')}
      </a>
    );
  if (room.standing.value.asGuest && auction.reserve_met !== false)
    return <p class="hint">{t('ready.leadsAsGuest')}</p>;
  const area = ownArea(terms);
  // A scheduled lot's sheet stays within reach, so that a pre-bid can be withdrawn.
  if (area && area.fee == null && auction.phase === 'live') return <Unserved />;
  return (
    <Readiness guests={auction.guests} level={auction.bidder_level}>
      {auction.phase === 'live' && (
        <Admission room={room} auction={auction}>
          <BidForm room={room} auction={auction} />
        </Admission>
      )}
      {auction.phase === 'scheduled' && !auction.approval && (
        <button type="button" class="button big" data-testid="open-lot" onClick={() => openSheet('lot', auction.id)}>
          {t('room.preBid')}
        </button>
      )}
    </Readiness>
  );
}

/** `guests`: whether a guest could bid. */
export const SignInButton = ({ guests }: { guests: boolean }): VNode => (
  <button
    type="button"
    class="button big"
    data-testid="room-signin"
    onClick={() => openSignIn(guests ? {} : { accountOnly: true, text: t('room.noGuests') })}
  >
    {t('room.signinToBid')}
  </button>
);

function Standing({ room, auction }: { room: Room; auction: Auction }): VNode {
  const { is, max } = room.standing.value;
  const { leader, currency } = auction;
  const name = personName(leader, undefined);
  if (room.isStale.value) {
    return (
      <div class="dock-standing">
        <p class="leader unknown" role="alert" data-testid="leader" data-standing="unknown">
          <Warning />
          <span class="truncate">{t('room.leader.unknown')}</span>
        </p>
      </div>
    );
  }
  return (
    <div class="dock-standing">
      <p key={is} class={`leader ${is === 'leading' ? 'you' : is}`} data-testid="leader" data-standing={is}>
        {is === 'leading' ? (
          <Check />
        ) : is === 'outbid' ? (
          <Up />
        ) : (
          leader && <Avatar id={leader} name={userName(leader)} size={20} />
        )}
        <span class="truncate">
          {is === 'leading'
            ? t('room.leader.you')
            : is === 'outbid'
              ? t('room.outbid', { name })
              : leader
                ? t('room.leader.other', { name })
                : t('room.leader.none')}
        </span>
      </p>
      {max !== undefined && (
        <p class="dock-max money" data-testid="maximum">
          {t('room.maxHeld', { amount: money(max, currency) })}
        </p>
      )}
    </div>
  );
}

/** The newest bid's progress. A bid without a verdict is never called failed, and an accepted one is mentioned only while it leads. */
function BidStatus({ room, currency }: { room: Room; currency: string }): VNode | null {
  const bid = room.latest.value;
  const [expired, expire] = useState<string | undefined>(undefined);
  useEffect(() => {
    const timer =
      bid && bid.status !== 'sending' ? window.setTimeout(() => expire(bid.id), VERDICT_VISIBLE_MS) : undefined;
    return () => window.clearTimeout(timer);
  }, [bid?.id, bid?.status]);
  const code = bid && refusalCode(bid);
  const limit = code === 'new_bidder_limit' ? room.auction.value?.new_bidder_limit : undefined;
  // An order that was paid since the token was issued may have lifted the limit.
  useEffect(() => void (limit != null && hasAccount.peek() && renewStanding()), [bid?.id, limit]);
  // The edge has overridden the token. A new one makes the room show the cause in place of the bid controls.
  const isOverridden = code === 'suspended' || code === 'needs_card';
  useEffect(() => void (isOverridden && hasAccount.peek() && renewStanding()), [bid?.id, isOverridden]);
  // A verdict stays for as long as it describes the current price, and at least long enough to be read.
  if (!bid || (bid.id === expired && bid.verdict !== undefined && bid.verdict.price !== room.auction.value?.price))
    return null;
  const amount = money(bid.amount, currency);
  if (bid.status === 'sending') {
    const isSlow = bid.tries > 1 || room.connection.isSilent.value;
    return (
      <span class={isSlow ? 'sending' : 'sending quiet'}>
        {t(isSlow ? 'room.resending' : 'room.sending', { amount })}
      </span>
    );
  }
  if (limit != null && bid.amount <= limit) return <span class="refused">{t('ready.totalLimit')}</span>;
  if (limit != null)
    return (
      <span class="refused">
        {t(hasAccount.value ? 'ready.limit' : 'ready.guestLimit', { amount: money(limit, currency) })}
      </span>
    );
  if (code === 'expired' && room.feed.value.events.some(({ ty }) => ty === 'remove'))
    return <span class="refused">{t('room.removed')}</span>;
  if (bid.status === 'refused') return <span class="refused">{reason(code, bid.problem)}</span>;
  const answered = answeredText(bid, room.me.value?.id);
  if (answered) return <span class="refused">{answered}</span>;
  return room.standing.value.is === 'leading' ? (
    <span class="accepted quiet">{t(bid.max ? 'room.maxIn' : 'room.accepted', { amount })}</span>
  ) : null;
}
