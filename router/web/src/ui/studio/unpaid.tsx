/** Lets the seller cancel an unpaid win during a show, and put the lot back into the queue. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { OrderDetails } from '../../core/order';
import { t } from '../../i18n';
import { actOnOrder, getOrderPage } from '../../net/orders';
import { useSingleAction } from '../../state/action';
import { Confirm } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { partyName } from '../kit/names';
import { ErrorLine } from '../kit/states';

export const isAwaitingBuyer = ({ state }: OrderDetails): boolean =>
  state === 'awaiting_checkout' || state === 'awaiting_payment';

/** `position` is that of the lot's row. */
export function UnpaidLot({
  sale,
  position,
  relist,
}: {
  sale: OrderDetails;
  position: number;
  relist: () => Promise<void>;
}): VNode {
  const [dialog, setDialog] = useState<'ask' | 'paying' | undefined>(undefined);
  const { error, run } = useSingleAction();
  const cancel = () =>
    run(async () => {
      // Cancelling a paid order would refund it, and the list on screen is a few seconds old.
      const order = await getOrderPage(sale.auction, 'seller', { offer: sale.offer });
      if (order.state !== 'canceled') {
        if (!isAwaitingBuyer(order) || !order.available_actions.includes('cancel')) return setDialog('paying');
        await actOnOrder(order, 'seller', { action: 'cancel' }, { etag: order.etag });
      }
      return relist();
    });
  const close = () => setDialog(undefined);
  return (
    <div class="queue-unpaid">
      <span class="badge warn">{t('order.filter.unpaid')}</span>
      <GuardedButton
        meaning={position}
        class="link"
        aria-label={`${t('unpaid.action')}: ${sale.title}`}
        data-action="cancel-relist"
        onClick={() => setDialog('ask')}
      >
        {t('unpaid.action')}
      </GuardedButton>
      {dialog && (
        <Confirm
          danger
          title={t('unpaid.ask')}
          text={t('unpaid.text', { title: sale.title, name: partyName(sale.buyer.id, sale.buyer.name) })}
          yes={t('unpaid.action')}
          no={t('order.back')}
          onYes={cancel}
          onNo={close}
        >
          <ErrorLine text={dialog === 'paying' ? t('unpaid.paying') : error} />
        </Confirm>
      )}
    </div>
  );
}
