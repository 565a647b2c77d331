/** The staff's panel for the tax settings. */
import type { VNode } from 'preact';
import { offsetName } from '../../core/books';
import { type SiteTax, toPercent, toPpm } from '../../core/tax';
import { t } from '../../i18n';
import { getSiteTax, saveSiteTax } from '../../net/tax';
import { site } from '../../state/branding';
import { categoryName, useCategories } from '../../state/catalog';
import { useEditor } from '../../state/editor';
import { usePaged } from '../../state/paged';
import { describeTrigger, toTrigger, toTriggerDraft, TriggerInputs } from '../identity/trigger';
import type { FieldLabels } from '../kit/conflict';
import { checkboxProps, type Editable, textProps } from '../kit/controls';
import { EditorStatus } from '../kit/editorstatus';
import { PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { areaNames } from '../shipping/names';
import { CountryList } from '../shipping/zones';
import { describeRates, PercentField, RateTable, toRate, toRateDraft } from './rates';

/** From UTC−12:00 to UTC+14:00. */
const OFFSETS_MINUTES = Array.from({ length: 105 }, (_, index) => index * 15 - 720);

const toDraft = (tax: SiteTax) => ({
  enabled: tax.enabled,
  inclusive: tax.inclusive,
  liability: tax.liability,
  source: tax.source,
  tax_codes: tax.tax_codes ?? {},
  rates: tax.rates.map(toRateDraft),
  commission_tax: String(toPercent(tax.commission_rate_ppm ?? 0)),
  utc_offset_minutes: tax.utc_offset_minutes ?? 0,
  reverse_charge_countries: tax.reverse_charge_countries ?? [],
  seller_report: toTriggerDraft(tax.seller_report ?? { when: 'never' }),
});
type Draft = ReturnType<typeof toDraft>;

const toTax = ({ commission_tax: commissionTax, ...draft }: Draft): SiteTax => ({
  ...draft,
  rates: draft.rates.map(toRate),
  tax_codes: Object.fromEntries(Object.entries(draft.tax_codes).filter(([, code]) => code)),
  commission_rate_ppm: toPpm(commissionTax),
  seller_report: toTrigger(draft.seller_report),
});

const fieldLabels = (): FieldLabels<Draft> => ({
  enabled: t('tax.enable'),
  inclusive: [t('tax.prices'), (isIncluded) => t(isIncluded ? 'tax.prices.included' : 'tax.prices.added')],
  liability: [t('tax.liability'), (liability) => t(`tax.liability.${liability}`)],
  source: [t('tax.source'), (source) => t(`tax.source.${source}`)],
  tax_codes: [
    t('tax.source.provider'),
    (codes) =>
      Object.entries(codes)
        .map(([name, code]) => `${t('tax.code', { name })}: ${code}`)
        .join('\n'),
  ],
  rates: [t('tax.source.table'), describeRates],
  commission_tax: `${t('tax.commissionRate')} (%)`,
  utc_offset_minutes: [t('tax.zone'), offsetName],
  reverse_charge_countries: [t('tax.reverseCharge'), areaNames],
  seller_report: [t('identity.settings.report'), describeTrigger],
});

export function TaxPanel(): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getSiteTax(signal)] }));
  const saved = list.items?.[0];
  return saved ? <TaxForm saved={saved} /> : <PageEnd list={list} />;
}

