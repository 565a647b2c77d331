/** An account's e-mail address, its verification, and the channels of each topic. */
import type { InputHTMLAttributes, VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { isKey, t } from '../../i18n';
import { type EmailSettings, getEmailSettings, removeEmail, sendEmailCode, verifyEmail } from '../../net/inbox';
import { useSingleAction } from '../../state/action';
import { site } from '../../state/branding';
import type { Facts } from '../../state/outdated';
import { recheck } from '../../state/recheck';
import { confirmAction } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine, SkeletonRows } from '../kit/states';
import { ChannelTable } from './channels';
import '../../styles/account.css';

type Step = 'address' | 'code';
interface PanelProps {
  settings: EmailSettings;
  onChange: (settings: EmailSettings) => void;
}

const INPUTS = {
  address: { type: 'email', autocomplete: 'email', maxLength: 254 },
  code: { type: 'text', autocomplete: 'one-time-code', inputMode: 'numeric' },
} as const satisfies Record<Step, InputHTMLAttributes>;

const factsOf = ({ address }: EmailSettings): Facts => ({ [t('email.address.label')]: address });

export function EmailPanels(): VNode {
  const [settings, setSettings] = useState<EmailSettings>();
  const { problem, run } = useSingleAction();
  const load = (): void => run(async () => setSettings(await getEmailSettings()));
  useEffect(load, []);
  if (problem) {
    return (
      <div class="page-end">
        <ErrorLine problem={problem} />
        <button type="button" class="button soft" onClick={load}>
          {t('ui.retry')}
        </button>
      </div>
    );
  }
  if (!settings) return <SkeletonRows />;
  return (
    <>
      {site.value.has_email && <AddressPanel settings={settings} onChange={setSettings} />}
      <ChannelTable settings={settings} onChange={setSettings} />
    </>
  );
}

function AddressPanel({ settings, onChange }: PanelProps): VNode {
  const { address, refused, unverified_address: unverified } = settings;
  const [chosen, setStep] = useState<Step | undefined>(unverified ? 'code' : undefined);
  const step = chosen ?? (address ? undefined : 'address');
  const { problem, run } = useSingleAction();
  const submit = async (value: string): Promise<void> => {
    onChange(await (step === 'code' ? verifyEmail(value) : sendEmailCode(value)));
    setStep(step === 'code' ? undefined : 'code');
  };
  const remove = async (): Promise<void> => {
    await recheck(settings, { load: getEmailSettings, onOutdated: onChange, factsOf });
    const removed = await removeEmail().catch(async (caught: unknown) => {
      // Only the response may have been lost.
      const current = await getEmailSettings();
      if (current.address) throw caught;
      return current;
    });
    onChange(removed);
  };
  const askToRemove = (): void =>
    confirmAction(
      { title: t('email.removeAsk'), text: t('email.removeText', { address: address ?? '' }), yes: t('email.remove') },
      () => run(remove),
    );
  return (
    <section class="panel stack" data-testid="email-settings">
      <div>
        <h2>{t('email.title')}</h2>
        <p class="muted small">{t('email.intro')}</p>
      </div>
      {address && (
        <p class="email-address">
          <strong data-testid="email-address">{address}</strong>
          {!refused && <span class="badge good">{t('email.verified')}</span>}
        </p>
      )}
      <DeliveryBanner settings={settings} />
      {step ? (
        <StepForm
          key={step}
          step={step}
          unverified={unverified ?? ''}
          onSubmit={submit}
          onBack={
            chosen && (address || step === 'code') ? () => setStep(step === 'code' ? 'address' : undefined) : undefined
          }
        />
      ) : (
        <div class="row">
          {refused && address && (
            <button
              type="button"
              class="button small"
              data-testid="email-reverify"
              onClick={() => run(() => submit(address))}
            >
              {t('email.reverify')}
            </button>
          )}
          <button type="button" class="button soft small" data-testid="email-change" onClick={() => setStep('address')}>
            {t('email.change')}
          </button>
          <GuardedButton class="button ghost small" data-testid="email-remove" onClick={askToRemove}>
            {t('email.remove')}
          </GuardedButton>
        </div>
      )}
      <ErrorLine problem={problem} />
    </section>
  );
}

function DeliveryBanner({ settings }: Pick<PanelProps, 'settings'>): VNode | null {
  const problem = settings.delivery_problem ?? (settings.refused ? 'hard_bounce' : undefined);
  if (!problem) return null;
  return (
    <p class={settings.refused ? 'banner bad' : 'banner warn'} data-delivery-problem={problem}>
      {t(`email.problem.${problem}`)}
    </p>
  );
}

interface StepProps {
  step: Step;
  unverified: string;
  onSubmit: (value: string) => Promise<void>;
  onBack: (() => void) | undefined;
}

function StepForm({ step, unverified, onSubmit, onBack }: StepProps): VNode {
  const field = useRef<HTMLInputElement>(null);
  const { isBusy, error, problem, run } = useSingleAction();
  useEffect(() => void (onBack && field.current?.focus()), []);
  const submit = (event: Event): void => {
    event.preventDefault();
    run(() => onSubmit(field.current?.value ?? ''));
  };
  const ownError = `email.${step}.${problem?.code}`;
  return (
    <form class="stack" onSubmit={submit}>
      <div class="field">
        <label for={`email-${step}`}>{t(`email.${step}.label`, { address: unverified })}</label>
        <input
          ref={field}
          id={`email-${step}`}
          required
          defaultValue={step === 'address' ? unverified : ''}
          aria-invalid={Boolean(error)}
          {...INPUTS[step]}
        />
        {error && <ErrorLine text={isKey(ownError) ? t(ownError) : error} />}
      </div>
      <div class="row">
        <button type="submit" class="button small" aria-disabled={isBusy}>
          {t(`email.${step}.submit`)}
        </button>
        {onBack && (
          <button type="button" class="button ghost small" onClick={onBack}>
            {t(`email.${step}.back`)}
          </button>
        )}
      </div>
    </form>
  );
}
