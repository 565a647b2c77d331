/** Confirms a withdrawal or a step of a return, for the chosen items of a parcel. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { suggestedCarriers } from '../../../core/carriers';
import { billedLots } from '../../../core/bill';
import type { OrderPage } from '../../../core/order';
import { lotsFor, quotedRefund, type ReturnAction } from '../../../core/returns';
import { money, t } from '../../../i18n';
import type { Hat as SessionRole } from '../../../net/session';
import { useSingleAction } from '../../../state/action';
import { Dialog } from '../../kit/dialog';
import { submitted } from '../../kit/forms';
import { GuardedButton } from '../../kit/guarded';
import { MoneyError } from '../../payments/refusal';
import { actOnShownLots } from '../act';

/** Some of the buyer's actions mean something else when they are repeated, or when staff take them. */
export function wordingOf(
  action: ReturnAction,
  { role, withdrawal }: OrderPage,
): ReturnAction | 'record' | 'reject' | 'correct' {
  if (action === 'ship_return' && withdrawal?.tracking_number) return 'correct';
  if (role === 'operator' && action === 'withdraw') return 'record';
  return role === 'operator' && action === 'close_return' ? 'reject' : action;
}

interface ReturnDialogProps {
  action: ReturnAction;
  order: OrderPage;
  session: SessionRole;
  /** Gets the order of a chosen item, which is the page's own if that is among them. */
  onDone: (order: OrderPage) => void;
  onClose: () => void;
}

export function ReturnDialog({ action, order: opened, session, onDone, onClose }: ReturnDialogProps): VNode {
  // Polling goes on behind the dialog.
  const [order, setOrder] = useState(opened);
  const offered = lotsFor(action, order);
  const [checked, setChecked] = useState(
    offered.map(({ auction }) => auction).filter((id) => id === order.auction || offered.length === 1),
  );
  const { isBusy, problem, run } = useSingleAction();
  const lots = checked.filter((id) => offered.some(({ auction }) => auction === id));
  const wording = wordingOf(action, order);
  const submit = (event: Event): void => {
    const value = submitted(event);
    if (lots.length === 0) return;
    const request =
      action === 'ship_return'
        ? { action, lots, carrier: value('carrier'), tracking_number: value('tracking') }
        : { action, lots };
    run(async () => {
      onDone(await actOnShownLots(order, request, { session, onOutdated: setOrder }));
      onClose();
    });
  };
  return (
    <Dialog title={t(`returns.action.${wording}`)} testId="return-dialog" onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        <p class="muted">{t(`returns.warn.${wording}`)}</p>
        <fieldset class="parcel-lots">
          <legend>{t('order.items')}</legend>
          {offered.map(({ auction, title }) => (
            <label key={auction} class="check">
              <input
                type="checkbox"
                name="lot"
                value={auction}
                checked={lots.includes(auction)}
                onChange={(event) =>
                  setChecked(event.currentTarget.checked ? [...lots, auction] : lots.filter((id) => id !== auction))
                }
              />
              <span class="truncate">{title}</span>
            </label>
          ))}
        </fieldset>
        {action === 'withdraw' && <RefundQuote order={order} lots={lots} />}
        {action === 'ship_return' && <TrackingFields order={order} />}
        <MoneyError problem={problem} currency={order.currency} />
        <GuardedButton
          type="submit"
          class="button big"
          data-testid="yes"
          disabled={lots.length === 0}
          aria-disabled={isBusy}
        >
          {t(action === 'withdraw' ? 'returns.confirm' : `returns.action.${wording}`)}
        </GuardedButton>
      </form>
    </Dialog>
  );
}

function RefundQuote({ order, lots }: { order: OrderPage; lots: string[] }): VNode | null {
  const quote = order.withdrawal_quote;
  if (!quote) return null;
  const refund = quotedRefund(quote, lots);
  const cancels = billedLots(order).some(({ auction, state }) => state === 'paid' && lots.includes(auction));
  return (
    <>
      <dl class="totals money" aria-live="polite">
        <div class="total">
          <dt>{t('returns.refund')}</dt>
          <dd data-testid="return-refund" data-minor={refund}>
            {money(refund, order.currency)}
          </dd>
        </div>
      </dl>
      {order.lots.length > 1 && <p class="hint">{t('returns.baseFee')}</p>}
      {quote.strikes_cancellations && cancels && order.role === 'buyer' && (
        <p class="banner warn">{t('returns.strike')}</p>
      )}
    </>
  );
}

function TrackingFields({ order: { withdrawal, address } }: { order: OrderPage }): VNode {
  return (
    <div class="field-pair">
      <label class="field">
        {t('order.carrier')}
        <input
          name="carrier"
          list="return-carriers"
          required
          maxLength={60}
          autocomplete="off"
          defaultValue={withdrawal?.carrier ?? ''}
        />
      </label>
      <label class="field">
        {t('order.tracking')}
        <input
          name="tracking"
          data-field="tracking_number"
          required
          maxLength={60}
          autocomplete="off"
          defaultValue={withdrawal?.tracking_number ?? ''}
        />
      </label>
      <datalist id="return-carriers">
        {suggestedCarriers(address?.country).map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </div>
  );
}
