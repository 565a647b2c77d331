/** Corrects the address of a paid order that has not shipped. */
import type { VNode } from 'preact';
import type { OrderPage, ShippingAddress } from '../../core/order';
import { t } from '../../i18n';
import { actOnOrder, getOrderPage } from '../../net/orders';
import type { Hat } from '../../net/session';
import { Dialog } from '../kit/dialog';
import { AddressEditor } from './addresseditor';

interface CorrectionProps {
  order: OrderPage;
  hat: Hat;
  onChange: (order: OrderPage) => void;
  onClose: () => void;
}

export function AddressCorrection({ order, hat, onChange, onClose }: CorrectionProps): VNode {
  const load = () => getOrderPage(order.auction, hat, { offer: order.offer });
  const write = (address: ShippingAddress, shown: OrderPage) =>
    actOnOrder(shown, hat, { action: 'correct_address', address }, { etag: shown.etag });
  const finish = (saved: OrderPage): void => {
    onChange(saved);
    onClose();
  };
  return (
    <Dialog title={t('address.correct')} testId="correct-address" onClose={onClose}>
      <AddressEditor record={order} load={load} write={write} submitLabel={t('ui.save')} onSaved={finish}>
        <p class="muted">{t('address.correctText')}</p>
      </AddressEditor>
    </Dialog>
  );
}
