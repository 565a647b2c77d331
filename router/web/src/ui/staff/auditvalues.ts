/** The details of an audit entry, in the reader's language and units. */
import { type AuditDetail, isEmpty, parseAmount } from '../../core/audit';
import { locale, money, nameOf, t } from '../../i18n';

/** The members of a table's row that are in minor units of its `currency`. */
const AMOUNTS = new Set(['amount', 'fee', 'additional_fee', 'max_shipping', 'min_commission', 'processing_fixed']);
/** The details whose values are names from the API. Any other text is shown as it is. */
const CHOICES = new Set(['outcome', 'effect', 'previous_roles', 'selling', 'liability', 'source', 'when']);
const TIME_UNITS = [
  ['hour', 3_600_000],
  ['minute', 60_000],
] as const;

const labelOf = (name: string): string => nameOf('audit.field', name);

export const choicesText = (names: string): string =>
  names
    .split(', ')
    .map((name) => nameOf('audit.value', name))
    .join(', ');

export function amountText(text: string): string {
  const amount = parseAmount(text);
  return amount ? money(amount.minor, amount.currency) : text;
}

const format = (number: number, options?: Intl.NumberFormatOptions) => number.toLocaleString(locale.value, options);

function numberText(name: string, value: number, currency?: string): string {
  if (currency && AMOUNTS.has(name)) return money(value, currency);
  if (name.endsWith('_bps')) return format(value / 10_000, { style: 'percent', maximumFractionDigits: 2 });
  if (name.endsWith('_ppm')) return format(value / 1_000_000, { style: 'percent', maximumFractionDigits: 4 });
  if (!name.endsWith('_ms')) return format(value);
  const [unit, unitMs] = TIME_UNITS.find(([, ms]) => value % ms === 0) ?? ['second', 1000];
  return format(value / unitMs, { style: 'unit', unit, unitDisplay: 'long' });
}

function rowText(row: object): string {
  const currency = 'currency' in row ? String(row.currency) : undefined;
  const filled = Object.entries(row).filter(([, value]) => !isEmpty(value));
  return `(${filled.map(([name, value]) => `${labelOf(name)} ${valueText(name, value, currency)}`).join(', ')})`;
}

function valueText(name: string, value: unknown, currency?: string): string {
  if (isEmpty(value)) return t('audit.value.none');
  if (Array.isArray(value)) return value.map((item) => valueText(name, item)).join(', ');
  if (typeof value === 'number') return numberText(name, value, currency);
  if (typeof value === 'boolean') return t(`audit.value.${value}`);
  if (typeof value !== 'string') return rowText(value ?? {});
  if (name.endsWith('_fields')) return labelOf(value);
  return CHOICES.has(name) ? choicesText(value) : amountText(value);
}

export function detailText({ name, before, value }: AuditDetail): string {
  if (!name) return String(value);
  const path = name.split('.');
  const values = before === undefined ? [value] : [before, value];
  return `${path.map(labelOf).join(' › ')}: ${values.map((one) => valueText(path.at(-1) ?? '', one)).join(' → ')}`;
}
