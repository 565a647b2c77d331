/** The editor of the tax rate table. Its inputs are read when the form is submitted. */
import type { VNode } from 'preact';
import { useId, useState } from 'preact/hooks';
import { type TaxRate, toPercent, toPpm } from '../../core/tax';
import { t } from '../../i18n';
import { categoryName, useCategories } from '../../state/catalog';
import { CountrySelect } from '../orders/address';

const MAX_RATES = 200;

export interface RateRow {
  key: number;
  /** Its country is current, and the rest is what the inputs started with. */
  rate: TaxRate;
}

export const readRate = ({ key, rate }: RateRow, read: (name: string) => string): TaxRate => ({
  country: rate.country,
  region: read(`${key}.region`),
  region_names: read(`${key}.region_names`)
    .split(',')
    .map((name) => name.trim())
    .filter(Boolean) as NonNullable<TaxRate['region_names']>,
  postal_prefix: read(`${key}.postal_prefix`),
  category: read(`${key}.category`),
  rate_ppm: toPpm(read(`${key}.rate`)),
  taxes_shipping: read(`${key}.shipping`) !== '',
});

export const PercentField = ({ name, label, ppm }: { name: string; label: string; ppm: number }): VNode => (
  <label class="field">
    {`${label} (%)`}
    <input name={name} type="number" required min={0} max={100} step={0.0001} defaultValue={String(toPercent(ppm))} />
  </label>
);

interface RateTableProps {
  rows: RateRow[];
  /** The field that the server refused, which can be in a row. */
  refusedPath: string | null | undefined;
  onChange: (rows: RateRow[]) => void;
}

export function RateTable({ rows, refusedPath, onChange }: RateTableProps): VNode {
  const last = rows.at(-1);
  const blank = {
    key: (last?.key ?? -1) + 1,
    rate: { country: last?.rate.country ?? '', rate_ppm: 0, taxes_shipping: true },
  };
  return (
    <>
      {rows.map((row, index) => (
        <div
          key={row.key}
          class="zone stack"
          role="group"
          aria-label={`${t('tax.rate')} ${index + 1}`}
          data-testid="tax-rate"
        >
          <RateInputs row={row} onChange={(next) => onChange(rows.map((one) => (one === row ? next : one)))} />
          {refusedPath?.startsWith(`rates[${index}]`) && <p class="field-error">{t('tax.rates.refused')}</p>}
          <div class="panel-head">
            <label class="check">
              <input type="checkbox" name={`${row.key}.shipping`} defaultChecked={row.rate.taxes_shipping} />
              {t('tax.rates.shipping')}
            </label>
            <button
              type="button"
              class="button ghost-danger small"
              onClick={() => onChange(rows.filter((one) => one !== row))}
            >
              {t('tax.rates.remove')}
            </button>
          </div>
        </div>
      ))}
      {rows.length < MAX_RATES && (
        <p>
          <button
            type="button"
            class="button soft small"
            data-testid="add-tax-rate"
            onClick={() => onChange([...rows, blank])}
          >
            {t('tax.rates.add')}
          </button>
        </p>
      )}
    </>
  );
}

function RateInputs({ row: { key, rate }, onChange }: { row: RateRow; onChange: (row: RateRow) => void }): VNode {
  const id = useId();
  const [category, setCategory] = useState(rate.category ?? '');
  const names = new Map(useCategories().map((one) => [one.id, categoryName(one)]));
  // A deleted category's rate must not silently become that of all categories.
  if (rate.category && !names.has(rate.category)) names.set(rate.category, rate.category);
  const code = (field: 'region' | 'postal_prefix') => (
    <label class="field">
      {t(`tax.rates.${field}`)}
      <input
        name={`${key}.${field}`}
        pattern="[A-Za-z0-9]*"
        maxLength={16}
        placeholder={t('tax.rates.any')}
        defaultValue={rate[field] ?? ''}
      />
    </label>
  );
  return (
    <div class="zone-fields">
      <div class="field">
        <label for={id}>{t('identity.field.country')}</label>
        <CountrySelect
          id={id}
          value={rate.country}
          onChange={(country) => onChange({ key, rate: { ...rate, country } })}
        />
      </div>
      <PercentField name={`${key}.rate`} label={t('tax.rate')} ppm={rate.rate_ppm} />
      {code('region')}
      <label class="field">
        {t('tax.rates.region_names')}
        <input name={`${key}.region_names`} defaultValue={rate.region_names?.join(', ') ?? ''} />
      </label>
      {code('postal_prefix')}
      <label class="field">
        {t('tax.rates.category')}
        <select name={`${key}.category`} value={category} onChange={(event) => setCategory(event.currentTarget.value)}>
          <option value="">{t('tax.rates.any')}</option>
          {[...names].map(([value, name]) => (
            <option key={value} value={value}>
              {name}
            </option>
          ))}
        </select>
      </label>
    </div>
  );
}
