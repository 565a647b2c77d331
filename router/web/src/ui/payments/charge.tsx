/** How a buyer pays an order through a card processor: with the saved card, or on the processor's payment page. */
import type { VNode } from 'preact';
import type { OrderPage } from '../../core/order';
import { cardLabel } from '../../core/payments';
import { money, t } from '../../i18n';
import { actOnOrder } from '../../net/orders';
import { getWallet } from '../../net/payments';
import { hasAccount } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { useOnReturn } from '../../state/returning';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine } from '../kit/states';
import { Waiting } from './parts';
import { recheckCard } from './savedcard';

const WALLET_POLL_MS = 60_000;

export function CardPayment({
  order,
  onChange,
  reload,
}: {
  order: OrderPage;
  onChange: (order: OrderPage) => void;
  reload: () => void;
}): VNode | null {
  const {
    data: wallet,
    setData: setWallet,
    reload: reloadWallet,
  } = usePolling(WALLET_POLL_MS, hasAccount.value ? getWallet : undefined, [hasAccount.value]);
  // The user may have replaced the card in another tab, and the button names the one that is charged.
  useOnReturn(reloadWallet);
  const { isBusy, problem, run } = useSingleAction();
  const { charge, amount_due: due } = order;
  if (charge?.status === 'pending') return <Waiting text={t('charge.pending')} />;
  const canPay = order.available_actions.includes('pay');
  if (!canPay && !charge?.url) return null;
  const pay = (method: 'saved_card' | 'page') =>
    run(async () => {
      if (method === 'saved_card' && wallet) await recheckCard(wallet, setWallet);
      // A refusal changes the order too: it has a failed charge, or another amount.
      const next = await actOnOrder(order, 'bidder', { action: 'pay', method, amount: due }).finally(reload);
      if (method === 'page' && next.charge?.url) location.assign(next.charge.url);
      else onChange(next);
    });
  const amount = money(due, order.currency);
  const failure = charge?.reason;
  // Only the payment page can perform 3-D Secure.
  const card = canPay && failure !== 'authentication_required' ? wallet?.card : undefined;
  return (
    <div class="stack card-payment" data-testid="card-payment" data-charge={charge?.status}>
      {failure && (
        <p
          class={failure === 'abandoned' ? 'banner' : 'banner bad'}
          role="alert"
          data-testid="charge-failure"
          data-reason={failure}
        >
          {t(`charge.${failure}`)}
        </p>
      )}
      {charge?.url ? (
        <a class="button big" data-action="pay_page" href={charge.url}>
          {t('charge.continue')}
        </a>
      ) : (
        <GuardedButton
          meaning={due}
          class="button big"
          data-action="pay_page"
          aria-disabled={isBusy}
          onClick={() => pay('page')}
        >
          {t(failure === 'authentication_required' ? 'charge.verify' : card ? 'charge.otherCard' : 'order.action.pay', {
            amount,
          })}
        </GuardedButton>
      )}
      {card && (
        <GuardedButton
          meaning={`${due} ${cardLabel(card)}`}
          class="button big soft"
          data-action="pay_saved_card"
          aria-disabled={isBusy}
          onClick={() => pay('saved_card')}
        >
          {t(failure === 'declined' ? 'charge.retry' : 'charge.savedCard', { card: cardLabel(card) })}
        </GuardedButton>
      )}
      {problem?.code === 'stale' ? <ErrorLine text={t('checkout.stale')} /> : <ErrorLine problem={problem} />}
    </div>
  );
}
