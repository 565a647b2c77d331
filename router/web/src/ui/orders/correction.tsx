/** Corrects the address of a paid order that has not shipped. */
import type { VNode } from 'preact';
import type { OrderPage, ShippingAddress } from '../../core/order';
import { t } from '../../i18n';
import { actOnOrder } from '../../net/orders';
import type { Hat } from '../../net/session';
import { Dialog } from '../kit/dialog';
import { AddressEditor } from './address';

interface CorrectionProps {
  order: OrderPage;
  hat: Hat;
  current: ShippingAddress;
  onChange: (order: OrderPage) => void;
  onClose: () => void;
}

export function AddressCorrection({ order, hat, current, onChange, onClose }: CorrectionProps): VNode {
  const save = async (address: ShippingAddress) => {
    onChange(await actOnOrder(order, hat, { action: 'correct_address', address }));
    onClose();
  };
  return (
    <Dialog title={t('address.correct')} testId="correct-address" onClose={onClose}>
      <AddressEditor initial={current} submitLabel={t('ui.save')} onSave={save}>
        <p class="muted">{t('address.correctText')}</p>
      </AddressEditor>
    </Dialog>
  );
}
