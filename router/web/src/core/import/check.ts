/** Checks an imported row by the rules of the listing form, and says what is wrong with each cell. */
import { type Body, checkForm, defaultAmounts, DESCRIPTION_MAX, DURATION_MAX_MS, type Form } from '../draft';
import { type ParsedMoney, parseMoney, plainMoney } from '../money';
import { AMOUNT_COLUMNS, type Cells, type Column } from './names';
import { fitsNumber, parseQuantity } from './plan';

export type CellError =
  | 'missing'
  | 'title'
  | 'description'
  | 'amount'
  | 'precision'
  | 'step'
  | 'buyNow'
  | 'duration'
  | 'quantity'
  | 'currency'
  | 'label'
  | 'labelInFile'
  | 'labelInShow'
  | 'tooLow'
  | 'tooHigh'
  | 'refused';
export type CellErrors = Partial<Record<Column, CellError>>;
export type CheckedRow =
  | { ok: true; body: Body; quantity: number; label?: string }
  | { ok: false; errors: CellErrors; limit?: { amount: number; currency: string } };

/** Why the server refuses a lot, as in its problem: the field, and the bound that it violates. */
export interface FieldRefusal {
  field?: string | null;
  minimum?: number | null;
  limit?: number | null;
}

export interface ImportRules {
  /** The values of absent columns and of blank optional cells. */
  defaults: Form;
  currencies: readonly string[];
  /** The prices that the card processor can charge, by currency. */
  priceLimits?: Record<string, { minimum: number; maximum: number }> | undefined;
}

const LOT_DURATION_MIN_MS = 10_000;
const TIME_UNITS = [
  [/^(?:h|hrs?|hours?|시간)$/, 3_600_000],
  [/^(?:m|mins?|minutes?|분)$/, 60_000],
  [/^(?:s|secs?|seconds?|초)$/, 1_000],
] as const;

const unitMs = (unit: string): number | undefined => TIME_UNITS.find(([name]) => name.test(unit))?.[1];

/** Reads `45s`, `1분 30초` or `1:30`. A bare number has no unit, and is refused. */
export function parseDuration(text: string): number | undefined {
  const bare = text.normalize('NFKC').toLowerCase().replace(/\s/g, '');
  if (/^\d+(?::[0-5]\d){1,2}$/.test(bare)) {
    return bare.split(':').reduce((sum, part) => sum * 60 + Number(part), 0) * 1_000;
  }
  const parts = [...bare.matchAll(/(\d+(?:\.\d+)?)(\p{L}+)/gu)];
  const total = parts.reduce((sum, [, count, unit = '']) => sum + Number(count) * (unitMs(unit) ?? NaN), 0);
  return parts.map(([part]) => part).join('') === bare && total > 0 ? Math.round(total) : undefined;
}

