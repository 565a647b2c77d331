/** Checks an imported row by the rules of the listing form, and says what is wrong with each cell. */
import { type Body, checkForm, defaultAmounts, DESCRIPTION_MAX, DURATION_MAX_MS, type Form } from '../draft';
import { parseMoney, plainMoney } from '../money';
import { fitsNumber, parseQuantity } from './plan';
import type { Cells, Column } from './rows';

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
  | 'currency';
export type CellErrors = Partial<Record<Column, CellError>>;
export type CheckedRow = { ok: true; body: Body; quantity: number } | { ok: false; errors: CellErrors };

export interface ImportRules {
  /** The values of absent columns and of blank optional cells. */
  defaults: Form;
  /** See `remarksOf`. */
  remarks: Cells;
  currencies: readonly string[];
}

const AMOUNT_COLUMNS = ['start', 'step', 'reserve', 'buyNow'] as const;
const LOT_DURATION_MIN_MS = 10_000;
const CURRENCY_SIGNS = [
  ['KRW', /[₩원]/],
  ['EUR', /€/],
  ['GBP', /£/],
  ['JPY', /[¥円]/],
  ['USD', /\$/],
] as const;
const TIME_UNITS = [
  [/^(?:h|hrs?|hours?|시간)$/, 3_600_000],
  [/^(?:m|mins?|minutes?|분)$/, 60_000],
  [/^(?:s|secs?|seconds?|초)$/, 1_000],
] as const;

/** The currency that a text names by its code or its sign. */
function currencyIn(text: string, currencies: readonly string[]): string | undefined {
  const upper = text.normalize('NFKC').toUpperCase();
  const bySign = CURRENCY_SIGNS.find(([, sign]) => sign.test(upper))?.[0];
  return currencies.find((code) => upper.includes(code)) ?? currencies.find((code) => code === bySign);
}

/** The currency that a sheet's prices are written in, if they say so. */
export function detectCurrency(
  remarks: Cells,
  rows: readonly Cells[],
  currencies: readonly string[],
): string | undefined {
  const named = [remarks, ...rows].map(({ start = '' }) => currencyIn(start.replace(/[만천]/, '원'), currencies));
  return named.find((code) => code !== undefined);
}

const unitMs = (unit: string): number | undefined => TIME_UNITS.find(([name]) => name.test(unit))?.[1];

/** Reads `30`, `45s`, `1분 30초` or `1:30`. A bare number is in the unit that `remark` names, or in seconds. */
export function parseDuration(text: string, remark = ''): number | undefined {
  const bare = text.normalize('NFKC').toLowerCase().replace(/\s/g, '');
  if (/^\d+(?:\.\d+)?$/.test(bare)) return Math.round(Number(bare) * (unitMs(remark.toLowerCase()) ?? 1_000));
  if (/^\d+(?::[0-5]\d){1,2}$/.test(bare)) {
    return bare.split(':').reduce((sum, part) => sum * 60 + Number(part), 0) * 1_000;
  }
  const parts = [...bare.matchAll(/(\d+(?:\.\d+)?)(\p{L}+)/gu)];
  const total = parts.reduce((sum, [, count, unit = '']) => sum + Number(count) * (unitMs(unit) ?? NaN), 0);
  return parts.map(([part]) => part).join('') === bare && total > 0 ? Math.round(total) : undefined;
}

/** Applies a column's unit, as in "시작가(만원)", and rewrites the unambiguous European forms 1.234,56 and 1.234.567. */
function spelledAmount(text: string, remark = ''): string {
  const unit = /(천만|백만|만|천)\s*원?$/.exec(remark)?.[1];
  if (unit && /^[\d,.]+$/.test(text)) return text + unit;
  const isEuropean = /^\D*\d{1,3}(?:(?:\.\d{3})+,\d{1,2}|(?:\.\d{3}){2,})\D*$/.test(text);
  return isEuropean ? text.replaceAll('.', '').replace(',', '.') : text;
}

/** Spreadsheets show an absent number as a dash. */
const optional = (text = ''): string => (/^[-–—]$/.test(text.trim()) ? '' : text.trim());

function readAmounts(cells: Cells, form: Form, remarks: Cells, errors: CellErrors): void {
  for (const column of AMOUNT_COLUMNS) {
    const text = optional(cells[column]);
    if (text === '') continue;
    const parsed = parseMoney(spelledAmount(text, remarks[column]), form.currency);
    // A reserve or buy-now price of 0 means that there is none.
    const keepsZero = column === 'start' || column === 'step';
    if (!parsed.ok) errors[column] = parsed.why === 'precision' ? 'precision' : 'amount';
    else if (parsed.minor > 0 || keepsZero) form[column] = plainMoney(parsed.minor, form.currency);
  }
  if (cells.start !== undefined && optional(cells.start) === '') errors.start = 'missing';
}

export function checkRow(cells: Cells, { defaults, remarks, currencies }: ImportRules): CheckedRow {
  const errors: CellErrors = {};
  const currency = optional(cells.currency) === '' ? defaults.currency : currencyIn(cells.currency ?? '', currencies);
  if (currency === undefined) return { ok: false, errors: { currency: 'currency' } };
  const form: Form = {
    ...defaults,
    ...(currency !== defaults.currency && defaultAmounts(currency)),
    title: (cells.title ?? '').replace(/[\s\p{Cc}]+/gu, ' ').trim(),
    description: (cells.description ?? '').replace(/\r\n?/g, '\n').replace(/[^\P{Cc}\n\t]/gu, ' '),
  };
  readAmounts(cells, form, remarks, errors);
  if (optional(cells.duration) !== '') form.durationMs = parseDuration(cells.duration ?? '', remarks.duration) ?? 0;
  if (form.durationMs < LOT_DURATION_MIN_MS || form.durationMs > DURATION_MAX_MS) errors.duration = 'duration';
  if (Array.from(form.description).length > DESCRIPTION_MAX) errors.description = 'description';
  const quantity = parseQuantity(optional(cells.quantity));
  if (quantity === undefined) errors.quantity = 'quantity';
  if (!fitsNumber(form.title, quantity ?? 1)) errors.title = 'title';
  if (form.title === '') errors.title = 'missing';
  const checked = checkForm(form);
  if (!checked.ok && checked.wrong.start) errors.start ??= 'amount';
  if (!checked.ok && checked.wrong.step) errors.step ??= 'step';
  if (!checked.ok && checked.wrong.buyNow && !errors.start) errors.buyNow ??= 'buyNow';
  if (!checked.ok || quantity === undefined || Object.keys(errors).length > 0) return { ok: false, errors };
  return { ok: true, body: checked.body, quantity };
}
