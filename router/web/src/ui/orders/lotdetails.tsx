/** One lot's fees, tax, transfers and history. The rest of the order page is about its whole parcel. */
import type { VNode } from 'preact';
import { hasEnded, type OrderPage } from '../../core/order';
import { money, t } from '../../i18n';
import type { Hat as SessionRole } from '../../net/session';
import { Transfers } from '../payments/transfers';
import { OrderHistory } from './history';
import { TaxNotes } from './tax';

export function LotDetails({ order, session }: { order: OrderPage; session: SessionRole }): VNode {
  return (
    <>
      {order.role !== 'buyer' && order.commission > 0 && !hasEnded(order) && (
        <p class="hint" data-testid="commission">
          {t('order.commission', { amount: money(order.commission, order.currency) })}
        </p>
      )}
      <TaxNotes order={order} />
      {order.processing_fee != null && (
        <p class="hint" data-testid="processing-fee">
          {t('payout.processingFee', { amount: money(order.processing_fee, order.currency) })}
        </p>
      )}
      {order.role === 'operator' && (
        <p>
          <a class="link" href={`/staff?tab=books&seller=${order.seller.id}`}>
            {t('payout.viewBalance')}
          </a>
        </p>
      )}
      <Transfers order={order} />
      <OrderHistory order={order} session={session} />
    </>
  );
}
