/** The bid controls: the next bid in one tap, a custom or max bid, and buy now. */
import type { VNode } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { groupDigits, parseMoney, plainMoney } from '../../core/money';
import { isFarAbove } from '../../core/standing';
import { increment, rushCut } from '../../core/terms';
import type { Auction } from '../../core/types';
import { locale, money, t } from '../../i18n';
import type { Room } from '../../state/room';
import { AmountInput } from '../amount';
import { Bolt, Check, Close } from '../icons';
import { Confirm } from '../kit/dialog';
import { formatSpan } from '../words';

/** A tap this soon after a jump of the price was probably aimed at the old price. */
const REACTION_MS = 300;
/** A rise of up to this many increments is no jump, because the price always moves in a busy room. */
const JUMP_INCREMENTS = 5;
const CUT_REFRESH_MS = 500;
const CUT_SHOWN_MIN_MS = 50;
/** The suggested bids, in increments above the minimum bid. */
const SUGGESTIONS = [1, 4, 9];

interface LotProps { room: Room; auction: Auction }
interface Offer { amount: number; isMax: boolean }

export function BidForm({ room, auction }: LotProps): VNode {
  const [isCustomOpen, setCustomOpen] = useState(false);
  const [unconfirmed, setUnconfirmed] = useState<Offer | undefined>(undefined);
  const [text, setText] = useState('');
  const { least, buy_now: buyNow, currency } = auction;
  const isBusy = room.pending.value !== undefined || room.isBehind.value;
  const isLeading = room.standing.value.is === 'leading';
  const buysNow = (amount: number) => buyNow != null && amount >= buyNow;
  const place = ({ amount, isMax }: Offer) => {
    if (buyNow != null && buysNow(amount)) room.bid(buyNow);
    else room.bid(amount, isMax);
    setUnconfirmed(undefined);
  };
  const placeCustom = (offer: Offer) => {
    place(offer);
    setText('');
    setCustomOpen(false);
  };
  const submit = (offer: Offer) => {
    const needsConfirmation = buysNow(offer.amount) || isFarAbove(offer.amount, least, increment(auction.increments, auction.price));
    (needsConfirmation ? setUnconfirmed : placeCustom)(offer);
  };
  const bidNext = () => (buysNow(least) ? setUnconfirmed : place)({ amount: least, isMax: false });
  return (
    <div class="bid-form" data-custom={isCustomOpen}>
      <div class="bid-row">
        <button type="button" class="button soft custom-toggle" aria-expanded={isCustomOpen} data-testid="custom-bid" onClick={() => setCustomOpen(!isCustomOpen)}>
          {isCustomOpen ? <><Close /><span class="quiet">{t('ui.close')}</span></> : t(isLeading ? 'room.maxShort' : 'room.custom')}
        </button>
        <BidButton room={room} auction={auction} state={isBusy ? 'busy' : isLeading ? 'leading' : 'ready'} onBid={bidNext} />
      </div>
      <CustomBid room={room} auction={auction} isOpen={isCustomOpen} isBusy={isBusy} text={text} onText={setText} onSubmit={submit} />
      {buyNow != null && (
        <button type="button" class="button outline buy-now" disabled={isBusy} data-testid="buy-now" onClick={() => setUnconfirmed({ amount: buyNow, isMax: false })}>
          {t('room.buyNow', { amount: money(buyNow, currency) })}
        </button>
      )}
      {unconfirmed && <ConfirmBid auction={auction} offer={unconfirmed} onYes={() => placeCustom(unconfirmed)} onNo={() => setUnconfirmed(undefined)} />}
    </div>
  );
}

function ConfirmBid({ auction, offer, ...answers }: { auction: Auction; offer: Offer; onYes: () => void; onNo: () => void }): VNode {
  const { buy_now: buyNow, currency, least } = auction;
  if (buyNow != null && offer.amount >= buyNow) {
    return <Confirm title={t('room.buyTitle', { amount: money(buyNow, currency) })} text={t('room.buyAsk')} yes={t('room.buyYes')} no={t('room.buyNo')} {...answers} />;
  }
  const title = t(offer.isMax ? 'room.confirmMaxTitle' : 'room.confirmTitle', { amount: money(offer.amount, currency) });
  const times = (offer.amount / least).toLocaleString(locale.value, { maximumFractionDigits: 1 });
  return (
    <Confirm title={title} yes={t('room.confirmYes')} no={t('room.confirmNo')} {...answers}>
      <p class="muted" data-testid="large-bid">{t('room.confirmText', { times, least: money(least, currency) })}</p>
    </Confirm>
  );
}

