/** The shipping address form, and an address as text. */
import { Fragment, type VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { type AddressField, addressFields, addressLines, COUNTRIES } from '../../core/address';
import type { FoundAddress } from '../../core/addresssearch';
import type { ShippingAddress } from '../../core/order';
import type { Problem } from '../../core/types';
import { type Key, locale, t } from '../../i18n';
import { ErrorLine } from '../kit/states';
import { AddressSearch } from '../shipping/addresssearch';
import '../../styles/orders.css';

/** The phone number and postal code have no `maxLength`, which would count invisible characters and cut off pasted digits. */
const INPUTS = {
  name: { autocomplete: 'shipping name', maxLength: 80 },
  phone: { autocomplete: 'shipping tel', inputMode: 'tel' },
  line1: { autocomplete: 'shipping address-line1', maxLength: 200 },
  line2: { autocomplete: 'shipping address-line2', maxLength: 200 },
  city: { autocomplete: 'shipping address-level2', maxLength: 80 },
  region: { autocomplete: 'shipping address-level1', maxLength: 80 },
  postal_code: { autocomplete: 'shipping postal-code' },
  note: { autocomplete: 'off', maxLength: 200 },
} as const;

export const countryName = (code: string, language: string = locale.value): string =>
  new Intl.DisplayNames(language, { type: 'region' }).of(code) ?? code;

export const addressText = (address: ShippingAddress): string =>
  [address.name, address.phone, ...addressLines(address), countryName(address.country)].join('\n');

/** `isLabel`: carriers read it, so the name of a country other than Korea is in English. */
export function AddressView({ address, isLabel = false }: { address: ShippingAddress; isLabel?: boolean }): VNode {
  const country = countryName(address.country, isLabel && address.country !== 'KR' ? 'en' : undefined);
  return (
    <div class="address" data-testid="address">
      <p>
        <strong>{address.name}</strong> <span class="muted">{address.phone}</span>
      </p>
      {[...addressLines(address), country].map((line, index) => (
        <p key={index} class="muted">
          {line}
        </p>
      ))}
      {address.note && <p class="address-note">{address.note}</p>}
    </div>
  );
}

export function CountrySelect({
  id,
  name,
  value,
  codes = COUNTRIES,
  onChange,
}: {
  id: string;
  name?: string;
  /** Empty if the user has yet to choose. */
  value: string;
  codes?: readonly string[] | undefined;
  onChange: (country: string) => void;
}): VNode {
  const countries = useMemo(() => {
    const names = new Intl.DisplayNames(locale.value, { type: 'region' });
    const all = codes.map((code) => ({ code, label: names.of(code) ?? code }));
    all.sort((a, b) => a.label.localeCompare(b.label, locale.value));
    return all.map(({ code, label }) => (
      <option key={code} value={code}>
        {label}
      </option>
    ));
  }, [locale.value, codes]);
  return (
    <select
      id={id}
      name={name}
      required={value === ''}
      autocomplete="shipping country"
      value={value}
      onChange={(e) => onChange(e.currentTarget.value)}
    >
      {value === '' && <option value="" />}
      {countries}
    </select>
  );
}

export function AddressForm({
  address,
  invalid,
  onChange,
}: {
  address: ShippingAddress;
  invalid: AddressField[];
  onChange: (address: ShippingAddress) => void;
}): VNode {
  const fillIn = (found: FoundAddress): void => {
    onChange({ ...address, ...found });
    // The unit is still to be typed, or is that of the previous address.
    const unit = document.querySelector<HTMLInputElement>('#address-line2');
    unit?.focus();
    unit?.select();
  };
  return (
    <div class="address-form">
      <label class="field">
        {t('address.country')}
        <CountrySelect
          id="address-country"
          value={address.country}
          onChange={(country) => onChange({ ...address, country })}
        />
      </label>
      {addressFields(address.country).map((field) => {
        const [id, isInvalid] = [`address-${field}`, invalid.includes(field)];
        const error = address[field]?.trim()
          ? field === 'phone' || field === 'postal_code'
            ? (`address.invalid.${field}` as const)
            : 'address.invalid'
          : 'address.required';
        return (
          <Fragment key={field}>
            {field === 'postal_code' && address.country === 'KR' && <AddressSearch onFound={fillIn} />}
            <div class={`field field-${field}`}>
              <label for={id}>{t(`address.${field}`)}</label>
              <input
                id={id}
                {...INPUTS[field]}
                value={address[field] ?? ''}
                aria-invalid={isInvalid}
                aria-describedby={isInvalid ? `${id}-error` : undefined}
                onInput={(e) => onChange({ ...address, [field]: e.currentTarget.value })}
              />
              {isInvalid && (
                <p class="field-error" id={`${id}-error`}>
                  {t(error)}
                </p>
              )}
            </div>
          </Fragment>
        );
      })}
    </div>
  );
}

/** By the problem's cause, or else its field. */
const ADDRESS_REFUSALS: Partial<Record<string, Key>> = {
  destination: 'address.unserved',
  shipping_fee: 'address.dearer',
  tax_unknown: 'address.untaxable',
  tax_differs: 'address.otherTax',
};

/** Why a request with an address failed. */
export function AddressError({ problem }: { problem: Problem | undefined }): VNode {
  const text = ADDRESS_REFUSALS[problem?.cause ?? problem?.field ?? ''];
  if (!text) return <ErrorLine problem={problem} />;
  return (
    <p class="field-error" role="alert" data-testid="address-refused">
      {t(text)}
    </p>
  );
}
