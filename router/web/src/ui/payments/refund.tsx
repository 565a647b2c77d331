/** Refunds part of a lot's total, or offers to: the seller types an amount, and then confirms it. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { freshId } from '../../core/names';
import type { OrderPage } from '../../core/order';
import { partialRefund, refundable } from '../../core/payments';
import { money, t } from '../../i18n';
import type { Hat } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { AmountInput } from '../amount';
import { Confirm, Dialog } from '../kit/dialog';
import { toast } from '../kit/toast';
import { actOnShown } from '../orders/act';
import { MoneyError } from './refusal';

export type PartialAction = 'refund_part' | 'offer_refund';

export function PartialRefund({
  action,
  order: opened,
  hat,
  onChange,
  onClose,
}: {
  action: PartialAction;
  order: OrderPage;
  hat: Hat;
  onChange: (order: OrderPage) => void;
  onClose: () => void;
}): VNode {
  // Polling goes on behind the dialog.
  const [order, setOrder] = useState(opened);
  const [text, setText] = useState('');
  const [error, setError] = useState<'invalid' | 'too_large' | undefined>(undefined);
  // Confirming again after a timeout repeats the key, so it cannot refund twice.
  const [refund, setRefund] = useState<{ amount: number; key: string } | undefined>(undefined);
  const [isConfirming, setConfirming] = useState(false);
  const { problem, run } = useSingleAction();
  if (refund && isConfirming) {
    const amount = money(refund.amount, order.currency);
    const isOffer = action === 'offer_refund';
    const texts = isOffer ? 'refundOffer' : 'refund';
    const send = () =>
      run(async () => {
        const onOutdated = (current: OrderPage): void => {
          setOrder(current);
          onChange(current);
        };
        onChange(
          await actOnShown(order, { action, amount: refund.amount }, { session: hat, onOutdated, key: refund.key }),
        );
        toast(t(`${texts}.done`, { amount }));
        onClose();
      });
    return (
      <Confirm
        danger={!isOffer}
        title={t(isOffer ? 'refundOffer.ask' : 'order.ask.refund', { amount })}
        text={t(`${texts}.warn.${order.payment_mode}`)}
        yes={t(`${texts}.confirm`, { amount })}
        no={t('order.back')}
        onYes={send}
        onNo={() => setConfirming(false)}
      >
        <MoneyError problem={problem} currency={order.currency} />
      </Confirm>
    );
  }
  const review = (event: Event) => {
    event.preventDefault();
    const checked = partialRefund(text, order);
    if (typeof checked !== 'number') return setError(checked);
    if (checked !== refund?.amount) setRefund({ amount: checked, key: freshId() });
    setConfirming(true);
  };
  const values = { amount: money(refundable(order), order.currency), title: order.title };
  return (
    <Dialog title={t(`order.action.${action}`)} testId="partial-refund" onClose={onClose}>
      <form class="stack" onSubmit={review} noValidate>
        <p class="muted">{t('refund.text', values)}</p>
        <div class="field">
          <label for="refund-amount">{t('refund.amount', { currency: order.currency })}</label>
          <AmountInput
            id="refund-amount"
            currency={order.currency}
            value={text}
            aria-invalid={error !== undefined}
            aria-describedby={error && 'refund-error'}
            onValue={(next) => {
              setText(next);
              setError(undefined);
            }}
          />
          {error && (
            <p class="field-error" id="refund-error" role="alert">
              {t(`refund.${error}`, values)}
            </p>
          )}
        </div>
        <button type="submit" class="button big">
          {t('wallet.continue')}
        </button>
      </form>
    </Dialog>
  );
}
