/** Places, changes and withdraws the user's pre-bid: a hidden maximum that takes effect when the lot opens. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { fieldMoney } from '../../core/money';
import { checkPreBid } from '../../core/prebid';
import { isFarAbove } from '../../core/standing';
import { increment } from '../../core/terms';
import type { Auction, Problem } from '../../core/types';
import { isKey, locale, money, reason, t } from '../../i18n';
import { problemOf } from '../../net/api';
import { getPreBid, placePreBid, withdrawPreBid } from '../../net/prebids';
import { hasAccount, users } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { preBidChanges } from '../../state/prebids';
import { useSaleTerms } from '../../state/saleterms';
import { Check } from '../icons';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';
import { SignInButton } from './dock';
import { Readiness } from './readiness';
import { BidStepper } from './stepper';
import { TermsLine } from './terms';
import '../../styles/roomsheets.css';

/** The user may change the pre-bid on another device. */
const POLL_MS = 60_000;
/** After a request whose outcome is unknown. */
const RECHECK_MS = 5_000;

const mayHaveTakenEffect = ({ code }: Problem): boolean => code === 'unavailable' || code === 'timeout';

interface PreBidProps {
  auction: Auction;
  /** Called after a refusal, which may mean that the seller has edited the lot. */
  onRefused?: () => void;
  /** Reloads photos that are not pushed, and returns whether they have changed. The lot's version does not cover them. */
  refreshMedia?: () => Promise<boolean>;
}

/** Renders nothing for the lot's seller. */
export function PreBidSection(props: PreBidProps): VNode | null {
  const me = users.bidder.value?.id;
  if (me === props.auction.seller) return null;
  return (
    <section class="pre-bid" aria-label={t('room.preBid')} data-testid="pre-bid">
      {me === undefined ? <SignInButton guests={props.auction.guests} /> : <PreBidForm key={me} {...props} />}
      <p class="hint">{t('prebid.how')}</p>
    </section>
  );
}

/** Reads the shipping fee when the sheet opens, because the seller may have changed it since the room loaded. */
export function ScheduledPreBid({ auction }: { auction: Auction }): VNode {
  return (
    <>
      <TermsLine terms={useSaleTerms(auction)} />
      <PreBidSection auction={auction} />
    </>
  );
}

function refusalText(problem: Problem, { new_bidder_limit: limit, currency }: Auction, amount: number): string {
  if (problem.code === 'new_bidder_limit' && limit != null) {
    if (amount <= limit) return t('ready.totalLimit');
    return t(hasAccount.value ? 'ready.limit' : 'ready.guestLimit', { amount: money(limit, currency) });
  }
  const key = `prebid.refused.${problem.code}`;
  return isKey(key) ? t(key) : reason(problem.code, problem);
}

function inputError(text: string, auction: Auction): string {
  const { currency, min_next_bid: least, buy_now: buyNow } = auction;
  const checked = checkPreBid(text, auction);
  if (checked.ok) return '';
  if (checked.why === 'buy_now') return t('prebid.belowBuyNow', { amount: money(buyNow ?? 0, currency) });
  const amount = checked.why === 'low' ? money(least, currency) : fieldMoney(least, currency);
  return t(`amount.${checked.why}`, { amount });
}

