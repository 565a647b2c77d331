/**
 * Money: whole minor units in, words for people out.
 *
 * Amounts never meet a float: what is typed is read digit by digit, and what is shown is cut from the integer's digits
 * and only dressed by `Intl` (symbol, grouping).
 */

/** The most the service handles (docs/api/http.md): 10¹⁵ minor units, well inside what a JS number holds exactly. */
export const MAX_MINOR = 1_000_000_000_000_000;

/**
 * The currencies whose ISO 4217 minor unit is not 2. `Intl` reports the digits in everyday use instead, such as 0 for IDR, and
 * browsers disagree on them. public/push.js has a copy.
 */
const MINOR_DIGITS = {
  0: 'BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF',
  3: 'BHD IQD JOD KWD LYD OMR TND',
  4: 'CLF UYW',
};

/** Digits after the point, as ISO 4217 has them: 0 for KRW, 2 for USD. */
export function minorDigits(currency: string): number {
  return Number(Object.entries(MINOR_DIGITS).find(([, codes]) => codes.split(' ').includes(currency))?.[0] ?? 2);
}

function decimal(minor: number, digits: number): string {
  const text = String(Math.trunc(minor)).padStart(digits + 1, '0');
  return digits === 0 ? text : `${text.slice(0, -digits)}.${text.slice(-digits)}`;
}

const formats = new Map<string, Intl.NumberFormat>();

/** `₩12,000`, `$12.50`, and `12,000원` in Korean. */
export function formatMoney(minor: number, currency: string, locale: string): string {
  if (currency === 'KRW' && locale.startsWith('ko')) return `${Math.trunc(minor).toLocaleString(locale)}원`;
  const key = `${locale} ${currency}`;
  let format = formats.get(key);
  if (!format) {
    const digits = { minimumFractionDigits: minorDigits(currency), maximumFractionDigits: minorDigits(currency) };
    try {
      format = new Intl.NumberFormat(locale, { style: 'currency', currency, currencyDisplay: 'narrowSymbol', ...digits });
    } catch {
      format = new Intl.NumberFormat(locale, digits);
    }
    formats.set(key, format);
  }
  // A decimal string keeps every digit; engines since 2023 take it as it is.
  return format.format(decimal(minor, minorDigits(currency)) as unknown as number);
}

/** The plain digits for an input field: `12000`, `12.50`. */
export function plainMoney(minor: number, currency: string): string {
  return decimal(minor, minorDigits(currency));
}

export type ParsedMoney = { ok: true; minor: number } | { ok: false; why: 'empty' | 'format' | 'precision' | 'too_big' };

/** How people write a currency beside its amount, besides its code; on Korean keyboards `\\` is where ₩ was. */
const SIGNS: Record<string, string> = { KRW: '₩\\원', USD: '$', CAD: '$', AUD: '$', NZD: '$', HKD: '$', SGD: '$', EUR: '€', GBP: '£', JPY: '¥円' };

/** Korean number words and their powers of ten, the largest first. */
const KOREAN_UNITS = [['조', 12n], ['억', 8n], ['만', 4n], ['천', 3n], ['백', 2n], ['십', 1n]] as const;

/** Reads a whole number such as `3만5천`. Undefined if it is malformed or ambiguous. */
function koreanInteger(text: string): bigint | undefined {
  const found = KOREAN_UNITS.find(([word]) => text.includes(word));
  if (!found) return /^\d+$/.test(text) ? BigInt(text) : undefined;
  const [word, power] = found;
  const [head, tail] = [text.slice(0, text.indexOf(word)), text.slice(text.indexOf(word) + 1)];
  // In speech `1만5` is 15,000 and `1억5천` is 150,000,000, which is not what they spell.
  const isShorthand = power > 4n ? /^[^억만]+$/.test(tail) : power > 1n && /^\d$/.test(tail);
  if (isShorthand || (power < 4n && !/^\d*$/.test(head))) return undefined;
  const [count, rest] = [koreanInteger(head || '1'), koreanInteger(tail || '0')];
  return count === undefined || rest === undefined || rest >= 10n ** power ? undefined : count * 10n ** power + rest;
}

/** Rewrites `1.2만` or `1,200만` in plain digits. Returns any other text unchanged. */
function expandKoreanUnits(text: string): string {
  if (!KOREAN_UNITS.some(([word]) => text.includes(word))) return text;
  const ungrouped = text.replace(/[\d,]+/g, (number) => (/^\d{1,3}(,\d{3})+$/.test(number) ? number.replaceAll(',', '') : number));
  const [, whole = ungrouped, fraction = '', units = ''] = /^(\d+)\.(\d{1,2})(\D+)$/.exec(ungrouped) ?? [];
  const scaled = koreanInteger(whole + fraction + units);
  if (scaled === undefined || (units !== '' && !/^[천백십]?[조억만]?$/.test(units))) return text;
  const scale = 10n ** BigInt(fraction.length);
  return `${scaled / scale}.${String(scaled % scale).padStart(fraction.length, '0')}`;
}

