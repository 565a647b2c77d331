/** The lot controls under the camera: a running auction's price, clock and commands, and the result of one that has closed. */
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Auction, Outcome } from '../../core/types';
import { money, t, tn } from '../../i18n';
import { command } from '../../net/listings';
import { type Action, useAction } from '../../state/action';
import type { Room } from '../../state/room';
import { useSaleTerms } from '../../state/saleterms';
import { CountdownView } from '../countdown';
import { Cover } from '../cover';
import { Gavel, Pause, Play } from '../icons';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine, WarningBanner } from '../kit/states';
import { personName } from '../log';
import { sellerFees } from '../room/terms';
import { durationLabel } from './fields';
import { ReserveOf } from './reserve';

/** Lots up to this long are extended in smaller steps. */
const SHORT_LOT_MS = 60_000;

export function RunningLot({
  room,
  auction,
  cover,
  number,
}: {
  room: Room;
  auction: Auction;
  cover?: string | null;
  number?: string | undefined;
}): VNode {
  const action = useAction();
  const { id, phase, leader, bids } = auction;
  const leaderText = leader
    ? `${personName(leader, undefined)} · ${tn('studio.bidCount', bids)}`
    : t('room.leader.none');
  const extendMs = auction.duration_ms <= SHORT_LOT_MS ? 10_000 : 30_000;
  const send = (verb: 'pause' | 'resume' | 'extend', body = {}) => action.run(() => command(id, verb, body));
  return (
    <>
      <div class="desk-live">
        <div class="desk-lot">
          <span class="thumb">
            <Cover id={id} known={cover} />
            {number !== undefined && <span class="lot-number">{number}</span>}
          </span>
          <div>
            <h2 class="truncate">{auction.title}</h2>
            <p class="desk-price money" data-testid="price" data-minor={auction.price}>
              {money(bids > 0 ? auction.price : auction.start_price, auction.currency)}
            </p>
            <p class="desk-leader truncate" data-testid="leader">
              {room.isStale.value ? t('room.leader.unknown') : leaderText}
            </p>
            {auction.reserve_met != null && (
              <span class={`badge ${auction.reserve_met ? 'good' : 'warn'}`}>
                {t(auction.reserve_met ? 'room.reserve.met' : 'room.reserve.not')}
              </span>
            )}
            {auction.reserve_met != null && <ReserveOf id={id} currency={auction.currency} />}
          </div>
        </div>
        <CountdownView room={room} />
      </div>
      <div class="levers">
        {auction.frozen && <WarningBanner text={t('reason.frozen')} />}
        <ErrorLine problem={action.problem} />
        <div class="lever-row">
          {phase !== 'paused' && (
            <GuardedButton
              class="button soft"
              disabled={action.isBusy || phase !== 'live'}
              data-verb="pause"
              onClick={() => send('pause')}
            >
              <Pause />
              {t('studio.pause')}
            </GuardedButton>
          )}
          {phase === 'paused' && (
            <GuardedButton
              class="button"
              disabled={action.isBusy || auction.frozen}
              data-verb="resume"
              onClick={() => send('resume')}
            >
              <Play />
              {t('studio.resume')}
            </GuardedButton>
          )}
          <GuardedButton
            class="button soft"
            disabled={action.isBusy || phase !== 'live'}
            data-verb="extend"
            data-again
            onClick={() => send('extend', { ms: extendMs })}
          >
            {t('studio.extend', { n: extendMs / 1000 })}
          </GuardedButton>
          <CancelButton id={id} action={action} />
        </div>
      </div>
    </>
  );
}

export function CancelButton({ id, action }: { id: string; action: Action }): VNode {
  const [why, setWhy] = useState<string | undefined>(undefined);
  const confirm = () => {
    setWhy(undefined);
    action.run(() => command(id, 'cancel', { reason: why?.trim() }));
  };
  return (
    <>
      <button
        type="button"
        class="button ghost-danger"
        disabled={action.isBusy}
        data-testid="cancel"
        onClick={() => setWhy('')}
      >
        {t('studio.cancel')}
      </button>
      {why !== undefined && (
        <Confirm
          danger
          title={t('studio.cancelTitle')}
          text={t('studio.cancelText')}
          yes={t('studio.cancel')}
          no={t('studio.cancelNo')}
          onYes={confirm}
          onNo={() => setWhy(undefined)}
        >
          <div class="field">
            <label for="why">{t('studio.cancelReason')}</label>
            <input id="why" maxLength={200} value={why} onInput={(event) => setWhy(event.currentTarget.value)} />
          </div>
        </Confirm>
      )}
    </>
  );
}

interface PreparedLot {
  title: string;
  start_price: number;
  currency: string;
  duration_ms: number;
}

/** Renders nothing on a site that takes no fees. */
export function Commission({ lot }: { lot: Pick<Auction, 'id' | 'phase'> }): VNode | null {
  const terms = useSaleTerms(lot, 'seller');
  const fees = terms && sellerFees(terms).join(' ');
  return fees ? (
    <p class="hint" data-testid="commission">
      {fees}
    </p>
  ) : null;
}

export const termsLine = (lot: PreparedLot): string =>
  t('studio.terms', { amount: money(lot.start_price, lot.currency), duration: durationLabel(lot.duration_ms) });

interface UpcomingLotProps {
  lot: PreparedLot;
  label: string;
  cover: VNode;
  reserve?: VNode;
  action?: VNode;
}

export function UpcomingLot({ lot, label, cover, reserve, action }: UpcomingLotProps): VNode {
  return (
    <div class="desk-lot" data-testid="up-next">
      <span class="thumb">{cover}</span>
      <div>
        <p class="desk-label">{label}</p>
        <h2 class="truncate">{lot.title}</h2>
        <p class="desk-leader money">{termsLine(lot)}</p>
        {reserve}
      </div>
      {action}
    </div>
  );
}

interface ResultProps {
  outcome: Outcome;
  winner: string | null | undefined;
  winnerName?: string | null | undefined;
  price: number;
  currency: string;
  /** A second line, such as the lot's title. */
  detail?: ComponentChildren;
  children?: ComponentChildren;
}

export function LotResult({ outcome, winner, winnerName, price, currency, detail, children }: ResultProps): VNode {
  const isSold = outcome === 'sold';
  return (
    <div class="desk-result" role="status" data-testid="outcome" data-outcome={outcome} data-winner={winner ?? ''}>
      <Gavel />
      <div>
        <h2 class="truncate">
          {isSold && winner
            ? t('room.soldTo', { name: winnerName || personName(winner, undefined) })
            : t(`outcome.${outcome}`)}
        </h2>
        {detail}
      </div>
      {isSold && (
        <p class="desk-price money" data-testid="price" data-minor={price}>
          {money(price, currency)}
        </p>
      )}
      {children}
    </div>
  );
}
