/** Tells a buyer who is about to transfer money that other wins of the show can share the payment. */
import type { VNode } from 'preact';
import type { OrderPage } from '../../core/order';
import { href } from '../../core/routes';
import { t, tn } from '../../i18n';
import { getQuote } from '../../net/orders';
import { usePolling } from '../../state/polling';

const POLL_MS = 30_000;

export function OtherWins({ order }: { order: OrderPage }): VNode | null {
  const isOwed = order.role === 'buyer' && order.payment_mode === 'direct' && order.state === 'awaiting_payment';
  const { data: quote } = usePolling(POLL_MS, isOwed ? () => getQuote(order.auction, true) : undefined, [
    isOwed,
    order.amount_due,
  ]);
  const others = quote?.lots.filter(({ state }) => state === 'awaiting_checkout') ?? [];
  if (!others[0]) return null;
  return (
    <p class="banner banner-action" data-testid="other-wins">
      <span>{tn('combine.others', others.length)}</span>
      <a class="button small" href={href({ page: 'checkout', id: others[0].auction })}>
        {t('combine.action')}
      </a>
    </p>
  );
}
