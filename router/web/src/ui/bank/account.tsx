/** The form in which a seller enters or changes the bank account for payouts. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type AccountField, type BankAccountSettings, refusedAccountField } from '../../core/bank';
import { lang, t } from '../../i18n';
import { getBankAccount, saveBankAccount } from '../../net/bank';
import { useSingleAction } from '../../state/action';
import { explainOutdated, type Facts } from '../../state/outdated';
import { usePaged } from '../../state/paged';
import { processorCurrencies } from '../../state/payments';
import { submitted } from '../kit/forms';
import { ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { SimulatedNotice } from '../payments/parts';
import { AccountDetails, accountNumber } from './details';

const HOUR_MS = 3_600_000;
const IBAN = 'iban';

const factsOf = (settings: BankAccountSettings): Facts => ({
  [t('bank.number')]: accountNumber(settings),
  [t('bank.holder')]: settings.account?.holder,
});

export function BankAccountEditor({ onSaved }: { onSaved?: (() => void) | undefined }): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getBankAccount(signal)] }));
  const [isEditing, setEditing] = useState(false);
  const settings = list.items?.[0];
  if (!settings) return <PageEnd list={list} />;
  const show = (saved: BankAccountSettings): void => {
    list.update(() => [saved]);
    setEditing(false);
    toast(t('ui.saved'));
    onSaved?.();
    window.setTimeout(() => document.getElementById('bank-change')?.focus());
  };
  const refresh = async (): Promise<BankAccountSettings> => {
    const current = await getBankAccount();
    setEditing(true);
    list.update(() => [current]);
    return current;
  };
  return (
    <div class="stack" data-testid="bank-account">
      <p class="muted">{t('bank.text')}</p>
      <AccountDetails settings={settings} />
      {settings.account && (
        <div class="order-buttons">
          <button
            type="button"
            id="bank-change"
            class="button soft"
            aria-expanded={isEditing}
            onClick={() => setEditing(!isEditing)}
          >
            {t(isEditing ? 'ui.cancel' : 'bank.change')}
          </button>
        </div>
      )}
      {(isEditing || !settings.account) && <AccountForm settings={settings} refresh={refresh} onSaved={show} />}
    </div>
  );
}

interface AccountFormProps {
  settings: BankAccountSettings;
  refresh: () => Promise<BankAccountSettings>;
  onSaved: (settings: BankAccountSettings) => void;
}

const control = (name: AccountField) => ({ name, id: `bank-${name}`, required: true });

function AccountForm({ settings, refresh, onSaved }: AccountFormProps): VNode {
  const [bank, setBank] = useState('');
  const { isBusy, problem, run } = useSingleAction();
  const refused = refusedAccountField(problem);
  const isIban = bank === IBAN;
  const isWonOnly = processorCurrencies().join() === 'KRW';
  const submit = (event: Event): void => {
    const value = submitted(event);
    const account = { bank_code: isIban ? '' : bank, number: value('number'), holder: value('holder') };
    run(() => saveBankAccount(account, settings.etag).then(onSaved, explainOutdated(settings, refresh, factsOf)));
  };
  return (
    <form class="stack" onSubmit={submit}>
      <label class="field">
        {t('bank.bank')}
        <select {...control('bank_code')} value={bank} onChange={(event) => setBank(event.currentTarget.value)}>
          <option value="" />
          {!isWonOnly && <option value={IBAN}>{t('bank.iban')}</option>}
          {settings.banks.map((one) => (
            <option key={one.code} value={one.code}>
              {one[`name_${lang.value}`]}
            </option>
          ))}
        </select>
      </label>
      <label class="field">
        {isIban ? 'IBAN' : t('bank.number')}
        <input {...control('number')} inputMode={isIban ? 'text' : 'numeric'} autocomplete="off" spellcheck={false} />
      </label>
      <label class="field">
        {t('bank.holder')}
        <input {...control('holder')} autocomplete="name" />
        <span class="hint">{t('bank.holderHint')}</span>
      </label>
      {settings.account && settings.change_delay_ms > 0 && (
        <p class="banner warn" data-testid="bank-change-warning">
          {t('bank.changeDelay', { hours: Math.ceil(settings.change_delay_ms / HOUR_MS) })}
        </p>
      )}
      <SimulatedNotice />
      <ErrorLine problem={problem} text={refused && t(`bank.refused.${refused}`)} />
      <div class="order-buttons">
        <button type="submit" class="button" aria-disabled={isBusy}>
          {t(isBusy ? 'bank.checking' : 'ui.save')}
        </button>
      </div>
    </form>
  );
}
