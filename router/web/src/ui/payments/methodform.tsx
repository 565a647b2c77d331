/** The choice of a payment method, which opens PortOne's window. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Cardholder, methodsOf, readOutcome, type SdkOutcome, sdkRequest } from '../../core/paymentform';
import { t } from '../../i18n';
import { loadSdk, type PaymentForm, type PortOneSdk } from '../../net/paymentform';
import { useSingleAction } from '../../state/action';
import { submitted } from '../kit/forms';
import { methodName } from './methodname';

interface MethodFormProps {
  form: PaymentForm;
  onOutcome: (outcome: SdkOutcome) => Promise<void>;
  onScriptFailure: () => void;
}

export function MethodForm({
  form: { parameters, script_url: scriptUrl, holder: known },
  onOutcome,
  onScriptFailure,
}: MethodFormProps): VNode {
  const methods = methodsOf(parameters);
  const [method, setMethod] = useState(methods[0]);
  const [sdk, setSdk] = useState<PortOneSdk | null | undefined>(undefined);
  const { isBusy, run } = useSingleAction();
  // Loaded ahead, because a gateway's pop-up must open within the tap.
  useEffect(() => void loadSdk(scriptUrl).then(setSdk), []);
  useEffect(() => {
    if (sdk === null) onScriptFailure();
  }, [sdk]);
  const isPayment = parameters.kind === 'payment';
  const isCard = method?.name === 'card';
  const submit = (event: Event): void => {
    const value = submitted(event);
    if (!sdk || !method) return;
    const holder = { fullName: value('name'), phoneNumber: value('phone'), email: value('email') };
    const request = sdkRequest(parameters, method, isCard ? holder : undefined);
    const open = async () => (isPayment ? sdk.requestPayment(request) : sdk.requestIssueBillingKey(request));
    run(async () => {
      const outcome = await open().then(readOutcome, failureOf);
      if (outcome) await onOutcome(outcome);
    });
  };
  if (sdk === null) return <ScriptFailure />;
  return (
    <form data-transient class="stack" onSubmit={submit}>
      {isPayment && (
        <fieldset class="field">
          <legend>{t('payForm.method')}</legend>
          {methods.map((one) => (
            <label key={one.name} class="choice">
              <input
                type="radio"
                name="method"
                value={one.name}
                checked={one === method}
                onChange={() => setMethod(one)}
              />
              <span>{methodName(one.name)}</span>
            </label>
          ))}
        </fieldset>
      )}
      {isCard && <CardholderFields known={known} />}
      <button type="submit" class="button big" aria-disabled={isBusy || !sdk}>
        {t(isPayment ? 'charge.continue' : 'wallet.addCard')}
      </button>
      <p class="hint">{t('payForm.privacy')}</p>
    </form>
  );
}

const failureOf = (caught: unknown): SdkOutcome => ({
  status: 'failed',
  message: caught instanceof Error ? caught.message : '',
  isError: true,
});

function CardholderFields({ known }: { known: Cardholder }): VNode {
  return (
    <>
      <label class="field">
        {t('payForm.name')}
        <input name="name" required maxLength={30} autocomplete="name" defaultValue={known.fullName} />
      </label>
      <label class="field">
        {t('address.phone')}
        <input name="phone" type="tel" required autocomplete="tel" defaultValue={known.phoneNumber} />
      </label>
      <label class="field">
        {t('payForm.email')}
        <input name="email" type="email" required maxLength={254} autocomplete="email" defaultValue={known.email} />
      </label>
    </>
  );
}

function ScriptFailure(): VNode {
  return (
    <div class="stack" data-testid="script-failed">
      <p class="banner bad" role="alert">
        {t('payForm.scriptFailed')}
      </p>
      <button type="button" class="button big" onClick={() => location.reload()}>
        {t('ui.retry')}
      </button>
    </div>
  );
}
