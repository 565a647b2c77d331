/** Takes the place of the bid controls until the user may bid, and leads them there without leaving the room. */
import type { ComponentChildren, VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { type BidderLevel, obstacleFor } from '../../core/bidders';
import { href } from '../../core/routes';
import { claimsOf } from '../../core/token';
import { t, when } from '../../i18n';
import { getOwnRecord } from '../../net/bidders';
import { getOrderPage } from '../../net/orders';
import { hasAccount, renewStanding, session } from '../../net/session';
import { openSignIn, walletRequest } from '../../state/chrome';
import { usePolling } from '../../state/polling';
import { useSignInFor } from '../../state/intent';
import { usePaymentSetup } from '../../state/payments';
import { CreditCard } from '../icons';

const SUSPENSION_POLL_MS = 15_000;

interface ReadinessProps {
  guests: boolean;
  level: BidderLevel | null | undefined;
  children: ComponentChildren;
}

export function Readiness({ guests, level, children }: ReadinessProps): VNode {
  const own = session('bidder').value;
  const obstacle = own && obstacleFor({ guests, bidder_level: level ?? null }, own.user.id, own.token);
  if (!obstacle) return <>{children}</>;
  if (obstacle === 'suspended') return <Suspension />;
  if (obstacle === 'sign_in') {
    return (
      <button
        type="button"
        class="button big"
        data-testid="account-needed"
        data-get-ready={obstacle}
        onClick={() => openSignIn({ accountOnly: true, text: t('room.noGuests') })}
      >
        {t('room.accountToBid')}
      </button>
    );
  }
  const needs = level === 'card' ? 'card' : 'address';
  return (
    <button
      type="button"
      class="button big"
      data-testid="wallet-needed"
      data-get-ready={obstacle}
      onClick={() => (walletRequest.value = needs)}
    >
      {t(`ready.${needs}`)}
    </button>
  );
}

const openCardSheet = (): void => void (walletRequest.value = 'card');

/** Offers to save a card where bidding does not require one, so that a win needs no checkout. */
export function CardPrompt(): VNode | null {
  const own = session('bidder').value;
  const hasCard = own && claimsOf(own.token)?.bidding?.includes('card');
  const signIn = useSignInFor('card', () => hasCard || openCardSheet());
  const askForCard = () => (hasAccount.value ? openCardSheet() : signIn({ text: t('ready.cardNeedsAccount') }));
  if (!usePaymentSetup()?.saves_cards || !own || hasCard) return null;
  return (
    <button type="button" class="button small room-wins card-prompt" data-testid="card-prompt" onClick={askForCard}>
      <CreditCard />
      {t('ready.saveCard')}
    </button>
  );
}

/** Says why a win stops its buyer. Until the order has loaded, the cause is unknown. */
function UnpaidWin({ lot }: { lot: string }): VNode {
  const { data: order } = usePolling(SUSPENSION_POLL_MS, (signal) => getOrderPage(lot, 'bidder', { signal }), [lot]);
  const hasFailed = order !== undefined && !order.payment_hold;
  const wait = order?.payment_hold === 'buyer_limit' ? 'ready.overLimit' : 'ready.unpaidWin';
  return (
    <p class="banner warn" role="status" data-testid={hasFailed ? 'failed-charge' : 'waiting-charge'}>
      <span>
        {t(hasFailed ? 'ready.failedCharge' : wait)}{' '}
        <a class="link" href={href({ page: 'order', id: lot })}>
          {t(hasFailed ? 'ready.payNow' : 'order.view')}
        </a>
      </span>
    </p>
  );
}

function Suspension(): VNode {
  const { data: record } = usePolling(SUSPENSION_POLL_MS, getOwnRecord, []);
  const untilMs = record?.suspended_until_ms;
  const [unpaid, isCardBlocked] = [record?.failed_charges?.[0], record?.shared_card?.blocked];
  const isOver = record !== undefined && untilMs == null && !unpaid && !isCardBlocked;
  useEffect(() => void (isOver && renewStanding()), [isOver]);
  if (unpaid) return <UnpaidWin lot={unpaid} />;
  const cause = t(isCardBlocked ? 'ready.blockedCard' : 'reason.suspended');
  return (
    <p class="banner warn" role="status" data-testid="suspended">
      {untilMs == null ? cause : t('ready.suspendedUntil', { when: when(untilMs) })}
    </p>
  );
}
