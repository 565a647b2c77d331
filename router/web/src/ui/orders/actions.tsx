/** The next steps of an order. The server lists the actions that the user may take. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { billedLots } from '../../core/bill';
import { suggestedCarriers } from '../../core/carriers';
import { type OrderActionRequest, type OrderPage } from '../../core/order';
import { availableSteps, isPaymentStep, type Step, stepAmount, stepRequest } from '../../core/ordersteps';
import { href } from '../../core/routes';
import { money, t } from '../../i18n';
import { problemOf } from '../../net/api';
import { actOnOrder, getOrderPage, markPaid } from '../../net/orders';
import type { Hat } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { usePaymentSetup } from '../../state/payments';
import { Copy } from '../icons';
import { Confirm } from '../kit/dialog';
import { submitted } from '../kit/forms';
import { GuardedButton } from '../kit/guarded';
import { lazy } from '../kit/lazy';
import { copyText } from '../kit/share';
import { toast } from '../kit/toast';
import { CardPayment } from '../payments/charge';
import type { PartialAction } from '../payments/refund';
import { MoneyError } from '../payments/refusal';
import { actOnShown } from './act';
import { ProblemButton } from './aftersale/problem';
import { stepWarning } from './wording';

const PARTIAL_ACTIONS: readonly PartialAction[] = ['refund_part', 'offer_refund'];
const PartialRefund = lazy(async () => (await import('../payments/refund')).PartialRefund);

/** A step with the order as it was on screen, which later polls do not change. `staleAmount`: the amount that the server refused. */
interface Attempt<S = Step> {
  step: S;
  seen: OrderPage;
  note?: string;
  staleAmount?: number;
}
/** Rejecting a payment is never confirmed, because the buyer can report it again. */
type Question = Attempt<Exclude<Step, 'reject_payment'>>;
type Send = (request: OrderActionRequest, shown: OrderPage) => void;

export function CopyButton({ text, label }: { text: string; label: string }): VNode {
  const copy = async () => toast(t((await copyText(text)) ? 'ui.copied' : 'ui.copyFailed'));
  return (
    <button
      type="button"
      class="button soft small"
      aria-label={`${t('ui.copy')}: ${label}`}
      onClick={() => void copy()}
    >
      <Copy />
      {t('ui.copy')}
    </button>
  );
}

function sendAttempt(
  { step, seen, note }: Attempt,
  hat: Hat,
  onOutdated: (order: OrderPage) => void,
): Promise<OrderPage> {
  const { auction, offer, amount_due: amount } = seen;
  if (step === 'mark_paid') return markPaid(auction, { amount, offer });
  const request = stepRequest(step, stepAmount(step, seen), note);
  return isPaymentStep(step) ? actOnOrder(seen, hat, request) : actOnShown(seen, request, { session: hat, onOutdated });
}

