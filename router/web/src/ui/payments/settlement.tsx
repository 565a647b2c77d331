/** What became of an order's money after it was paid: partial refunds, a chargeback, and the seller's payout. */
import type { VNode } from 'preact';
import type { OrderPage } from '../../core/order';
import { refundObstacle } from '../../core/settlement';
import { isKey, money, t, when } from '../../i18n';

type Payout = NonNullable<OrderPage['payout']>;

const PAYOUT_TONES: Record<Payout['status'], string> = {
  awaiting_delivery: '',
  scheduled: 'accent',
  needs_account: 'warn',
  held: 'warn',
  processing: 'accent',
  paid: 'good',
};

/** A later release may add reasons for a hold. */
function payoutText({ status, hold, due_ms: dueMs }: Payout): string {
  const holdKey = `payout.hold.${hold}`;
  return isKey(holdKey) ? t(holdKey) : t(`payout.text.${status}`, { when: dueMs == null ? '' : when(dueMs) });
}

export function Settlement({ order }: { order: OrderPage }): VNode {
  const { refunded, chargeback, payout, currency, role, title } = order;
  const obstacle = refundObstacle(order);
  return (
    <>
      {refunded > 0 && order.state !== 'refunded' && (
        <p class="banner" data-testid="refunded" data-minor={refunded}>
          {t('refund.sum', { amount: money(refunded, currency), title })}
        </p>
      )}
      {obstacle && (
        <p class="banner warn" data-obstacle={obstacle}>
          {t(`stuck.${role}.${obstacle}`)}
        </p>
      )}
      {chargeback && (
        <p class={chargeback === 'won' ? 'banner' : 'banner warn'} data-testid="chargeback" data-status={chargeback}>
          {t(`chargeback.${role === 'buyer' ? 'buyer' : 'seller'}.${order.is_inquiry ? 'inquiry' : chargeback}`)}
        </p>
      )}
      {payout && (
        <div class="pay-box" data-testid="payout" data-status={payout.status} data-minor={payout.amount}>
          <div class="panel-head">
            <h3>
              {t('payout.title')}{' '}
              <span class={`badge ${PAYOUT_TONES[payout.status]}`}>{t(`payout.status.${payout.status}`)}</span>
            </h3>
            <strong class="money">{money(payout.amount, currency)}</strong>
          </div>
          <p class="muted small">{payoutText(payout)}</p>
          {payout.debt_repaid != null && (
            <p class="muted small" data-testid="debt-repaid">
              {t('payout.debtRepaid', { amount: money(payout.debt_repaid, currency) })}
            </p>
          )}
          {order.lots.length > 1 && <p class="muted small">{t('payout.lot', { title })}</p>}
          {payout.status === 'needs_account' && role === 'seller' && (
            <p>
              <a class="button ink small" href="/sales?tab=earnings">
                {t('payouts.setUp')}
              </a>
            </p>
          )}
        </div>
      )}
    </>
  );
}