function TaxForm({ saved }: { saved: SiteTax }): VNode {
  const editor = useEditor({ record: saved, toDraft, load: getSiteTax });
  const { draft, change } = editor;
  const submit = (event: Event): void => {
    event.preventDefault();
    editor.save(
      (shown) => saveSiteTax({ ...shown, ...toTax(draft) }),
      () => {
        site.value = { ...site.value, has_tax: true };
        toast(t('ui.saved'));
      },
    );
  };
  const error = editor.problem?.field?.startsWith('rates[') ? t('tax.rates.refused') : undefined;
  return (
    <form class="panel stack" aria-labelledby="site-tax" data-testid="site-tax" onSubmit={submit}>
      <div>
        <h2 id="site-tax">{t('tax.settings')}</h2>
        <p class="muted small">{t('tax.settings.text')}</p>
      </div>
      <label class="choice">
        <input {...checkboxProps(editor, 'enabled')} name="tax_enabled" />
        <span>{t('tax.enable')}</span>
      </label>
      <SaleRules draft={draft} change={change} hasProvider={Boolean(saved.provider_available)} />
      {draft.source === 'provider' && <TaxCodes draft={draft} change={change} />}
      <div>
        <h3>{t('tax.source.table')}</h3>
        <p class="muted small">{t(draft.source === 'table' ? 'tax.rates.text' : 'tax.rates.unused')}</p>
      </div>
      <RateTable rates={draft.rates} onChange={(rates) => change({ rates })} />
      <DocumentRules draft={draft} change={change} />
      <EditorStatus editor={editor} labels={fieldLabels()} error={error} />
      <p>
        <button type="submit" class="button" aria-disabled={editor.isBusy}>
          {t('tax.save')}
        </button>
      </p>
    </form>
  );
}

function SaleRules({ draft, change, hasProvider }: Editable<Draft> & { hasProvider: boolean }): VNode {
  return (
    <div class="site-fields">
      <label class="field">
        {t('tax.prices')}
        <select
          value={String(draft.inclusive)}
          onChange={(event) => change({ inclusive: event.currentTarget.value === 'true' })}
        >
          <option value="false">{t('tax.prices.added')}</option>
          <option value="true">{t('tax.prices.included')}</option>
        </select>
      </label>
      <label class="field">
        {t('tax.liability')}
        <select
          name="liability"
          value={draft.liability}
          onChange={(event) => change({ liability: event.currentTarget.value as SiteTax['liability'] })}
        >
          <option value="site">{t('tax.liability.site')}</option>
          <option value="seller" disabled={draft.source === 'provider'}>
            {t('tax.liability.seller')}
          </option>
        </select>
      </label>
      <label class="field">
        {t('tax.source')}
        <select
          name="source"
          value={draft.source}
          onChange={(event) => change({ source: event.currentTarget.value as SiteTax['source'] })}
        >
          <option value="table">{t('tax.source.table')}</option>
          <option value="provider" disabled={!hasProvider || draft.liability === 'seller'}>
            {t('tax.source.provider')}
          </option>
        </select>
      </label>
    </div>
  );
}

function TaxCodes({ draft: { tax_codes: codes }, change }: Editable<Draft>): VNode {
  const categories = useCategories().map((one) => ({ id: one.id, name: categoryName(one) }));
  return (
    <div class="zone-fields">
      {categories.map(({ id, name }) => (
        <label key={id} class="field">
          {t('tax.code', { name })}
          <input
            name={`tax_codes.${id}`}
            maxLength={40}
            spellcheck={false}
            value={codes[id] ?? ''}
            onInput={(event) => change({ tax_codes: { ...codes, [id]: event.currentTarget.value.trim() } })}
          />
        </label>
      ))}
    </div>
  );
}

function DocumentRules({ draft, change }: Editable<Draft>): VNode {
  return (
    <>
      <h3>{t('tax.documents')}</h3>
      {draft.enabled && !site.value.identity?.operator && <p class="banner warn">{t('tax.needsOperator')}</p>}
      <div class="site-fields identity-fields">
        <PercentField {...textProps({ draft, change }, 'commission_tax')} label={t('tax.commissionRate')} />
        <label class="field">
          {t('tax.zone')}
          <select
            value={draft.utc_offset_minutes}
            onChange={(event) => change({ utc_offset_minutes: Number(event.currentTarget.value) })}
          >
            {OFFSETS_MINUTES.map((minutes) => (
              <option key={minutes} value={minutes}>
                {offsetName(minutes)}
              </option>
            ))}
          </select>
        </label>
        <CountryList
          label={t('tax.reverseCharge')}
          hint={t('tax.reverseChargeHint')}
          value={draft.reverse_charge_countries}
          onChange={(countries) => change({ reverse_charge_countries: countries })}
        />
        <TriggerInputs
          name="report"
          trigger={draft.seller_report}
          onChange={(next) => change({ seller_report: next })}
        />
      </div>
    </>
  );
}
