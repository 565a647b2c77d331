/** The editor of the tax rate table. */
import type { VNode } from 'preact';
import { useId } from 'preact/hooks';
import { jurisdictionName, type TaxRate, toPercent, toPpm } from '../../core/tax';
import { locale, t } from '../../i18n';
import { categoryName, useCategories } from '../../state/catalog';
import { checkboxProps, type Editable, partOf, textProps } from '../kit/controls';
import { CountrySelect } from '../orders/address';

const MAX_RATES = 200;
/** From 0 to 100, with a decimal point or comma. A number input would drop the comma, and read `8,5` as 85. */
const PERCENT = String.raw`100([.,]0{1,4})?|\d{1,2}|\d{0,2}[.,]\d{1,4}`;

export const toRateDraft = (rate: TaxRate) => ({
  country: rate.country,
  region: rate.region ?? '',
  region_names: rate.region_names?.join(', ') ?? '',
  postal_prefix: rate.postal_prefix ?? '',
  category: rate.category ?? '',
  rate: String(toPercent(rate.rate_ppm)),
  shipping: Boolean(rate.taxes_shipping),
});
export type RateDraft = ReturnType<typeof toRateDraft>;

export const toRate = ({ rate, shipping, region_names: names, ...place }: RateDraft): TaxRate => ({
  ...place,
  region_names: names
    .split(',')
    .map((name) => name.trim())
    .filter(Boolean) as NonNullable<TaxRate['region_names']>,
  rate_ppm: toPpm(rate),
  taxes_shipping: shipping,
});

/** One line for each rate. */
export const describeRates = (rates: RateDraft[]): string =>
  rates
    .map(({ country, rate, shipping, ...scope }) =>
      [
        jurisdictionName(country, locale.value),
        ...Object.values(scope),
        `${rate}%`,
        shipping && t('tax.rates.shipping'),
      ]
        .filter(Boolean)
        .join(' · '),
    )
    .join('\n');

export const PercentField = ({ label, ...input }: { label: string } & ReturnType<typeof textProps>): VNode => (
  <label class="field">
    {`${label} (%)`}
    <input {...input} inputMode="decimal" autocomplete="off" required pattern={PERCENT} title="0–100" />
  </label>
);

export function RateTable({ rates, onChange }: { rates: RateDraft[]; onChange: (rates: RateDraft[]) => void }): VNode {
  const blank = toRateDraft({ country: rates.at(-1)?.country ?? '', rate_ppm: 0, taxes_shipping: true });
  return (
    <>
      {rates.map((rate, index) => {
        const row = partOf(rate, (next) => onChange(rates.with(index, next)));
        return (
          <div
            key={index}
            class="zone stack"
            role="group"
            aria-label={`${t('tax.rate')} ${index + 1}`}
            data-testid="tax-rate"
            data-field={`rates[${index}]`}
          >
            <RateInputs row={row} index={index} />
            <div class="panel-head">
              <label class="check">
                <input {...checkboxProps(row, 'shipping')} name={`${index}.shipping`} />
                {t('tax.rates.shipping')}
              </label>
              <button
                type="button"
                class="button ghost-danger small"
                onClick={() => onChange(rates.toSpliced(index, 1))}
              >
                {t('tax.rates.remove')}
              </button>
            </div>
          </div>
        );
      })}
      {rates.length < MAX_RATES && (
        <p>
          <button
            type="button"
            class="button soft small"
            data-testid="add-tax-rate"
            onClick={() => onChange([...rates, blank])}
          >
            {t('tax.rates.add')}
          </button>
        </p>
      )}
    </>
  );
}

function RateInputs({ row, index }: { row: Editable<RateDraft>; index: number }): VNode {
  const id = useId();
  const { country, category } = row.draft;
  const names = new Map(useCategories().map((one) => [one.id, categoryName(one)]));
  // A deleted category's rate must not silently become that of all categories.
  if (category && !names.has(category)) names.set(category, category);
  const control = (field: Exclude<keyof RateDraft, 'shipping'>) => ({
    ...textProps(row, field),
    name: `${index}.${field}`,
  });
  const code = (field: 'region' | 'postal_prefix') => (
    <label class="field">
      {t(`tax.rates.${field}`)}
      <input {...control(field)} pattern="[A-Za-z0-9]*" maxLength={16} placeholder={t('tax.rates.any')} />
    </label>
  );
  return (
    <div class="zone-fields">
      <div class="field">
        <label for={id}>{t('identity.field.country')}</label>
        <CountrySelect id={id} value={country} onChange={(next) => row.change({ country: next })} />
      </div>
      <PercentField {...control('rate')} label={t('tax.rate')} />
      {code('region')}
      <label class="field">
        {t('tax.rates.region_names')}
        <input {...control('region_names')} />
      </label>
      {code('postal_prefix')}
      <label class="field">
        {t('tax.rates.category')}
        <select {...control('category')}>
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
