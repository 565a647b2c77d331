/** Each payout, refund and reversal of an order, with the processor's id and its reason for a refusal. */
import type { VNode } from 'preact';
import type { OrderPage } from '../../core/order';
import { money, nameOf, t } from '../../i18n';

const TONES: Record<string, string> = { needs_funds: 'warn', refused: 'bad', failed: 'bad', done: 'good' };

export function Transfers({ order }: { order: OrderPage }): VNode | null {
  const shown = order.transfers?.filter(
    ({ status, amount }) => amount > 0 && status !== 'skipped' && status !== 'replaced',
  );
  if (!shown?.length && !order.payment_reference) return null;
  return (
    <section class="stack" data-testid="transfers">
      <h3>{t('transfer.title')}</h3>
      {order.payment_reference && (
        <p class="hint">
          {t('transfer.payment')}: <code>{order.payment_reference}</code>
        </p>
      )}
      <ol class="order-events">
        {shown?.map(({ kind, status, amount, reference, reason, is_accepted: isAccepted }, index) => (
          <li key={index} data-transfer={kind} data-status={status}>
            <p class="event-head">
              <strong>
                {nameOf('transfer.kind', kind)}{' '}
                <span class={`badge ${TONES[status] ?? ''}`}>
                  {nameOf('transfer.status', isAccepted ? 'accepted' : status)}
                </span>
              </strong>
              <span class="money">{money(amount, order.currency)}</span>
            </p>
            {reference && <code class="hint">{reference}</code>}
            {reason && status !== 'done' && (
              <p class="hint" lang="en">
                {reason}
              </p>
            )}
          </li>
        ))}
      </ol>
    </section>
  );
}
