/** An operator sets a user's exposure limit, or returns to the automatic one. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { parseMoney } from '../../core/money';
import { money, t } from '../../i18n';
import { type Exposure, getUserExposures, setExposureLimit } from '../../net/exposures';
import type { Etag } from '../../net/precondition';
import { isOperator, users } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { useCurrencies } from '../../state/catalog';
import { explainOutdated, type Facts } from '../../state/outdated';
import { AmountInput } from '../amount';
import { Dialog } from '../kit/dialog';
import { ignoreEnter, submitted } from '../kit/forms';
import { partyName } from '../kit/names';
import { plainOptions } from '../kit/options';
import { ErrorLine } from '../kit/states';
import { toast } from '../kit/toast';

interface LimitProps {
  user: string;
  /** Without it the operator chooses the role and the currency, as for a seller who has not sold yet. */
  current?: Exposure;
  /** The user's exposures that the page shows, if there is no `current`. */
  listed?: Exposure[];
  onChange: (exposure: Exposure) => void;
}

export function LimitButton(props: LimitProps): VNode | null {
  const [isOpen, setOpen] = useState(false);
  if (!isOperator.value) return null;
  if (props.user === users.bidder.value?.id) return <p class="hint">{t('exposure.own')}</p>;
  const label = t(props.current ? 'exposure.change' : 'exposure.add');
  const title = `${label}: ${partyName(props.user)}`;
  return (
    <>
      <button
        type="button"
        class="button soft small"
        data-verb={props.current ? 'change-limit' : 'add-limit'}
        aria-label={title}
        onClick={() => setOpen(true)}
      >
        {label}
      </button>
      {isOpen && (
        <Dialog title={title} testId="limit" onClose={() => setOpen(false)}>
          <LimitForm
            {...props}
            onChange={(next) => {
              props.onChange(next);
              toast(t('ui.saved'));
              setOpen(false);
            }}
          />
        </Dialog>
      )}
    </>
  );
}

const factsOf = (exposure: Exposure | undefined): Facts => ({
  [t('exposure.current')]:
    exposure &&
    `${money(exposure.limit, exposure.currency)}${exposure.is_staff_limit ? ` (${t('exposure.staffLimit')})` : ''}`,
});

/** The tag for a limit that the page has not shown. One that staff have set must be refused, so that it is seen first. */
const unseenTag = (exposure: Exposure | undefined): Etag => (exposure?.is_staff_limit ? 'none' : exposure?.etag);

function LimitForm({ user, current, listed = [], onChange }: LimitProps): VNode {
  const offered = useCurrencies();
  // Polling goes on behind the dialog.
  const [shown, setShown] = useState(current ? [current] : listed);
  const [chosen, choose] = useState(current?.currency);
  const currency = chosen ?? offered[0] ?? 'USD';
  const [text, setText] = useState('');
  const [isAutomatic, setAutomatic] = useState(false);
  const [wasSubmitted, setSubmitted] = useState(false);
  const { isBusy, problem, run } = useSingleAction();
  const isStaffLimit = shown.some(
    (one) => one.role === current?.role && one.currency === currency && one.is_staff_limit,
  );
  const parsed = parseMoney(text, currency);
  const limit = parsed.ok && !isAutomatic ? parsed.minor : undefined;
  const isInvalid = wasSubmitted && !parsed.ok;
  const refresh = async (): Promise<Exposure[]> => {
    const all = await getUserExposures(user);
    setShown(all);
    return all;
  };
  const submit = (event: Event) => {
    const field = submitted(event);
    setSubmitted(true);
    if (limit === undefined && !isAutomatic) return;
    const role = field('role') === 'buyer' ? 'buyer' : 'seller';
    const chosenIn = (all: Exposure[]) => all.find((one) => one.role === role && one.currency === currency);
    run(async () => {
      const seen = chosenIn(shown);
      const etag = seen ? seen.etag : unseenTag(chosenIn(await getUserExposures(user)));
      const body = { role, currency, reason: field('reason'), ...(limit !== undefined && { limit }) } as const;
      const explain = explainOutdated(shown, refresh, (all) => factsOf(chosenIn(all)));
      onChange(await setExposureLimit(user, body, etag).catch(explain));
    });
  };
  return (
    <form class="stack" data-currency={currency} onSubmit={submit}>
      <p class="muted">{t('exposure.warn')}</p>
      <ScopeFields
        roles={current ? [current.role] : ['seller', 'buyer']}
        currencies={current ? [currency] : offered}
        currency={currency}
        onCurrency={choose}
      />
      {isStaffLimit && (
        <label class="check">
          <input type="checkbox" name="automatic" checked={isAutomatic} onChange={() => setAutomatic(!isAutomatic)} />
          {t('exposure.automatic')}
        </label>
      )}
      {!isAutomatic && (
        <label class="field">
          {t('exposure.limit')}
          <AmountInput name="limit" currency={currency} value={text} aria-invalid={isInvalid} onValue={setText} />
          {isInvalid && (
            <span class="field-error" role="alert">
              {t('exposure.invalid')}
            </span>
          )}
        </label>
      )}
      <label class="field">
        {t('exposure.reason')}
        <input name="reason" required pattern=".*\S.*" maxLength={200} autocomplete="off" onKeyDown={ignoreEnter} />
      </label>
      <ErrorLine problem={problem} />
      <button type="submit" class="button big" aria-disabled={isBusy}>
        {limit === undefined ? t('ui.save') : t('exposure.save', { amount: money(limit, currency) })}
      </button>
    </form>
  );
}

interface ScopeProps {
  roles: Exposure['role'][];
  currencies: readonly string[];
  currency: string;
  onCurrency: (currency: string) => void;
}

function ScopeFields({ roles, currencies, currency, onCurrency }: ScopeProps): VNode {
  return (
    <div class="limit-scope">
      <label class="field">
        {t('exposure.role')}
        <select name="role">
          {roles.map((role) => (
            <option key={role} value={role}>
              {t(`order.party.${role}`)}
            </option>
          ))}
        </select>
      </label>
      <label class="field">
        {t('search.currency')}
        <select name="currency" value={currency} onChange={(event) => onCurrency(event.currentTarget.value)}>
          {plainOptions(currencies)}
        </select>
      </label>
    </div>
  );
}
