/** Confirms the bank transfers that buyers have reported, without leaving the list of parcels. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { orderHref, orderKey } from '../../core/order';
import { type ParcelDetails, totalsByCurrency } from '../../core/parcels';
import { money, t, tn, when } from '../../i18n';
import { actOnOrder } from '../../net/orders';
import { useSingleAction } from '../../state/action';
import { withinRateLimit } from '../../state/addlots';
import { inboxHatOf, markTransfersRead, unread } from '../../state/inbox';
import { Dialog } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { partyName } from '../kit/names';
import { ErrorLine } from '../kit/states';
import { sumText } from './figures';

interface TransfersProps {
  parcels: ParcelDetails[];
  onClose: () => void;
}

export function ConfirmTransfers({ parcels, onClose }: TransfersProps): VNode {
  // A transfer that is reported while the dialog is open must not be confirmed unseen.
  const [transfers, setTransfers] = useState(() =>
    parcels.flatMap(({ reported_payments: reported = [], buyer, currency }) =>
      reported.map((payment) => ({ payment, buyer, currency, key: orderKey(payment), isChosen: parcels.length === 1 })),
    ),
  );
  const [latestSeen] = useState(unread.peek()[inboxHatOf('sales')]?.latest);
  const { isBusy, problem, run } = useSingleAction();
  const chosen = transfers.filter(({ isChosen }) => isChosen);
  const totals = totalsByCurrency(
    chosen.map(({ currency, payment }) => ({ currency, paid: payment.amount, unpaid: 0 })),
  );
  const label = chosen.length > 0 ? t('reported.confirm', { amount: sumText(totals, 'paid') }) : t('reported.choose');
  const toggle = (key: string) =>
    setTransfers(transfers.map((one) => (one.key === key ? { ...one, isChosen: !one.isChosen } : one)));
  const confirm = async () => {
    for (const { payment, key } of chosen) {
      // The server refuses it if the amount is no longer the one that the seller saw.
      await withinRateLimit(() => actOnOrder(payment, 'seller', { action: 'confirm_payment', amount: payment.amount }));
      setTransfers((left) => left.filter((one) => one.key !== key));
    }
    const waiting = new Set(transfers.filter(({ isChosen }) => !isChosen).map(({ payment }) => payment));
    const settled = parcels.filter((parcel) => !parcel.reported_payments?.some((payment) => waiting.has(payment)));
    const auctions = settled.flatMap(({ lots }) => lots.map(({ auction }) => auction));
    // After a failure the activities stay unread.
    if (latestSeen) markTransfersRead(auctions, latestSeen).catch(() => undefined);
    onClose();
  };
  return (
    <Dialog title={tn('reported.title', transfers.length)} testId="confirm-transfers" onClose={onClose}>
      <p class="muted">{t('reported.help')}</p>
      <ul class="reported-transfers">
        {transfers.map(({ payment, buyer, currency, key, isChosen }) => (
          <li key={key}>
            <label class="choice">
              <input type="checkbox" checked={isChosen} disabled={isBusy} onChange={() => toggle(key)} />
              <span>
                <strong class="money">{money(payment.amount, currency)}</strong> <bdi>{payment.note}</bdi>
                <span class="hint">
                  {[partyName(buyer.id, buyer.name), payment.reported_ms && when(payment.reported_ms)]
                    .filter(Boolean)
                    .join(' · ')}
                </span>
              </span>
            </label>
            <a class="link" href={orderHref(payment, true)}>
              {t('order.view')}
            </a>
          </li>
        ))}
      </ul>
      <ErrorLine problem={problem} />
      <GuardedButton
        meaning={label}
        class="button big"
        data-testid="yes"
        disabled={chosen.length === 0}
        aria-disabled={isBusy}
        onClick={() => run(confirm)}
      >
        {label}
      </GuardedButton>
    </Dialog>
  );
}
