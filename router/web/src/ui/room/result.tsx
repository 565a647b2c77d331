/** How a lot ended, and the celebration when the user wins it. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Lot } from '../../core/show';
import { money, t } from '../../i18n';
import type { Room } from '../../state/room';
import { verdictText } from '../../state/verdicts';
import { Gavel, Trophy } from '../icons';
import { personName } from '../log';
import { progressOf, WinLink, WinStatus } from '../payments/win';
import { vibrate } from './feedback';

const CONFETTI = 36;
/** In a running show the celebration makes way for the video after this long. */
const CELEBRATION_MS = 8_000;

/** `isForfeited`: the user won, but the order was canceled. */
export function Outcome({
  lot,
  me,
  isForfeited = false,
}: {
  lot: Lot;
  me: string | undefined;
  isForfeited?: boolean;
}): VNode {
  const isMine = me !== undefined && lot.winner === me;
  const headline = isMine
    ? t(isForfeited ? 'room.lost' : 'room.won')
    : lot.outcome === 'sold'
      ? t('room.soldTo', { name: personName(lot.winner, me) })
      : t(lot.outcome === 'cancelled' ? 'room.cancelled' : 'room.unsold');
  const isWon = isMine && !isForfeited;
  return (
    <div
      class={isWon ? 'outcome won' : 'outcome'}
      data-testid="outcome"
      data-outcome={lot.outcome}
      data-winner={lot.winner ?? ''}
    >
      <span class="outcome-icon">{isWon ? <Trophy /> : <Gavel />}</span>
      <div>
        <h2 class="truncate">{headline}</h2>
        <p class="truncate">{lot.title}</p>
      </div>
      {lot.price != null && (
        <p class="price money" data-testid="price" data-minor={lot.price}>
          {money(lot.price, lot.currency)}
        </p>
      )}
    </div>
  );
}

/** What became of the user's last bid on a lot that has closed, unless that bid won it. */
export function LastBid({ room, namesLot }: { room: Room; namesLot?: boolean }): VNode | null {
  const [bid, auction] = [room.latest.value, room.auction.value];
  if (!bid || !auction) return null;
  const isAccepted = bid.status === 'accepted';
  if (isAccepted && auction.leader === room.me.value?.id && (auction.outcome ?? 'sold') === 'sold') return null;
  return (
    <p class="last-bid" role="status" data-testid="last-bid" data-status={bid.status}>
      {namesLot && `${auction.title}: `}
      {isAccepted && auction.outcome
        ? t('room.notWon', { amount: money(bid.amount, auction.currency) })
        : verdictText(bid, auction.currency)}
    </p>
  );
}

/** Celebrates wins that happen while it is mounted. It covers only the video, so the next lot stays open for bids. */
export function Celebration({ wins, isShowRunning }: { wins: Lot[]; isShowRunning: boolean }): VNode | null {
  const newest = wins.at(-1);
  const [dismissed, dismiss] = useState(newest?.auction);
  const lot = newest?.auction === dismissed ? undefined : newest;
  useEffect(() => {
    if (!lot) return undefined;
    vibrate('won');
    const timer = isShowRunning ? window.setTimeout(() => dismiss(lot.auction), CELEBRATION_MS) : undefined;
    return () => window.clearTimeout(timer);
  }, [lot?.auction]);
  if (!lot) return null;
  return (
    <section
      key={lot.auction}
      class="celebration"
      aria-label={t('room.won')}
      data-theme="dark"
      data-testid="celebration"
    >
      <div class="confetti" aria-hidden="true" hidden={progressOf(lot) === 'failed'}>
        {/* Multiples of irrational numbers scatter the pieces evenly without randomness. */}
        {Array.from({ length: CONFETTI }, (_, n) => (
          <i key={n} style={{ '--x': (n * 0.618) % 1, '--lag': (n * 0.414) % 1, '--hue': n * 47 }} />
        ))}
      </div>
      <div class="celebration-card">
        <span class="celebration-art">{lot.cover ? <img src={lot.cover} alt="" /> : <Trophy />}</span>
        <p class="celebration-title">{t('room.won')}</p>
        <p class="clamp">{lot.title}</p>
        <p class="price money">{money(lot.price, lot.currency)}</p>
        <WinStatus lot={lot} isShowRunning={isShowRunning} />
        <WinLink lot={lot} isShowRunning={isShowRunning} class="button big ink" />
        <button type="button" class="button ghost" onClick={() => dismiss(lot.auction)}>
          {t(isShowRunning ? 'room.keepWatching' : 'ui.close')}
        </button>
      </div>
    </section>
  );
}