export function OrderActions({
  order,
  hat,
  onChange,
  reload,
}: {
  order: OrderPage;
  hat: Hat;
  onChange: (order: OrderPage) => void;
  reload: () => void;
}): VNode {
  const takesCards = usePaymentSetup()?.takes_cards;
  const [refunding, setRefunding] = useState<PartialAction | undefined>(undefined);
  const { isBusy, problem, run } = useSingleAction();
  const [asking, ask] = useState<Question | undefined>(undefined);
  // A refusal is shown outside the shipping form, which would therefore count as saved.
  const [isUnsent, setUnsent] = useState(false);
  const awaitsTax = order.tax?.status === 'pending';
  const steps = availableSteps(order).filter((step) => !awaitsTax || !isPaymentStep(step));
  // The server checks a payment's amount. Any other step may mean something else in another state, or with another amount.
  const isAsking =
    asking !== undefined &&
    steps.includes(asking.step) &&
    (isPaymentStep(asking.step) ||
      (asking.seen.state === order.state && stepAmount(asking.step, asking.seen) === stepAmount(asking.step, order)));
  useEffect(() => (asking && !isAsking ? ask(undefined) : undefined), [asking, isAsking]);
  const take = (attempt: Attempt) =>
    run(async () => {
      ask(undefined);
      try {
        onChange(await sendAttempt(attempt, hat, onChange));
      } catch (caught) {
        const { step, seen } = attempt;
        if (problemOf(caught).code !== 'stale' || !isPaymentStep(step)) throw caught;
        const now = await getOrderPage(order.auction, hat, { offer: order.offer });
        onChange(now);
        if (now.offer !== seen.offer || !availableSteps(now).includes(step)) throw caught;
        ask({ ...attempt, step, seen: now, staleAmount: seen.amount_due });
      }
    });
  const send: Send = (request, shown) =>
    run(async () => {
      setUnsent(true);
      onChange(await actOnShown(shown, request, { session: hat, onOutdated: onChange }));
      setUnsent(false);
    });
  const shipForm = <ShipForm order={order} isUnsent={isUnsent} send={send} />;
  const amount = money(order.amount_due, order.currency);
  const button = (step: Step, style: string) =>
    steps.includes(step) && (
      <GuardedButton
        meaning={`${order.state} ${amount}`}
        class={`button ${style}`}
        data-action={step}
        aria-disabled={isBusy}
        onClick={() =>
          step === 'pay' || step === 'reject_payment' ? take({ step, seen: order }) : ask({ step, seen: order })
        }
      >
        {t(`order.action.${step}`, { amount })}
      </GuardedButton>
    );
  const canShip = order.available_actions.includes('ship');
  return (
    <>
      {order.role === 'buyer' &&
        !awaitsTax &&
        order.seller_active &&
        (steps.includes('report_payment') || order.payment_instructions) && <Instructions order={order} />}
      {steps.includes('report_payment') && (
        <PaymentForm amount={amount} onReport={(note) => take({ step: 'report_payment', seen: order, note })} />
      )}
      {takesCards &&
        !awaitsTax &&
        order.role === 'buyer' &&
        order.state === 'awaiting_payment' &&
        order.seller_active &&
        !order.payment_hold && <CardPayment order={order} onChange={onChange} reload={reload} />}
      {canShip && order.state === 'paid' && shipForm}
      <div class="order-buttons">
        {order.available_actions.includes('checkout') && order.state === 'awaiting_checkout' && (
          <a class="button" data-action="checkout" href={href({ page: 'checkout', id: order.auction })}>
            {t('order.action.checkout')}
          </a>
        )}
        {takesCards === false && button('pay', '')}
        {button('confirm_payment', order.state === 'payment_reported' ? '' : 'soft')}
        {button('mark_paid', 'soft')}
        {button('reject_payment', 'soft')}
        {button('confirm_delivery', order.role === 'buyer' ? '' : 'soft')}
        {button('accept_delivery', '')}
        {button('accept_refund', '')}
        {button('decline_refund', 'soft')}
        {button('release_payout', 'soft')}
        {button('retry_transfers', 'soft')}
        {button('advance_refund', 'soft')}
        {button('confirm_payout', 'soft')}
        {button('refund_by_hand', 'soft')}
        {button('confirm_refund', '')}
        {button('refund_dispute', '')}
        {button('dismiss_dispute', 'soft')}
        {button('withdraw_dispute', 'soft')}
        {PARTIAL_ACTIONS.filter((action) => order.available_actions.includes(action)).map((action) => (
          <button
            key={action}
            type="button"
            class="button soft"
            data-action={action}
            onClick={() => setRefunding(action)}
          >
            {t(`order.action.${action}`)}
          </button>
        ))}
        <ProblemButton order={order} hat={hat} onReported={reload} />
        {button('cancel', 'ghost-danger')}
        {button('refund', 'ghost-danger')}
      </div>
      {canShip && order.state === 'shipped' && (
        <details class="disclosure">
          <summary>{t('order.editTracking')}</summary>
          {shipForm}
        </details>
      )}
      <MoneyError problem={problem} currency={order.currency} />
      {refunding && (
        <PartialRefund
          action={refunding}
          order={order}
          hat={hat}
          onChange={onChange}
          onClose={() => setRefunding(undefined)}
        />
      )}
      {isAsking && <Confirmation attempt={asking} onYes={() => take(asking)} onNo={() => ask(undefined)} />}
    </>
  );
}

