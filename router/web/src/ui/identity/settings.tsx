/** The operator's business details, and the rules for sellers' identities. Auditors can only read them. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import {
  ALL_FIELDS,
  canHave,
  DETAIL_FIELDS,
  formatRevenue,
  type IdentityRules,
  type IdentityTrigger,
  type IdentityValues,
  isFixed,
  parseRevenue,
  SELLER_KINDS,
  toDetails,
} from '../../core/identity';
import { t } from '../../i18n';
import { getIdentitySettings, saveIdentitySettings, type SiteIdentity } from '../../net/identity';
import { isOperator } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { site } from '../../state/branding';
import { usePaged } from '../../state/paged';
import { submitted } from '../kit/forms';
import { ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { IdentityInputs } from './fields';

const NEW_RULES: IdentityRules = {
  require: { when: 'always' },
  disclose: { when: 'always' },
  grace_days: 10,
  needs_verification: true,
  private_fields: ['address', 'phone'],
  trader_fields: ['address', 'phone', 'email', 'register_number'],
  retention_days: 1_827,
};
const MAX_DAYS = { grace_days: 365, retention_days: 7_320 };

export const readTrigger = (name: string, read: (name: string) => string): IdentityTrigger => ({
  when: read(name) as IdentityTrigger['when'],
  sales: read(`${name}.sales`) ? Number(read(`${name}.sales`)) : null,
  revenue: parseRevenue(read(`${name}.revenue`)) ?? [],
  needs_both: read(`${name}.both`) !== '',
});

function readRules(read: (name: string) => string): IdentityRules {
  return {
    require: readTrigger('require', read),
    disclose: readTrigger('disclose', read),
    grace_days: Number(read('grace_days')),
    retention_days: Number(read('retention_days')),
    needs_verification: read('needs_verification') !== '',
    private_fields: ALL_FIELDS.filter((field) => read(`private.${field}`)),
    trader_fields: ALL_FIELDS.filter((field) => read(`trader.${field}`)),
  };
}

export function IdentitySettings(): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getIdentitySettings(signal)] }));
  const settings = list.items?.[0];
  return (
    <fieldset class="stack" disabled={!isOperator.value}>
      <legend class="quiet">{t('identity.settings')}</legend>
      {settings && <SettingsForm settings={settings} />}
      <PageEnd list={list} />
    </fieldset>
  );
}

function SettingsForm({ settings }: { settings: SiteIdentity }): VNode {
  const [hasOperator, setHasOperator] = useState(Boolean(settings.operator));
  const [hasRules, setHasRules] = useState(Boolean(settings.sellers));
  const [values, setValues] = useState<IdentityValues>(settings.operator ?? {});
  const { isBusy, problem, run } = useSingleAction();
  const submit = (event: Event): void => {
    const read = submitted(event);
    run(async () => {
      const identity = await saveIdentitySettings({
        operator: hasOperator ? toDetails(values) : null,
        footer_note: read('footer_note'),
        register_url: read('register_url'),
        sellers: hasRules ? readRules(read) : null,
      });
      site.value = { ...site.value, identity };
      toast(t('ui.saved'));
    });
  };
  const general = ALL_FIELDS.some((field) => field === problem?.field) ? undefined : problem;
  return (
    <form class="panel stack" aria-labelledby="identity-settings" data-testid="identity-settings" onSubmit={submit}>
      <h2 id="identity-settings">{t('identity.settings')}</h2>
      <SectionSwitch name="operator" isOn={hasOperator} onChange={setHasOperator} />
      {hasOperator && <IdentityInputs fields={DETAIL_FIELDS} values={values} problem={problem} onChange={setValues} />}
      {hasOperator && (
        <div class="site-fields identity-fields">
          <label class="field">
            {t('identity.settings.footer_note')}
            <input name="footer_note" maxLength={200} defaultValue={settings.footer_note ?? ''} />
          </label>
          <label class="field">
            {t('identity.settings.register_url')}
            <input
              name="register_url"
              type="url"
              pattern="https:.*"
              maxLength={200}
              defaultValue={settings.register_url ?? ''}
            />
          </label>
        </div>
      )}
      <SectionSwitch name="sellers" isOn={hasRules} onChange={setHasRules} />
      {hasRules && <RuleInputs rules={settings.sellers ?? NEW_RULES} />}
      <ErrorLine problem={general} />
      {general?.detail && (
        <p class="hint" lang="en">
          {general.detail}
        </p>
      )}
      <p>
        <button type="submit" class="button" aria-disabled={isBusy}>
          {t('settings.save')}
        </button>
      </p>
    </form>
  );
}

interface SectionSwitchProps {
  name: 'operator' | 'sellers';
  isOn: boolean;
  onChange: (isOn: boolean) => void;
}

function SectionSwitch({ name, isOn, onChange }: SectionSwitchProps): VNode {
  return (
    <label class="choice">
      <input type="checkbox" name={name} checked={isOn} onChange={() => onChange(!isOn)} />
      <span class="site-choice">
        {t(`identity.settings.${name}`)}
        <span class="hint">{t(`identity.settings.${name}.hint`)}</span>
      </span>
    </label>
  );
}

function RuleInputs({ rules }: { rules: IdentityRules }): VNode {
  return (
    <>
      <div class="site-fields identity-fields">
        <TriggerInputs name="require" trigger={rules.require} />
        <TriggerInputs name="disclose" trigger={rules.disclose} />
        {(['grace_days', 'retention_days'] as const).map((name) => (
          <label key={name} class="field">
            {t(`identity.settings.${name}`)}
            <input name={name} type="number" required min={0} max={MAX_DAYS[name]} defaultValue={String(rules[name])} />
          </label>
        ))}
      </div>
      <label class="check">
        <input type="checkbox" name="needs_verification" defaultChecked={rules.needs_verification} />
        {t('identity.settings.needs_verification')}
      </label>
      {SELLER_KINDS.map((kind) => (
        <fieldset key={kind} class="field">
          <legend>{t(`identity.settings.${kind}`)}</legend>
          <div class="identity-checks">
            {ALL_FIELDS.filter((field) => canHave(kind, field) && !isFixed(field)).map((field) => (
              <label key={field} class="check">
                <input
                  type="checkbox"
                  name={`${kind}.${field}`}
                  defaultChecked={rules[`${kind}_fields`].includes(field)}
                />
                {t(`identity.field.${field}`)}
              </label>
            ))}
          </div>
        </fieldset>
      ))}
    </>
  );
}

function checkRevenue({ currentTarget: input }: { currentTarget: HTMLInputElement }): void {
  input.setCustomValidity(parseRevenue(input.value) ? '' : t('identity.settings.badRevenue'));
}

export function TriggerInputs({
  name,
  trigger,
}: {
  name: 'require' | 'disclose' | 'report';
  trigger: IdentityTrigger;
}): VNode {
  const [scope, setScope] = useState<string>(trigger.when);
  return (
    <div class="stack" role="group" aria-label={t(`identity.settings.${name}`)}>
      <label class="field">
        {t(`identity.settings.${name}`)}
        <select name={name} value={scope} onChange={(event) => setScope(event.currentTarget.value)}>
          {(['always', 'threshold', 'never'] as const).map((one) => (
            <option key={one} value={one}>
              {t(`identity.settings.${one}`)}
            </option>
          ))}
        </select>
      </label>
      {scope === 'threshold' && (
        <>
          <label class="field">
            {t('identity.settings.sales')}
            <input name={`${name}.sales`} type="number" min={1} defaultValue={String(trigger.sales ?? '')} />
          </label>
          <label class="field">
            {t('identity.settings.revenue')}
            <input
              name={`${name}.revenue`}
              placeholder="USD 5000; EUR 2000"
              defaultValue={formatRevenue(trigger.revenue ?? [])}
              onInput={checkRevenue}
            />
          </label>
          <label class="check">
            <input type="checkbox" name={`${name}.both`} defaultChecked={trigger.needs_both ?? false} />
            {t('identity.settings.both')}
          </label>
        </>
      )}
    </div>
  );
}
