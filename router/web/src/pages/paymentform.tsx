/**
 * The page on which a buyer pays or saves a card with PortOne's script. Only its Content Security Policy allows that
 * script, so it is rendered outside the app's router: every link to it or from it loads a new document.
 */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type FormRef, orderNumberOf, parseFormPath, readOutcome, type SdkOutcome } from '../core/paymentform';
import { lang, money, t } from '../i18n';
import { ignoreNotFound, problemOf } from '../net/api';
import { getForm, type PaymentForm, siteOrigin, submitForm } from '../net/paymentform';
import { site } from '../state/branding';
import { useTitle } from '../state/chrome';
import { usePaged } from '../state/paged';
import { PageEnd } from '../ui/kit/states';
import { MethodForm } from '../ui/payments/methodform';
import { SimulatedNotice, Waiting } from '../ui/payments/parts';
import '../styles/orders.css';

type Progress =
  | { step: 'choosing'; error?: string }
  | { step: 'confirming' }
  /** The money may have moved, so the buyer may only repeat the confirmation. */
  | { step: 'unconfirmed'; outcome: SdkOutcome };

export default function PaymentFormPage(): VNode {
  const at = parseFormPath(location.pathname);
  const list = usePaged(async (_, signal) => {
    const found = at && (await getForm(at, signal).catch(ignoreNotFound));
    return { items: found ? [found] : [] };
  });
  const form = list.items?.[0];
  const title = t(form?.parameters.kind === 'billing_key' ? 'payForm.cardTitle' : 'payForm.title');
  const isSignedOut = list.problem?.status === 401;
  useTitle(title);
  useEffect(() => {
    document.documentElement.lang = lang.value;
    // Back from a gateway or from the order would otherwise show this page still waiting.
    window.addEventListener('pageshow', (event) => event.persisted && location.reload());
  }, []);
  return (
    <main class="page stack pay-form" data-testid="payment-form">
      <p class="muted">{site.value.name}</p>
      <h1>{title}</h1>
      {at && form && <OpenForm at={at} form={form} />}
      {list.items?.length === 0 && <p data-testid="form-closed">{t('payForm.closed')}</p>}
      {isSignedOut ? <p>{t('payForm.signedOut')}</p> : <PageEnd list={list} />}
      <a class="button soft" data-testid="form-back" href={form?.return_path ?? `${siteOrigin()}/purchases`}>
        {t(form ? 'order.back' : 'nav.purchases')}
      </a>
    </main>
  );
}

function OpenForm({ at, form }: { at: FormRef; form: PaymentForm }): VNode {
  const [progress, setProgress] = useState<Progress>({ step: 'choosing' });
  const { parameters } = form;
  const fail = (error: string): void => {
    history.replaceState(null, '', location.pathname);
    setProgress({ step: 'choosing', error });
  };
  // If the provider is down, the server then spares the buyer a strike.
  const reportFailure = (): void => {
    if (parameters.kind === 'payment') submitForm(at, {}).catch(() => undefined);
  };
  const finish = async (outcome: SdkOutcome): Promise<void> => {
    if (outcome.status === 'failed') {
      if (outcome.isError) reportFailure();
      // Naver Pay's message must be unchanged.
      return fail(outcome.message || t('payForm.unfinished'));
    }
    setProgress({ step: 'confirming' });
    try {
      // The form is gone once it is paid or closed, and the order's page says which.
      await submitForm(at, outcome.fields).catch(ignoreNotFound);
      location.replace(form.return_path);
    } catch (caught) {
      if (problemOf(caught).status === 422) fail(t('payForm.declined'));
      else setProgress({ step: 'unconfirmed', outcome });
    }
  };
  useEffect(() => {
    // Anyone can put a message into a link, so the query's is not shown.
    const returned = readOutcome({ ...Object.fromEntries(new URLSearchParams(location.search)), message: '' });
    if (returned) void finish(returned);
  }, []);
  return (
    <div class="panel stack" data-step={progress.step}>
      {parameters.kind === 'payment' ? (
        <div>
          <p class="muted">{t('order.number', { number: orderNumberOf(parameters.request.orderName) })}</p>
          <h2 class="money" data-testid="total" data-minor={parameters.request.totalAmount}>
            {money(parameters.request.totalAmount, parameters.request.currency)}
          </h2>
        </div>
      ) : (
        <p class="muted">{t('wallet.consent')}</p>
      )}
      <SimulatedNotice />
      {progress.step === 'confirming' && <Waiting text={t('payForm.confirming')} />}
      {progress.step === 'unconfirmed' && (
        <>
          <p class="banner warn" role="alert">
            {t('payForm.unconfirmed')}
          </p>
          <button type="button" class="button big" data-testid="check-again" onClick={() => finish(progress.outcome)}>
            {t('payForm.checkAgain')}
          </button>
        </>
      )}
      {progress.step === 'choosing' && progress.error && (
        <p class="banner bad" role="alert" data-testid="form-error">
          {progress.error}
        </p>
      )}
      <div hidden={progress.step !== 'choosing'}>
        <MethodForm form={form} onOutcome={finish} onScriptFailure={reportFailure} />
      </div>
    </div>
  );
}
