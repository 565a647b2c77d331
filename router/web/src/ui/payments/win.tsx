/** What the room tells a winner about paying: charged, still charging, or what to do and by when. */
import type { VNode } from 'preact';
import { canPayAfterShow, type PaymentProgress, paymentProgress } from '../../core/payments';
import { href } from '../../core/routes';
import type { Lot } from '../../core/show';
import { money, t, when } from '../../i18n';
import { usePaymentSetup } from '../../state/payments';
import { openSheet } from '../../state/sheets';
import { ordersByAge, winOrders } from '../../state/wins';
import { Check, Warning } from '../icons';

/** `undefined` while the order loads. If it cannot be read, the checkout page will lead to the right place. */
export function progressOf(lot: Lot): PaymentProgress | undefined {
  const order = winOrders.value[lot.auction];
  return order === null ? 'checkout' : order && paymentProgress(order);
}

/** An amount that is due covers a whole parcel, so a list shows it only on the parcel's newest unpaid lot. */
export function speaksForParcel({ auction }: Lot): boolean {
  const own = winOrders.value[auction];
  if (own?.state !== 'awaiting_payment') return true;
  const unpaid = ordersByAge().filter((order) => order?.state === own.state);
  return unpaid.findLast((order) => order?.parcel?.number === own.parcel?.number)?.auction === auction;
}

export function WinStatus({ lot, isShowRunning = false }: { lot: Lot; isShowRunning?: boolean }): VNode {
  const setup = usePaymentSetup();
  const order = winOrders.value[lot.auction];
  const progress = progressOf(lot);
  const canWait =
    isShowRunning &&
    order &&
    (progress === 'checkout' || progress === 'unpaid' || order.payment_mode === 'direct') &&
    canPayAfterShow(order, Date.now(), setup);
  const isShown = order && progress && progress !== 'checkout' && !canWait;
  const isOwed = progress === 'failed' || progress === 'unpaid';
  // The live region exists before its text does, so that screen readers announce it.
  return (
    <p class="win-status" role="status" data-testid="win-status" data-progress={progress}>
      {progress === 'charging' || progress === 'awaiting_tax' ? (
        <span class="spinner" aria-hidden="true" />
      ) : progress === 'paid' ? (
        <Check />
      ) : (
        progress === 'failed' && <Warning />
      )}
      {canWait && <span>{t('win.payOnce')}</span>}
      {isShown && (
        <span>
          {t(
            progress === 'failed' && order.charge?.reason === 'authentication_required'
              ? 'win.authentication'
              : `win.${progress}`,
            { amount: money(progress === 'paid' ? order.total : order.amount_due, order.currency) },
          )}
          {isOwed && order.due_ms != null && ` ${t('order.due', { when: when(order.due_ms) })}`}
          {setup?.simulated && ` (${t('pay.simulated')})`}
        </span>
      )}
    </p>
  );
}

/** The winner's next step. While the show runs it opens a sheet or a second tab, because leaving would drop the video and chat. */
export function WinLink({
  lot,
  isShowRunning,
  class: style = 'button',
}: {
  lot: Lot;
  isShowRunning: boolean;
  class?: string;
}): VNode | null {
  const progress = progressOf(lot);
  if (!progress) return null;
  const [page, label] =
    progress === 'checkout'
      ? (['checkout', 'order.action.checkout'] as const)
      : (['order', progress === 'failed' || progress === 'unpaid' ? 'order.next.pay' : 'order.view'] as const);
  const shared = { class: style, 'data-testid': page === 'checkout' ? 'checkout' : 'win-order' };
  const isPaidDirectly = progress === 'unpaid' && winOrders.value[lot.auction]?.payment_mode === 'direct';
  if (isShowRunning && (page === 'checkout' || isPaidDirectly)) {
    return (
      <button type="button" {...shared} onClick={() => openSheet('checkout', lot.auction)}>
        {t(isPaidDirectly ? 'order.view' : label)}
      </button>
    );
  }
  return (
    <a {...shared} href={href({ page, id: lot.auction })} {...(isShowRunning && { target: '_blank', rel: 'noopener' })}>
      {t(label)}
    </a>
  );
}