/** It uses `aria-disabled`, because a disabled button would lose the keyboard focus between bids. */
function BidButton({ room, auction, state, onBid }: LotProps & { state: 'ready' | 'busy' | 'leading'; onBid: () => void }): VNode {
  const { least } = auction;
  // A button that has just appeared is unsteady too: the tap was aimed at what stood in its place.
  const [seenLeast, setSeenLeast] = useState(-Infinity);
  // The timer is not cancelled by the next change, so `seenLeast` trails the price even while it keeps moving.
  useEffect(() => void window.setTimeout(() => setSeenLeast(least), REACTION_MS), [least]);
  const isSteady = least - seenLeast <= JUMP_INCREMENTS * increment(auction.increments, auction.price);
  const tap = () => {
    if (!isSteady) setSeenLeast(least);
    else if (state === 'ready') onBid();
  };
  return (
    <button type="button" class="button bid-now" aria-disabled={state !== 'ready' || !isSteady} data-testid="bid-now" data-state={state} data-minor={least} onClick={tap}>
      {state === 'busy' && <span class="spinner" aria-hidden="true" />}
      {state === 'leading' ? <><Check /><span class="money">{t('room.yourBid', { amount: money(auction.price, auction.currency) })}</span></> : (
        <span class="bid-now-text">
          <span class="money">{t('room.bidNow', { amount: money(least, auction.currency) })}</span>
          {auction.rush && <CutPreview room={room} auction={auction} />}
        </span>
      )}
    </button>
  );
}

/** The time that the next bid would cut. It shrinks with the time left. */
function CutPreview({ room, auction }: LotProps): VNode | null {
  const [, refresh] = useState(0);
  useEffect(() => {
    const timer = window.setInterval(() => refresh((count) => count + 1), CUT_REFRESH_MS);
    return () => window.clearInterval(timer);
  }, []);
  const cutMs = auction.rush ? rushCut(auction.rush, auction.bids > 0 ? auction.price : auction.start_price, auction.least, room.left() ?? 0) : 0;
  return cutMs < CUT_SHOWN_MIN_MS ? null : <span class="bid-now-cut money"><Bolt />{t('room.bidCut', { time: formatSpan(cutMs) })}</span>;
}

/** Cancelling mousedown keeps the focus in the field, and so the keyboard open. */
const keepFocus = (event: Event): void => event.preventDefault();

interface CustomBidProps extends LotProps { isOpen: boolean; isBusy: boolean; text: string; onText: (text: string) => void; onSubmit: (offer: Offer) => void }

function CustomBid({ room, auction, isOpen, isBusy, text, onText, onSubmit }: CustomBidProps): VNode {
  const [wantsMax, setWantsMax] = useState(false);
  const [error, setError] = useState('');
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => void (isOpen && input.current?.focus()), [isOpen]);
  const { currency } = auction;
  const standing = room.standing.value;
  // The leader can only raise their max bid. A plain bid would raise the price against nobody.
  const isMax = wantsMax || standing.is === 'leading';
  const least = standing.max === undefined ? auction.least : standing.max + 1;
  const step = increment(auction.increments, auction.price);
  const base = standing.max ?? auction.least;
  const edit = (next: string) => {
    onText(next);
    setError('');
  };
  const submit = (event: Event) => {
    event.preventDefault();
    const parsed = parseMoney(text, currency);
    if (!parsed.ok) setError(t(`amount.${parsed.why}`, { amount: groupDigits(plainMoney(auction.least, currency)) }));
    else if (parsed.minor < least) setError(t(standing.max === undefined ? 'amount.low' : 'amount.lowMax', { amount: money(base, currency) }));
    else if (!isBusy) onSubmit({ amount: parsed.minor, isMax });
  };
  return (
    <form class="custom-bid" onSubmit={submit} noValidate>
      <div class="row">
        <AmountInput id="amount" inputRef={input} currency={currency} value={text} onValue={edit} enterkeyhint="go" aria-label={t('room.customLabel')}
          placeholder={t('room.customHint', { amount: money(standing.max === undefined ? least : base + step, currency) })} aria-invalid={error !== ''} aria-describedby={error ? 'amount-error' : undefined} />
        {/* A phone's numeric keyboard has no 만. */}
        {locale.value === 'ko-KR' && currency === 'KRW' && (
          <button type="button" class="button soft" data-testid="ten-thousand" onMouseDown={keepFocus} onClick={() => edit(text.includes('만') ? text : `${text}만`)}>만</button>
        )}
        <button type="submit" class="button ink" disabled={isBusy}>{t(isMax ? 'room.maxGo' : 'room.customGo')}</button>
      </div>
      {error && <p class="field-error" id="amount-error" role="alert">{error}</p>}
      <div class="chips">
        {SUGGESTIONS.map((steps) => base + steps * step).map((amount, index) => (
          <button key={index} type="button" class="chip money" onMouseDown={keepFocus} onClick={() => edit(groupDigits(plainMoney(amount, currency)))}>{money(amount, currency)}</button>
        ))}
      </div>
      <label class="check" onMouseDown={keepFocus}>
        <input id="max" type="checkbox" checked={isMax} disabled={standing.is === 'leading'} aria-describedby="max-hint" onChange={(event) => setWantsMax(event.currentTarget.checked)} />
        {t('room.max')}
      </label>
      <p class="hint" id="max-hint" hidden={!isMax}>{t('room.maxHint')}</p>
    </form>
  );
}
