/** The studio's reminders of what a seller needs before a show: a legal identity, a way to be paid, and shipping rates. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { SetupStep } from '../../core/payments';
import { t, withStrings } from '../../i18n';
import { type SellerSetup, useSellerSetup } from '../../state/sellersetup';
import { Check, Forward, Warning } from '../icons';
import { lazy } from '../kit/lazy';
import '../../styles/payments.css';

const SetupDialog = lazy(async () => (await withStrings(import('./setupdialog'), 'orders')).SetupDialog);

type StepName = SetupStep['name'];

const warningOf = (name: StepName, { unrated }: SellerSetup): string =>
  name === 'shipping' && unrated.length > 0
    ? t('golive.unrated', { currencies: unrated.join(', ') })
    : t(`golive.${name}.text`);

/** Once every step is done it disappears, unless it has a `doneTitle`. It then stays, and its steps can be changed. */
export function SetupChecklist({
  currencies,
  doneTitle,
}: {
  currencies: readonly string[];
  doneTitle?: string;
}): VNode | null {
  const setup = useSellerSetup(currencies);
  const [open, setOpen] = useState<StepName | undefined>(undefined);
  const title = setup?.steps.every(({ isDone }) => isDone) ? doneTitle : t('golive.title');
  if (!setup || title === undefined) return null;
  return (
    <section class="panel stack" aria-labelledby="setup-title" data-testid="checklist">
      <h2 id="setup-title">{title}</h2>
      <ol class="checklist">
        {setup.steps.map(({ name, isDone, isWaiting }, index) => (
          <li key={name} data-step={name} data-done={isDone}>
            <span class="checklist-mark" aria-hidden="true">
              {isDone ? <Check /> : index + 1}
            </span>
            <p>
              <strong id={`setup-${name}`}>{t(`golive.${name}`)}</strong>
              <span class="hint">
                {isDone || isWaiting ? t(isDone ? 'golive.done' : 'golive.identity.waiting') : warningOf(name, setup)}
              </span>
            </p>
            {(!isDone || doneTitle !== undefined) && (
              <button
                type="button"
                class={isDone || isWaiting ? 'button small soft' : 'button small'}
                aria-describedby={`setup-${name}`}
                onClick={() => setOpen(name)}
              >
                {t(isDone || isWaiting ? 'studio.editShort' : 'golive.start')}
              </button>
            )}
          </li>
        ))}
      </ol>
      {open && <SetupDialog step={open} setup={setup} onClose={() => setOpen(undefined)} />}
    </section>
  );
}

/** For the live studio: the first step that is missing for a lot in `currency`. */
export function SetupReminder({ currency }: { currency: string }): VNode | null {
  const setup = useSellerSetup([currency]);
  const [open, setOpen] = useState<StepName | undefined>(undefined);
  const step = setup?.steps.find(({ isDone }) => !isDone)?.name;
  if (!setup || !step) return null;
  return (
    <>
      <button
        type="button"
        class="banner warn setup-reminder"
        data-testid="setup-reminder"
        data-step={step}
        onClick={() => setOpen(step)}
      >
        <Warning />
        <span>{t(`golive.${step}.short`, { currency })}</span>
        <Forward />
      </button>
      {open && <SetupDialog step={open} setup={setup} keepsPage onClose={() => setOpen(undefined)} />}
    </>
  );
}