/** Also reads the unambiguous European forms 1.234,56 and 1.234.567. */
export function parseAmount(text: string, currency: string): ParsedMoney {
  // `parseMoney` ignores spaces and signs, which would join the two prices in "$10 $20".
  const ungrouped = text.normalize('NFKC').replace(/(\d)[ '](?=\d{3}(?!\d))/g, '$1');
  if (/\d[\s_'\p{Sc}원\\]+\d|\d,\s+\d|원.*\d/u.test(ungrouped)) return { ok: false, why: 'format' };
  const isEuropean = /^\D*\d{1,3}(?:(?:\.\d{3})+,\d{1,2}|(?:\.\d{3}){2,})\D*$/.test(text);
  return parseMoney(isEuropean ? text.replaceAll('.', '').replace(',', '.') : text, currency);
}

/** Spreadsheets show an absent number as a dash. */
export const optional = (text = ''): string => (/^\p{Sc}?\s*[-–—]\s*\p{Sc}?$/u.test(text.trim()) ? '' : text.trim());

function readAmounts(cells: Cells, form: Form, errors: CellErrors): void {
  for (const column of AMOUNT_COLUMNS) {
    const text = optional(cells[column]);
    if (text === '') continue;
    const parsed = parseAmount(text, form.currency);
    // A reserve or buy-now price of 0 means that there is none.
    const keepsZero = column === 'start' || column === 'step';
    if (!parsed.ok) errors[column] = parsed.why === 'precision' ? 'precision' : 'amount';
    else if (parsed.minor > 0 || keepsZero) form[column] = plainMoney(parsed.minor, form.currency);
  }
  if (cells.start !== undefined && optional(cells.start) === '') errors.start = 'missing';
}

const COLUMNS_BY_FIELD = new Map<string, Column>([
  ['start_price', 'start'],
  ['increments', 'step'],
  ['reserve', 'reserve'],
  ['buy_now', 'buyNow'],
  ['duration_ms', 'duration'],
  ['currency', 'currency'],
  ['description', 'description'],
]);

/** Marks the cell that a refusal names, or else the title. */
export function refusedRow({ currency }: Body, { field, minimum, limit }: FieldRefusal): CheckedRow {
  const column = COLUMNS_BY_FIELD.get(field ?? '') ?? 'title';
  const amount = minimum ?? limit;
  if (amount == null || !['start', 'reserve', 'buyNow'].includes(column))
    return { ok: false, errors: { [column]: 'refused' } };
  return { ok: false, errors: { [column]: minimum == null ? 'tooHigh' : 'tooLow' }, limit: { amount, currency } };
}

/** A reserve below the start price has no effect, so only the start price has a minimum. */
function priceRefusal(body: Body, limits: ImportRules['priceLimits']): FieldRefusal | undefined {
  const { minimum = 0, maximum = Infinity } = limits?.[body.currency] ?? {};
  if (body.start_price < minimum) return { field: 'start_price', minimum };
  const field = (['start_price', 'reserve', 'buy_now'] as const).find((price) => (body[price] ?? 0) > maximum);
  return field && { field, limit: maximum };
}

export function checkRow(cells: Cells, { defaults, currencies, priceLimits }: ImportRules): CheckedRow {
  const errors: CellErrors = {};
  const currency =
    optional(cells.currency) === ''
      ? defaults.currency
      : currencies.find((code) => code === optional(cells.currency).toUpperCase());
  if (currency === undefined) return { ok: false, errors: { currency: 'currency' } };
  const form: Form = {
    ...defaults,
    ...(currency !== defaults.currency && defaultAmounts(currency)),
    title: (cells.title ?? '').replace(/[\s\p{Cc}]+/gu, ' ').trim(),
    description: (cells.description ?? '').replace(/\r\n?/g, '\n').replace(/[^\P{Cc}\n\t]/gu, ' '),
  };
  readAmounts(cells, form, errors);
  if (optional(cells.duration) !== '') form.durationMs = parseDuration(cells.duration ?? '') ?? 0;
  if (form.durationMs < LOT_DURATION_MIN_MS || form.durationMs > DURATION_MAX_MS) errors.duration = 'duration';
  if (Array.from(form.description).length > DESCRIPTION_MAX) errors.description = 'description';
  const quantity = parseQuantity(optional(cells.quantity));
  if (quantity === undefined) errors.quantity = 'quantity';
  if (!fitsNumber(form.title, quantity ?? 1)) errors.title = 'title';
  if (/^(?:|#(?:REF!|N\/A|VALUE!|NAME\?))$/.test(form.title)) errors.title = 'missing';
  const checked = checkForm(form);
  if (!checked.ok && checked.wrong.start) errors.start ??= 'amount';
  if (!checked.ok && checked.wrong.step) errors.step ??= 'step';
  if (!checked.ok && checked.wrong.buyNow && !errors.start) errors.buyNow ??= 'buyNow';
  if (!checked.ok || quantity === undefined || Object.keys(errors).length > 0) return { ok: false, errors };
  const refusal = priceRefusal(checked.body, priceLimits);
  return refusal ? refusedRow(checked.body, refusal) : { ok: true, body: checked.body, quantity };
}
