/** The staff's panel for the tax settings. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { offsetName } from '../../core/books';
import { type SiteTax, toPpm } from '../../core/tax';
import { t } from '../../i18n';
import { getSiteTax, saveSiteTax } from '../../net/tax';
import { useSingleAction } from '../../state/action';
import { site } from '../../state/branding';
import { categoryName, useCategories } from '../../state/catalog';
import { usePaged } from '../../state/paged';
import { readTrigger, TriggerInputs } from '../identity/settings';
import { submitted } from '../kit/forms';
import { ErrorLine, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { CountryList } from '../shipping/zones';
import { PercentField, RateTable, readRate } from './rates';

/** From UTC−12:00 to UTC+14:00. */
const OFFSETS_MINUTES = Array.from({ length: 105 }, (_, index) => index * 15 - 720);

interface SectionProps {
  draft: SiteTax;
  edit: (change: Partial<SiteTax>) => void;
}

export function TaxPanel(): VNode {
  const list = usePaged(async (_, signal) => ({ items: [await getSiteTax(signal)] }));
  const saved = list.items?.[0];
  return saved ? <TaxForm saved={saved} /> : <PageEnd list={list} />;
}

function TaxForm({ saved }: { saved: SiteTax }): VNode {
  const [draft, setDraft] = useState(saved);
  const [rows, setRows] = useState(() => saved.rates.map((rate, key) => ({ key, rate })));
  const { isBusy, problem, run } = useSingleAction();
  const edit = (change: Partial<SiteTax>): void => setDraft({ ...draft, ...change });
  const submit = (event: Event): void => {
    const read = submitted(event);
    const request = {
      ...draft,
      rates: rows.map((row) => readRate(row, read)),
      tax_codes: Object.fromEntries(Object.entries(draft.tax_codes ?? {}).filter(([, code]) => code)),
      commission_rate_ppm: toPpm(read('commission_tax')),
      seller_report: readTrigger('report', read),
    };
    run(async () => {
      await saveSiteTax(request);
      site.value = { ...site.value, has_tax: true };
      toast(t('ui.saved'));
    });
  };
  return (
    <form class="panel stack" aria-labelledby="site-tax" data-testid="site-tax" onSubmit={submit}>
      <div>
        <h2 id="site-tax">{t('tax.settings')}</h2>
        <p class="muted small">{t('tax.settings.text')}</p>
      </div>
      <label class="choice">
        <input
          type="checkbox"
          name="tax_enabled"
          checked={draft.enabled}
          onChange={() => edit({ enabled: !draft.enabled })}
        />
        <span>{t('tax.enable')}</span>
      </label>
      <SaleRules draft={draft} edit={edit} />
      {draft.source === 'provider' && <TaxCodes draft={draft} edit={edit} />}
      <div>
        <h3>{t('tax.source.table')}</h3>
        <p class="muted small">{t(draft.source === 'table' ? 'tax.rates.text' : 'tax.rates.unused')}</p>
      </div>
      <RateTable rows={rows} refusedPath={problem?.field} onChange={setRows} />
      <DocumentRules draft={draft} edit={edit} />
      <ErrorLine problem={problem} />
      <p>
        <button type="submit" class="button" aria-disabled={isBusy}>
          {t('tax.save')}
        </button>
      </p>
    </form>
  );
}

function SaleRules({ draft, edit }: SectionProps): VNode {
  return (
    <div class="site-fields">
      <label class="field">
        {t('tax.prices')}
        <select
          value={String(draft.inclusive)}
          onChange={(event) => edit({ inclusive: event.currentTarget.value === 'true' })}
        >
          <option value="false">{t('tax.prices.added')}</option>
          <option value="true">{t('tax.prices.included')}</option>
        </select>
      </label>
      <label class="field">
        {t('tax.liability')}
        <select
          value={draft.liability}
          onChange={(event) => edit({ liability: event.currentTarget.value as SiteTax['liability'] })}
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
          value={draft.source}
          onChange={(event) => edit({ source: event.currentTarget.value as SiteTax['source'] })}
        >
          <option value="table">{t('tax.source.table')}</option>
          <option value="provider" disabled={!draft.provider_available || draft.liability === 'seller'}>
            {t('tax.source.provider')}
          </option>
        </select>
      </label>
    </div>
  );
}

function TaxCodes({ draft: { tax_codes: codes }, edit }: SectionProps): VNode {
  const categories = useCategories().map((one) => ({ id: one.id, name: categoryName(one) }));
  return (
    <div class="zone-fields">
      {categories.map(({ id, name }) => (
        <label key={id} class="field">
          {t('tax.code', { name })}
          <input
            maxLength={40}
            spellcheck={false}
            value={codes?.[id] ?? ''}
            onInput={(event) => edit({ tax_codes: { ...codes, [id]: event.currentTarget.value.trim() } })}
          />
        </label>
      ))}
    </div>
  );
}

function DocumentRules({ draft, edit }: SectionProps): VNode {
  return (
    <>
      <h3>{t('tax.documents')}</h3>
      {draft.enabled && !site.value.identity?.operator && <p class="banner warn">{t('tax.needsOperator')}</p>}
      <div class="site-fields identity-fields">
        <PercentField name="commission_tax" label={t('tax.commissionRate')} ppm={draft.commission_rate_ppm ?? 0} />
        <label class="field">
          {t('tax.zone')}
          <select
            value={draft.utc_offset_minutes ?? 0}
            onChange={(event) => edit({ utc_offset_minutes: Number(event.currentTarget.value) })}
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
          value={draft.reverse_charge_countries ?? []}
          onChange={(countries) => edit({ reverse_charge_countries: countries })}
        />
        <TriggerInputs name="report" trigger={draft.seller_report ?? { when: 'never' }} />
      </div>
    </>
  );
}
