/** Form fields that the studio's forms share. */
import type { VNode } from 'preact';
import { formatLeft } from '../../core/countdown';
import { groupDigits } from '../../core/money';
import { type Key, locale, t } from '../../i18n';
import { AmountInput } from '../amount';

/** The default for a lot of a show. */
export const LOT_DURATION_MS = 30_000;
export const DURATIONS_MS = [
  10_000, 15_000, 20_000, 30_000, 45_000, 60_000, 120_000, 300_000, 600_000, 1_800_000, 3_600_000,
];

export function durationLabel(ms: number): string {
  if (ms < 60_000) return t('studio.sec', { n: ms / 1000 });
  return ms % 60_000 === 0 ? t('studio.min', { n: ms / 60_000 }) : formatLeft(ms);
}

interface ControlProps {
  id: string;
  name: string;
  'data-field': string | undefined;
  'aria-invalid': boolean;
  'aria-describedby': string | undefined;
}
interface FieldProps {
  name: string;
  /** Its name in the API's refusals, if that is not `name`. */
  apiField?: string;
  label: Key;
  hint?: Key;
  error?: Key | undefined;
}

/** A labeled control. The control's id is `f-{name}`. */
export function Field({
  name,
  apiField,
  label,
  hint,
  error,
  children,
}: FieldProps & { children: (control: ControlProps) => VNode }): VNode {
  const describedBy = error ? `e-${name}` : hint && `h-${name}`;
  return (
    <div class="field">
      <label for={`f-${name}`}>{t(label)}</label>
      {children({
        id: `f-${name}`,
        name,
        'data-field': apiField,
        'aria-invalid': error !== undefined,
        'aria-describedby': describedBy,
      })}
      {error ? (
        <p class="field-error" id={describedBy}>
          {t(error)}
        </p>
      ) : (
        hint && (
          <p class="hint" id={describedBy}>
            {t(hint)}
          </p>
        )
      )}
    </div>
  );
}

export function AmountField({
  currency,
  value,
  onInput,
  ...field
}: FieldProps & { currency: string; value: string; onInput: (text: string) => void }): VNode {
  const parts = new Intl.NumberFormat(locale.value, {
    style: 'currency',
    currency,
    currencyDisplay: 'narrowSymbol',
  }).formatToParts(0);
  return (
    <Field {...field}>
      {(control) => (
        <div
          class="amount-field"
          data-currency={currency}
          data-symbol={parts.find(({ type }) => type === 'currency')?.value}
        >
          <AmountInput
            {...control}
            currency={currency}
            value={value.includes(',') ? value : groupDigits(value, currency)}
            onValue={onInput}
          />
        </div>
      )}
    </Field>
  );
}

export function DurationField({
  name,
  value,
  onChange,
}: {
  name: string;
  value: number;
  onChange: (ms: number) => void;
}): VNode {
  return (
    <Field name={name} label="studio.field.duration">
      {(control) => (
        <select {...control} value={String(value)} onChange={(event) => onChange(Number(event.currentTarget.value))}>
          {[...new Set([...DURATIONS_MS, value])].map((ms) => (
            <option key={ms} value={String(ms)}>
              {durationLabel(ms)}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}

/** The value of a `datetime-local` input for this moment. */
export function localDateTime(unixMs: number | null | undefined): string {
  return unixMs == null
    ? ''
    : new Date(unixMs - new Date(unixMs).getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}