function PreBidForm({ auction, onRefused, refreshMedia }: PreBidProps): VNode {
  const { id, version, currency, min_next_bid: least, increments } = auction;
  const [unanswered, setUnanswered] = useState(0);
  // An edit of the lot can discard its pre-bids, and an unanswered request may have changed this one.
  const {
    data: own,
    setData: setOwn,
    hasFailed,
    reload,
  } = usePolling(unanswered > 0 ? RECHECK_MS : POLL_MS, (signal) => getPreBid(id, signal), [id, version, unanswered]);
  const [text, setText] = useState('');
  const [isChecked, setChecked] = useState(false);
  const [unconfirmed, setUnconfirmed] = useState<{ amount: number; version: number } | undefined>(undefined);
  /** `null` for a withdrawal. */
  const [sentAmount, setSentAmount] = useState<number | null>(null);
  const [hasNewMedia, setHasNewMedia] = useState(false);
  const status = useRef<HTMLDivElement>(null);
  const { isBusy, problem, run } = useSingleAction();
  const send = (request: () => Promise<void>) =>
    run(() =>
      request()
        .catch((caught: unknown) => {
          if (mayHaveTakenEffect(problemOf(caught))) setUnanswered((count) => count + 1);
          else reload();
          onRefused?.();
          throw caught;
        })
        .finally(() => (preBidChanges.value += 1)),
    );
  const typed = checkPreBid(text, auction);
  const edit = (next: string) => {
    setText(next);
    setChecked(false);
  };
  const place = (bid: { amount: number; version: number }) =>
    send(async () => {
      setUnconfirmed(undefined);
      setSentAmount(bid.amount);
      const isChanged = (await refreshMedia?.()) ?? false;
      setHasNewMedia(isChanged);
      if (isChanged) return reload();
      setOwn(await placePreBid(id, bid.amount, bid.version));
      edit('');
    });
  const submit = (event: Event) => {
    event.preventDefault();
    setChecked(true);
    if (!typed.ok) return;
    const isLarge = isFarAbove(typed.minor, least, increment(increments, least));
    (isLarge ? setUnconfirmed : place)({ amount: typed.minor, version });
  };
  const withdraw = () =>
    send(async () => {
      setSentAmount(null);
      await withdrawPreBid(id);
      // The button that has the focus is about to disappear.
      status.current?.focus({ preventScroll: true });
      setOwn({ amount: null });
    });
  const held = own?.amount ?? undefined;
  const hasTakenEffect = Boolean(problem && mayHaveTakenEffect(problem) && own && (held ?? null) === sentAmount);
  useEffect(() => {
    if (!hasTakenEffect || isBusy) return;
    // Finishes the request as a success, which also clears its failure.
    send(async () => void (typed.ok && typed.minor === sentAmount && edit('')));
  }, [hasTakenEffect, isBusy]);
  const action = held === undefined ? 'place' : 'change';
  return (
    <>
      <div ref={status} role="status" tabIndex={-1} data-testid="own-pre-bid" data-minor={held}>
        {held !== undefined && <OwnPreBid amount={money(held, currency)} isBusy={isBusy} onWithdraw={withdraw} />}
        {hasFailed && !own && <p class="hint">{t('prebid.loadFailed')}</p>}
      </div>
      <Readiness guests={auction.guests} level={auction.bidder_level}>
        <form data-transient onSubmit={submit} noValidate>
          <BidStepper
            id="pre-bid"
            label={t('prebid.amount')}
            auction={auction}
            least={least}
            text={text}
            onText={edit}
            error={isChecked ? inputError(text, auction) : ''}
          />
          <GuardedButton
            meaning={version}
            type="submit"
            class="button big money"
            data-testid="place-pre-bid"
            aria-disabled={isBusy}
          >
            {typed.ok ? t(`prebid.${action}Amount`, { amount: money(typed.minor, currency) }) : t(`prebid.${action}`)}
          </GuardedButton>
        </form>
      </Readiness>
      {(problem || hasNewMedia) && !hasTakenEffect && (
        <ErrorLine text={problem ? refusalText(problem, auction, sentAmount ?? 0) : t('prebid.refused.stale')} />
      )}
      {unconfirmed && (
        <ConfirmLarge
          auction={auction}
          amount={unconfirmed.amount}
          onYes={() => place(unconfirmed)}
          onNo={() => setUnconfirmed(undefined)}
        />
      )}
    </>
  );
}

interface OwnPreBidProps {
  amount: string;
  isBusy: boolean;
  onWithdraw: () => void;
}

function OwnPreBid({ amount, isBusy, onWithdraw }: OwnPreBidProps): VNode {
  return (
    <p class="pre-bid-own money">
      <Check />
      <strong>{t('show.ownPreBid', { amount })}</strong>
      <GuardedButton class="link" data-testid="withdraw-pre-bid" aria-disabled={isBusy} onClick={onWithdraw}>
        {t('prebid.withdraw')}
      </GuardedButton>
    </p>
  );
}

interface ConfirmLargeProps {
  auction: Auction;
  amount: number;
  onYes: () => void;
  onNo: () => void;
}

function ConfirmLarge({ auction: { min_next_bid: least, currency }, amount, ...answers }: ConfirmLargeProps): VNode {
  const times = (amount / least).toLocaleString(locale.value, { maximumFractionDigits: 1 });
  return (
    <Confirm
      title={t('prebid.confirmTitle', { amount: money(amount, currency) })}
      yes={t('prebid.place')}
      no={t('room.confirmNo')}
      {...answers}
    >
      <p class="muted" data-testid="large-bid">
        {t('prebid.confirmText', { times, least: money(least, currency) })}
      </p>
    </Confirm>
  );
}
