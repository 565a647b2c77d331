/** Shows a workbook's numbers in their number formats (ECMA-376, 18.8.30 and 18.8.31). */
import { format, getFormatInfo, isValidFormat } from 'numfmt';

/** Excel keeps this many significant digits. */
const DIGITS = 15;
/** Rounding by less than this share, or than half a cent, only tidies the result of a formula. */
const ROUNDING_MAX = 0.01;
const HALF_CENT = 0.0051;
const NUMBER = /\d(?:[\d.,\s]*\d)?/;

/** The currency and the date order of a built-in format depend on the reader's locale, so these have neither. */
const BUILT_IN: [string, number[]][] = [
  ['0', [1]],
  ['0.00', [2]],
  ['#,##0', [3, 5, 6, 37, 38, 41, 42]],
  ['#,##0.00', [4, 7, 8, 39, 40, 43, 44]],
  ['0%', [9]],
  ['0.00%', [10]],
  ['# ??/??', [12, 13]],
  ['yyyy-mm-dd', [14, 15, 16, 17, 22, 27, 28, 29, 30, 31, 34, 35, 36, 50, 51, 52, 53, 54, 55, 56, 57, 58]],
  ['h:mm', [18, 20, 32]],
  ['[h]:mm:ss', [19, 21, 33, 46]],
  ['mm:ss', [45, 47]],
];

export const builtInFormat = (id: number): string => BUILT_IN.find(([, ids]) => ids.includes(id))?.[0] ?? 'General';

/** A number that has lost digits stays in exponential notation, so that it cannot pass for an identifier. */
export function plainNumber(value: number): string {
  const rounded = Number(value.toPrecision(DIGITS));
  return Math.abs(rounded) < 10 ** DIGITS ? String(rounded) : rounded.toExponential().toUpperCase();
}

/** `unrounded` is the cell's other reading, if the format hides a significant part of its value. */
export function displayNumber(value: number, code: string): { text: string; unrounded?: string } {
  // A locale would change the separators, and some programs name colors in their own language.
  const pattern = code.replace(/\[\$([^\]-]*)-[^\]]*\]/g, '"$1"').replace(/\[[가-힣]+\d*\]/g, '');
  const plain = plainNumber(value);
  if (/^(?:general|@|)$/i.test(pattern)) return { text: plain };
  // The format may hold a unit, so the number alone must not pass for an amount.
  if (!isValidFormat(pattern)) return { text: `${plain} (${code})` };
  const text = format(pattern, value).trim();
  const { isDate, scale, maxDecimals, type } = getFormatInfo(pattern);
  if (isDate || type === 'general' || scale > 1) return { text };
  const error = Math.abs(Number((value * scale).toFixed(maxDecimals)) / scale - value);
  const isRounded = error > Math.max(HALF_CENT, Math.abs(value) * ROUNDING_MAX);
  if (scale < 1) return isRounded || !/[천만억]/.test(text) ? { text, unrounded: plain } : { text };
  return isRounded ? { text, unrounded: text.replace(NUMBER, String(Number(value.toFixed(2)))) } : { text };
}
