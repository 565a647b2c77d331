/** The bid controls: the next bid in one tap, a custom bid, which is a max bid by default, and buy now. */
import type { RefObject, VNode } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { fieldMoney, parseMoney } from '../../core/money';
import { isFarAbove } from '../../core/standing';
import { increment, rushCut } from '../../core/terms';
import type { Auction } from '../../core/types';
import { locale, money, t } from '../../i18n';
import { startBidding } from '../../state/bidding';
import { judgeBid } from '../../state/frameage';
import type { Room } from '../../state/room';
import { toast } from '../../state/toast';
import { Bolt, Check, Close, Forward } from '../icons';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { formatSpan } from '../words';
import { slidesToBid, useSlide } from './slide';
import { BidStepper, keepFocus } from './stepper';

/** A tap this soon after a change of the bid button was probably aimed at what it showed before. */
const REACTION_MS = 300;
/** A rise of up to this many increments is no jump, because the price always moves in a busy room. */
const JUMP_INCREMENTS = 5;
const HOLD_POLL_MS = 50;
const CUT_REFRESH_MS = 500;
const CUT_SHOWN_MIN_MS = 50;
/** The suggested bids, in increments above the minimum bid. */
const SUGGESTIONS = [1, 4, 9];

interface LotProps {
  room: Room;
  auction: Auction;
}
interface Offer {
  amount: number;
  isMax: boolean;
  /** It was made while the video was undated, or had not reached the start of this lot. */
  isAheadOfVideo?: boolean;
  isLarge?: boolean;
}

interface CustomBid {
  text: string;
  isMax: boolean;
  /** Undefined while the text is not an amount. */
  offer: Offer | undefined;
  error: string;
  edit: (text: string) => void;
  setWantsMax: (wantsMax: boolean) => void;
  /** Returns the offer if it can be placed, and otherwise sets `error`. */
  validate: () => Offer | undefined;
}

/** The buy-now price if `amount` reaches it. No more than that is ever bid. */
const buyNowAt = ({ buy_now: buyNow }: Auction, amount: number): number | undefined =>
  buyNow != null && amount >= buyNow ? buyNow : undefined;

function useCustomBid(room: Room, auction: Auction): CustomBid {
  const [text, setText] = useState('');
  const [wantsMax, setWantsMax] = useState(true);
  const [error, setError] = useState('');
  const { currency } = auction;
  const { is, max } = room.standing.value;
  // The leader can only raise their max bid. A plain bid would raise the price against nobody.
  const isMax = wantsMax || is === 'leading';
  const parsed = parseMoney(text, currency);
  const offer = parsed.ok ? { amount: parsed.minor, isMax } : undefined;
  const edit = (next: string) => {
    setText(next);
    setError('');
  };
  const validate = () => {
    const problem = !parsed.ok
      ? t(`amount.${parsed.why}`, { amount: fieldMoney(auction.min_next_bid, currency) })
      : parsed.minor < (max === undefined ? auction.min_next_bid : max + 1)
        ? t(max === undefined ? 'amount.low' : 'amount.lowMax', {
            amount: money(max ?? auction.min_next_bid, currency),
          })
        : '';
    setError(problem);
    return problem ? undefined : offer;
  };
  return { text, isMax, offer, error, edit, setWantsMax, validate };
}

/** Keeps an offer for a moment, then passes it to the latest `retry`. Leaving the lot discards it, and says so. */
function useHeldOffer(
  currency: string,
  retry: (offer: Offer) => void,
): { isHeld: boolean; hold: (offer: Offer) => void } {
  const [held, setHeld] = useState<Offer | undefined>(undefined);
  const latest = useRef({ retry, held });
  latest.current = { retry, held };
  useLayoutEffect(
    () => () => {
      const discarded = latest.current.held;
      if (discarded) toast(t('room.notPlaced', { amount: money(discarded.amount, currency) }));
    },
    [],
  );
  useLayoutEffect(() => {
    if (!held) return undefined;
    const timer = window.setTimeout(() => {
      setHeld(undefined);
      latest.current.retry({ ...held });
    }, HOLD_POLL_MS);
    return () => window.clearTimeout(timer);
  }, [held]);
  return { isHeld: held !== undefined, hold: setHeld };
}