/** Rewrites `1,250.50`, `1.250,50` and `1250,50` as `1250.50`. A comma that has two readings or none stays. */
function withDecimalPoint(text: string, digits: number): string {
  const isGrouped = /^[1-9]\d{0,2}(,\d{3})+(\.\d*)?$/.test(text);
  const [, whole, fraction = ''] = /^(\d+|[1-9]\d{0,2}(?:\.\d{3})+),(\d+)$/.exec(text) ?? [];
  if (whole === undefined || fraction.length > digits) return isGrouped ? text.replaceAll(',', '') : text;
  return isGrouped ? text : `${whole.replaceAll('.', '')}.${fraction}`;
}

/**
 * Reads what a person typed: `12,000`, `₩12,000`, `12000원`, `1.2만`, `$12.50`, `12.5`, and `12,50` or `1.250,50` with a decimal comma. What could
 * be read in two ways, one a hundred times the other, is refused, and so is another currency's sign.
 */
export function parseMoney(text: string, currency: string): ParsedMoney {
  const digits = minorDigits(currency);
  const signs = SIGNS[currency] ?? '';
  let bare = text.normalize('NFKC').replace(/\p{Default_Ignorable_Code_Point}/gu, '').toUpperCase().replace(currency, '');
  // A dollar sign may carry its country, as in US$17.
  if (signs.includes('$')) bare = bare.replace(`${currency.slice(0, 2)}$`, '');
  bare = [...bare].filter((one) => !/[\s_']/u.test(one) && !signs.includes(one)).join('');
  if (bare === '') return { ok: false, why: 'empty' };
  bare = expandKoreanUnits(bare);
  const match = /^(\d+)(?:\.(\d*))?$/.exec(withDecimalPoint(bare, digits));
  if (!match) return { ok: false, why: 'format' };
  if ((match[2] ?? '').length > Math.max(2, digits)) return { ok: false, why: 'precision' };
  const fraction = (match[2] ?? '').replace(/0+$/, '');
  if (fraction.length > digits) return { ok: false, why: 'precision' };
  const whole = (match[1] ?? '').replace(/^0+(?=\d)/, '');
  const minor = Number(whole + fraction.padEnd(digits, '0'));
  if (whole.length > 16 || minor > MAX_MINOR) return { ok: false, why: 'too_big' };
  return { ok: true, minor };
}

/** A currency with decimals is grouped by no-break spaces, because the user may type a comma as the decimal mark. */
const groupSeparator = (currency?: string): string => (currency && minorDigits(currency) > 0 ? '\u00a0' : ',');

/** Inserts thousands separators into a plain number, by default commas. Returns any other text unchanged. */
export function groupDigits(text: string, currency?: string): string {
  const separator = groupSeparator(currency);
  const [, whole, fraction = ''] = /^(\d*)([.,]\d*)?$/.exec(text.replaceAll(separator, '')) ?? [];
  return whole === undefined ? text : whole.replace(/\B(?=(\d{3})+$)/g, separator) + fraction;
}

export interface AmountEdit {
  before: string;
  text: string;
  caret: number;
  /** Whether the edit typed one digit or point, or deleted. */
  isKeystroke: boolean;
}

/**
 * Groups an amount after an edit, and keeps the caret after the same digit. Only our own separators move: a comma that the
 * user entered may be a decimal comma, and dropping it would multiply the amount by 100.
 */
export function regroup({ before, text, caret, isKeystroke }: AmountEdit, currency: string): { text: string; caret: number } {
  const [grouped, separator] = [groupDigits(text, currency), groupSeparator(currency)];
  const hasForeignComma = separator === ',' && text.includes(',') && !(isKeystroke && before === groupDigits(before));
  if (hasForeignComma || grouped === text) return { text, caret };
  const kept = text.slice(0, caret).replaceAll(separator, '').length;
  return { text: grouped, caret: new RegExp(`^(${separator}?[^${separator}]){${kept}}`).exec(grouped)?.[0].length ?? grouped.length };
}

/** An amount as a field shows it: `12,000`, `1 250.50`. */
export const fieldMoney = (minor: number, currency: string): string => groupDigits(plainMoney(minor, currency), currency);