function Confirmation({ attempt, onYes, onNo }: { attempt: Question; onYes: () => void; onNo: () => void }): VNode {
  const { step, seen, staleAmount } = attempt;
  const values = {
    amount: money(stepAmount(step, seen), seen.currency),
    title: seen.title,
  };
  return (
    <Confirm
      title={t(`order.ask.${step}`, values)}
      text={t(stepWarning(step, seen), values)}
      yes={t(`order.action.${step}`, values)}
      no={t('order.back')}
      danger={step === 'cancel' || step === 'refund' || step === 'advance_refund'}
      onYes={onYes}
      onNo={onNo}
    >
      {staleAmount !== undefined && (
        <p class="banner warn" role="alert" data-testid="amount-changed">
          {t('order.amountChanged', { before: money(staleAmount, seen.currency), amount: values.amount })}
        </p>
      )}
    </Confirm>
  );
}

function Instructions({ order }: { order: OrderPage }): VNode {
  return (
    <div class="pay-box">
      <div class="panel-head">
        <h3>{t('order.instructions')}</h3>
        {order.payment_instructions && <CopyButton text={order.payment_instructions} label={t('order.instructions')} />}
      </div>
      <p data-testid="instructions">{order.payment_instructions || t('order.noInstructions')}</p>
    </div>
  );
}

function PaymentForm({ amount, onReport }: { amount: string; onReport: (note: string) => void }): VNode {
  // The form disappears once the payment is reported, so a note that is still in it has not been saved.
  const [hasNote, setHasNote] = useState(false);
  return (
    <form class="stack" onSubmit={(event) => onReport(submitted(event)('note'))}>
      <span hidden data-unsaved={String(hasNote)} />
      <label class="field">
        {t('order.noteLabel')}
        <input
          name="note"
          maxLength={200}
          autocomplete="name"
          onInput={(event) => setHasNote(event.currentTarget.value !== '')}
        />
      </label>
      <GuardedButton meaning={amount} type="submit" class="button big" data-action="report_payment">
        {t('order.action.report_payment', { amount })}
      </GuardedButton>
    </form>
  );
}

function ShipForm({ order, isUnsent, send }: { order: OrderPage; isUnsent: boolean; send: Send }): VNode {
  const [heldBack, holdBack] = useState<string[]>([]);
  // The order when the seller began to type. A poll may change its address meanwhile.
  const [shown, setShown] = useState<OrderPage | undefined>(undefined);
  const paid = order.state === 'paid' ? billedLots(order).filter(({ state }) => state === 'paid') : [];
  const submit = (event: Event) => {
    const value = submitted(event);
    const lots = paid.map(({ auction }) => auction).filter((id) => !heldBack.includes(id));
    send(
      {
        action: 'ship',
        carrier: value('carrier'),
        ...(value('tracking') && { tracking_number: value('tracking') }),
        // Naming them makes the request fail if the buyer has just cancelled one.
        ...(paid.length > 1 && { lots }),
      },
      shown ?? order,
    );
    setShown(undefined);
  };
  return (
    <form class="stack" onSubmit={submit} onInput={() => setShown(shown ?? order)}>
      {isUnsent && <span hidden data-unsaved="true" />}
      {paid.length > 1 && (
        <fieldset class="parcel-lots">
          <legend>{t('order.inParcel')}</legend>
          {paid.map(({ auction, title }) => (
            <label key={auction} class="check">
              <input
                type="checkbox"
                name="lot"
                value={auction}
                checked={!heldBack.includes(auction)}
                disabled={auction === order.auction}
                // The form renders again on `input`, which would reset the box before `change`.
                onInput={(event) =>
                  holdBack(
                    event.currentTarget.checked ? heldBack.filter((id) => id !== auction) : [...heldBack, auction],
                  )
                }
              />
              <span class="truncate">{title}</span>
            </label>
          ))}
        </fieldset>
      )}
      <div class="field-pair">
        <label class="field">
          {t('order.carrier')}
          <input
            name="carrier"
            list="carriers"
            required
            maxLength={60}
            autocomplete="off"
            defaultValue={order.carrier ?? ''}
          />
        </label>
        <label class="field">
          {t('order.tracking')}
          <input
            name="tracking"
            data-field="tracking_number"
            maxLength={60}
            autocomplete="off"
            defaultValue={order.tracking_number ?? ''}
          />
        </label>
      </div>
      <datalist id="carriers">
        {suggestedCarriers(order.address?.country).map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <GuardedButton type="submit" class={order.state === 'paid' ? 'button big' : 'button soft'} data-action="ship">
        {t(order.state === 'paid' ? 'order.action.ship' : 'ui.save')}
      </GuardedButton>
    </form>
  );
}