/** Returns a ref for the custom bid's toggle, which takes the focus that the closing panel would drop. */
function useToggleFocus(isOpen: boolean): RefObject<HTMLButtonElement | null> {
  const toggle = useRef<HTMLButtonElement>(null);
  const wasOpen = useRef(false);
  useLayoutEffect(() => {
    if (wasOpen.current && document.activeElement?.matches('body, .custom-bid *')) toggle.current?.focus();
    wasOpen.current = isOpen;
  }, [isOpen]);
  return toggle;
}

export function BidForm({ room, auction }: LotProps): VNode {
  const [isCustomOpen, setCustomOpen] = useState(false);
  const [hasFocus, setHasFocus] = useState(false);
  const [unconfirmed, setUnconfirmed] = useState<Offer | undefined>(undefined);
  const custom = useCustomBid(room, auction);
  const [shownAt] = useState(() => performance.now());
  // Frozen video may never reach this lot, and a bidder who has confirmed its name must not lose time on every bid.
  const hasConfirmedLot = useRef(false);
  const { min_next_bid: least, buy_now: buyNow, currency } = auction;
  const { isHeld, hold } = useHeldOffer(currency, (offer) => decide(offer));
  const isBusy = isHeld || room.pending.value !== undefined || room.isBehind.value;
  const isLeading = room.standing.value.is === 'leading';
  const isTyped = custom.text !== '';
  const isOpen = isCustomOpen || isTyped;
  // A leader who may have been outbid unseen is neither shown as leading nor invited to raise their own price.
  const leaderState = room.isStale.value ? 'busy' : 'leading';
  const isEngaged =
    isOpen ||
    hasFocus ||
    isLeading ||
    unconfirmed !== undefined ||
    room.latest.value !== undefined ||
    room.ownBids.value.hasBid;
  useEffect(() => (isEngaged ? startBidding() : undefined), [isEngaged]);
  const toggle = useToggleFocus(isOpen);
  const closeCustom = () => {
    custom.edit('');
    setCustomOpen(false);
  };
  const place = ({ amount, isMax, isAheadOfVideo }: Offer) => {
    if (isAheadOfVideo) hasConfirmedLot.current = true;
    const price = buyNowAt(auction, amount);
    room.bid(price ?? amount, isMax && price === undefined);
    setUnconfirmed(undefined);
    closeCustom();
  };
  const decide = (offer: Offer): void => {
    const verdict = hasConfirmedLot.current ? 'place' : judgeBid(shownAt);
    if (verdict === 'hold') return hold(offer);
    const isLarge = isFarAbove(offer.amount, least, increment(auction.increments, auction.price));
    const isAheadOfVideo = verdict === 'confirm';
    if (isLarge || isAheadOfVideo || buyNowAt(auction, offer.amount) !== undefined)
      setUnconfirmed({ ...offer, isLarge, isAheadOfVideo });
    else place(offer);
  };
  const submit = (offer: Offer | undefined) => {
    if (offer && !isBusy) decide(offer);
  };
  const submitCustom = () => submit(custom.validate());
  return (
    <div
      class="bid-form"
      data-custom={isOpen}
      onFocusIn={() => setHasFocus(true)}
      onFocusOut={() => setHasFocus(false)}
    >
      <div class="bid-row">
        <button
          ref={toggle}
          type="button"
          class="button soft custom-toggle"
          aria-expanded={isOpen}
          data-testid="custom-bid"
          onClick={() => (isOpen ? closeCustom() : setCustomOpen(true))}
        >
          {isOpen ? (
            <>
              <Close />
              <span class="quiet">{t('ui.close')}</span>
            </>
          ) : (
            t(isLeading ? 'room.maxShort' : 'room.custom')
          )}
        </button>
        <BidButton
          room={room}
          auction={auction}
          state={isBusy ? 'busy' : isLeading && !isTyped ? leaderState : 'ready'}
          mode={unconfirmed ? 'confirming' : isTyped ? 'typed' : 'next'}
          offer={isTyped ? custom.offer : { amount: least, isMax: false }}
          onBid={isTyped ? submitCustom : submit}
        />
      </div>
      <CustomBidPanel room={room} auction={auction} custom={custom} takesFocus={isCustomOpen} onSubmit={submitCustom} />
      {buyNow != null && (
        <button
          type="button"
          class="button outline buy-now"
          disabled={isBusy}
          data-testid="buy-now"
          onClick={() => submit({ amount: buyNow, isMax: false })}
        >
          {t('room.buyNow', { amount: money(buyNow, currency) })}
        </button>
      )}
      {unconfirmed && (
        <ConfirmBid
          auction={auction}
          offer={unconfirmed}
          onYes={() => place(unconfirmed)}
          onNo={() => setUnconfirmed(undefined)}
        />
      )}
    </div>
  );
}

function ConfirmBid({
  auction,
  offer,
  ...answers
}: {
  auction: Auction;
  offer: Offer;
  onYes: () => void;
  onNo: () => void;
}): VNode {
  const { currency, min_next_bid: least } = auction;
  const buyNow = buyNowAt(auction, offer.amount);
  const videoWarning = offer.isAheadOfVideo && (
    <p class="muted" data-testid="early-bid">
      {t('video.behindLot', { title: auction.title })}
    </p>
  );
  if (buyNow !== undefined) {
    return (
      <Confirm
        title={t('room.buyTitle', { amount: money(buyNow, currency) })}
        text={t('room.buyAsk')}
        yes={t('room.buyYes')}
        no={t('room.buyNo')}
        {...answers}
      >
        {videoWarning}
      </Confirm>
    );
  }
  const title = t(offer.isMax ? 'room.confirmMaxTitle' : 'room.confirmTitle', {
    amount: money(offer.amount, currency),
  });
  const times = (offer.amount / least).toLocaleString(locale.value, { maximumFractionDigits: 1 });
  return (
    <Confirm title={title} yes={t('room.confirmYes')} no={t('room.confirmNo')} {...answers}>
      {offer.isLarge && (
        <p class="muted" data-testid="large-bid">
          {t('room.confirmText', { times, least: money(least, currency) })}
        </p>
      )}
      {videoWarning}
    </Confirm>
  );
}

function offerLabel(auction: Auction, offer: Offer | undefined): string {
  if (!offer) return t('room.customGo');
  const buyNow = buyNowAt(auction, offer.amount);
  return t(buyNow !== undefined ? 'room.buyNow' : offer.isMax ? 'room.maxGo' : 'room.bidNow', {
    amount: money(buyNow ?? offer.amount, auction.currency),
  });
}

interface BidButtonProps extends LotProps {
  state: 'ready' | 'busy' | 'leading';
  /** Whether it offers the minimum bid or the typed amount, or lies behind a confirmation. */
  mode: 'next' | 'typed' | 'confirming';
  offer: Offer | undefined;
  onBid: (offer: Offer | undefined) => void;
}

/** A rising price is no change of meaning, or a busy room would keep the button disabled. A jump costs at most one tap. */
function BidButton({ room, auction, state, mode, offer, onBid }: BidButtonProps): VNode {
  const { min_next_bid: least } = auction;
  const [seenLeast, setSeenLeast] = useState(least);
  // The timer is not cancelled by the next change, so `seenLeast` trails the price even while it keeps moving.
  useEffect(() => void window.setTimeout(() => setSeenLeast(least), REACTION_MS), [least]);
  const hasJumped =
    mode === 'next' && least - seenLeast > JUMP_INCREMENTS * increment(auction.increments, auction.price);
  const slide = useSlide();
  const isSlider = slidesToBid.value && state !== 'leading';
  const tap = ({ detail }: MouseEvent) => {
    if (isSlider && detail > 0) return;
    if (hasJumped) setSeenLeast(least);
    else if (state === 'ready') onBid(offer);
  };
  return (
    <GuardedButton
      meaning={mode}
      settleMs={REACTION_MS}
      class="button bid-now"
      aria-disabled={state !== 'ready' || hasJumped}
      data-testid="bid-now"
      data-state={state}
      data-minor={offer?.amount}
      onMouseDown={mode === 'typed' ? keepFocus : undefined}
      onClick={tap}
      data-slider={isSlider}
      {...(isSlider && slide)}
    >
      {isSlider && (
        <span class="bid-knob">
          <Forward />
        </span>
      )}
      {state === 'busy' && <span class="spinner" aria-hidden="true" />}
      {state === 'leading' ? (
        <>
          <Check />
          <span class="money">{t('room.yourBid', { amount: money(auction.price, auction.currency) })}</span>
        </>
      ) : (
        <span class="bid-now-text">
          <span class="money">{offerLabel(auction, offer)}</span>
          {auction.rush && offer?.isMax === false && buyNowAt(auction, offer.amount) === undefined && (
            <CutPreview room={room} auction={auction} amount={offer.amount} />
          )}
        </span>
      )}
    </GuardedButton>
  );
}

/** The time that a bid of `amount` would cut. It shrinks with the time left. */
function CutPreview({ room, auction, amount }: LotProps & { amount: number }): VNode | null {
  const [, refresh] = useState(0);
  useEffect(() => {
    const timer = window.setInterval(() => refresh((count) => count + 1), CUT_REFRESH_MS);
    return () => window.clearInterval(timer);
  }, []);
  const cutMs =
    auction.rush && amount >= auction.min_next_bid
      ? rushCut(
          auction.rush,
          auction.bids > 0 ? auction.price : auction.start_price,
          amount,
          (!room.isStale.value && room.left()) || 0,
        )
      : 0;
  return cutMs < CUT_SHOWN_MIN_MS ? null : (
    <span class="bid-now-cut money">
      <Bolt />
      {t('room.bidCut', { time: formatSpan(cutMs) })}
    </span>
  );
}

/** It has no button of its own: the bid button or Enter submits it. */
function CustomBidPanel({
  room,
  auction,
  custom,
  takesFocus,
  onSubmit,
}: LotProps & { custom: CustomBid; takesFocus: boolean; onSubmit: () => void }): VNode {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => void (takesFocus && input.current?.focus()), [takesFocus]);
  const { text, isMax, error, edit, setWantsMax } = custom;
  const { currency } = auction;
  const standing = room.standing.value;
  const step = increment(auction.increments, auction.price);
  const base = standing.max ?? auction.min_next_bid;
  const submit = (event: Event) => {
    event.preventDefault();
    onSubmit();
  };
  return (
    <form data-transient class="custom-bid" onSubmit={submit} noValidate>
      <BidStepper
        id="amount"
        label={t('room.customLabel')}
        auction={auction}
        inputRef={input}
        text={text}
        onText={edit}
        least={standing.max === undefined ? base : base + step}
        error={error}
      />
      <div class="chips">
        {SUGGESTIONS.map((steps) => base + steps * step).map((amount, index) => (
          <button
            key={index}
            type="button"
            class="chip money"
            onMouseDown={keepFocus}
            onClick={() => edit(fieldMoney(amount, currency))}
          >
            {money(amount, currency)}
          </button>
        ))}
      </div>
      <label class="check" onMouseDown={keepFocus}>
        <input
          id="max"
          type="checkbox"
          checked={isMax}
          disabled={standing.is === 'leading'}
          aria-describedby="max-hint"
          onChange={(event) => setWantsMax(event.currentTarget.checked)}
        />
        {t('room.max')}
      </label>
      <p class="hint" id="max-hint" hidden={!isMax}>
        {t('room.maxHint')}
      </p>
    </form>
  );
}
