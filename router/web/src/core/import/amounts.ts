/** Decides the currency and the units of a table's numbers, and rewrites its cells so that each can be read alone. */
import { groupDigits } from '../money';
import { cellKey } from '../table/sheet';
import type { ColumnMap } from './columns';
import { type Decide, examplesOf } from './decisions';
import { AMOUNT_COLUMNS, type Column } from './names';
import type { LotRow } from './rows';
import type { Table } from './tables';
import { currenciesIn, isNumeric, powerIn } from './units';

/** A table whose columns are decided. The steps that take it change its rows in place. */
export interface MappedTable {
  table: Table;
  columns: ColumnMap;
  rows: LotRow[];
  decide: Decide;
}

/** A number without a unit of its own, after an optional currency sign. */
const UNSCALED = /^(\p{Sc}?)\s*(\d{1,3}(?:[, ]\d{3})+|\d+)(?:[.,](\d+))?$/u;
const ONE_DOT = /^\D*[1-9]\d{0,2}\.\d{3}\D*$/;
/** A note that gives the table's unit. "입찰 단위: 천원" gives the increment instead. */
const UNIT_NOTE = /(?:^|[([*※]|금액|가격)\s*단위|\b(?:prices|amounts) (?:are )?in\b/i;
const USUAL_POWERS = [0, 3, 4];
/** Smaller amounts of won are more often written in thousands or ten thousands. */
const WON_MIN = { price: 1_000, step: 100 };

const headingOf = ({ table, columns }: MappedTable, column: Column): string =>
  table.headings[columns[column] ?? -1]?.join(' ') ?? '';
const textOf = ({ cells }: LotRow, column: Column): string => (cells[column] ?? '').normalize('NFKC');

export const median = (values: readonly number[]): number =>
  values.toSorted((one, other) => one - other)[Math.floor((values.length - 1) / 2)] ?? 0;

/** Returns the currency of the rows that name none. */
export function resolveCurrency(mapped: MappedTable, accepted: readonly string[]): string {
  const { table, rows, decide } = mapped;
  const named = (texts: string[]): string[] => [...new Set(texts.flatMap((text) => currenciesIn(text, accepted)))];
  const ofHeading = named([headingOf(mapped, 'start')]);
  const notes = table.notes.filter((note) => UNIT_NOTE.test(note) || /currency|통화/i.test(note));
  const stated = ofHeading.length > 0 ? ofHeading : named(notes);
  const open: LotRow[] = [];
  const seen = new Set(stated);
  for (const row of rows) {
    const own = /[^-\s]/.test(textOf(row, 'currency')) ? [textOf(row, 'currency')] : undefined;
    const amounts = AMOUNT_COLUMNS.map((column) => textOf(row, column)).filter(isNumeric);
    // A heading's "CAD" says which dollar a cell's "$" is.
    const isStated =
      !own &&
      stated.length > 0 &&
      amounts.every((text) => currenciesIn(text, stated).every((code) => stated.includes(code)));
    const codes = isStated ? stated : named(own ?? amounts);
    for (const code of codes) seen.add(code);
    if (!isStated && codes.length === 1) row.cells.currency = codes[0] ?? '';
    else if (!own || codes.length > 1) open.push(row);
  }
  if (open.length === 0) return accepted.find((code) => seen.has(code)) ?? accepted[0] ?? '';
  // A sign on a few prices marks them as exceptions, so it says nothing about the others.
  const bare = open.filter((row) => isNumeric(textOf(row, 'start')) && named([textOf(row, 'start')]).length === 0);
  if (seen.size === 0 || (stated.length === 0 && bare.length * 2 >= rows.length)) {
    const hinted = /[가-힣]/.test(headingOf(mapped, 'start')) ? ['KRW'] : [];
    const signs = table.rows.flatMap(({ cells }) => cells.filter((cell) => /^(?:\p{Sc}|[A-Z]{3})$/u.test(cell)));
    for (const code of [...hinted, ...named([...table.notes, ...table.headings.flat(), ...signs]), ...accepted])
      seen.add(code);
  }
  const [fitting = [], others = []] = [[...seen], accepted].map((codes) => codes.map((key) => ({ key, label: key })));
  const examples = examplesOf(open.map((row) => textOf(row, 'start')));
  const { key } = decide({ topic: { kind: 'currency' }, fitting, others, examples });
  for (const row of open) row.cells.currency = key;
  return key;
}

type Rewrites = Record<string, (text: string, row: LotRow) => string>;

/** Decides between ways to read the `rows` of a column, and applies the chosen one. */
function rewrite(
  { decide }: MappedTable,
  topic: { kind: 'unit' | 'dot' | 'rounding'; column: Column },
  rows: readonly LotRow[],
  ways: Rewrites,
  fitting = Object.keys(ways),
): string | undefined {
  if (rows.length === 0) return undefined;
  const { column } = topic;
  const others = Object.entries(ways).map(([key, way]) => {
    const texts = rows.map((row) => way(textOf(row, column), row));
    return { key, texts, examples: examplesOf(texts) };
  });
  const examples = examplesOf(rows.map((row) => textOf(row, column)));
  const chosen = decide({ topic, fitting: others.filter(({ key }) => fitting.includes(key)), others, examples });
  for (const [at, row] of rows.entries()) row.cells[column] = chosen.texts[at] ?? '';
  return chosen.key;
}

/** Shifts the decimal point in the text, which multiplying a float would not do exactly. */
function scaled(text: string, power: number): number {
  const [, , whole = '', fraction = '0'] = UNSCALED.exec(text) ?? [];
  return Number(`${whole.replace(/\D/g, '')}.${fraction}e${power}`);
}

function fittingPowers(mapped: MappedTable, column: Column, rows: readonly LotRow[], startPower: number): number[] {
  const { notes, headings, rows: source } = mapped.table;
  const texts = rows.map((row) => textOf(row, column));
  const typical = median(texts.map((text) => scaled(text, 0)));
  const own = powerIn(headingOf(mapped, column));
  const stated =
    own === undefined ? notes.flatMap((note) => (UNIT_NOTE.test(note) ? (powerIn(note) ?? 0) : [])) : [own];
  if (stated.some((power) => power !== 0)) {
    // Sellers also type whole amounts under such a heading.
    const looksWhole =
      stated.some((power) => power > 0 && typical >= WON_MIN.price) || texts.some((text) => /^\D/.test(text));
    return looksWhole ? [0, ...stated] : stated;
  }
  const unitCells = source.flatMap(({ cells }) => cells.filter((cell) => /^[십백천만]+원$/.test(cell)));
  const hints = [...notes.filter((note) => !/\d\s*[천만원]/.test(note)), ...headings.flat(), ...unitCells];
  const isWon = rows.some(({ cells }) => cells.currency === 'KRW');
  const isSmall = isWon && typical < (column === 'step' ? WON_MIN.step : WON_MIN.price);
  return [0, startPower, ...hints.flatMap((hint) => powerIn(hint) ?? []), ...(isSmall ? USUAL_POWERS : [])];
}

export function resolveAmounts(mapped: MappedTable): void {
  const { table, columns, rows } = mapped;
  let startPower = 0;
  for (const column of AMOUNT_COLUMNS) {
    const matching = (pattern: RegExp): LotRow[] => rows.filter((row) => pattern.test(textOf(row, column)));
    const unrounded = (row: LotRow): string | undefined =>
      table.sheet.unrounded.get(cellKey(row.line - 1, columns[column] ?? -1));
    rewrite(mapped, { kind: 'rounding', column }, rows.filter(unrounded), {
      displayed: (text) => text,
      stored: (text, row) => unrounded(row) ?? text,
    });
    rewrite(mapped, { kind: 'dot', column }, matching(ONE_DOT), {
      thousands: (text) => text.replace(/(\d)\./, '$1,'),
      decimals: (text) => text.replace(/(\.\d\d)0/, '$1'),
    });
    const unscaled = matching(UNSCALED).filter((row) => scaled(textOf(row, column), 0) > 0);
    const powers = fittingPowers(mapped, column, unscaled, startPower);
    const ways: Rewrites = {};
    for (const power of [...USUAL_POWERS, ...powers]) {
      ways[power] = (text) =>
        power === 0 ? text : text.replace(UNSCALED, '$1') + groupDigits(String(scaled(text, power)));
    }
    const chosen = rewrite(mapped, { kind: 'unit', column }, unscaled, ways, powers.map(String));
    if (column === 'start') startPower = Number(chosen ?? 0);
    markForeignColumn(mapped, column);
  }
}

/** Makes a reserve in euros an error in a lot in dollars. */
function markForeignColumn(mapped: MappedTable, column: Column): void {
  for (const { cells } of column === 'start' ? [] : mapped.rows) {
    const [code] = currenciesIn(headingOf(mapped, column), [cells.currency ?? '']);
    if (code && code !== cells.currency && /[1-9]/.test(cells[column] ?? '')) cells[column] += ` ${code}`;
  }
}

const TIME_UNITS = [
  { key: 's', name: /\b(?:s|secs?|seconds?)\b|초/i },
  { key: 'min', name: /\b(?:m|mins?|minutes?)\b|분/i },
  { key: 'h', name: /\b(?:h|hrs?|hours?)\b|\(시간\)/i },
];

export function resolveDurations(mapped: MappedTable): void {
  const bare = mapped.rows.filter((row) => /^\d+(?:\.\d+)?$/.test(textOf(row, 'duration')));
  if (bare.length === 0) return;
  const stated = TIME_UNITS.filter(({ name }) => name.test(headingOf(mapped, 'duration')));
  const examples = examplesOf(bare.map((row) => textOf(row, 'duration')));
  const fitting = stated.length > 0 ? stated : TIME_UNITS;
  const { key } = mapped.decide({ topic: { kind: 'timeUnit' }, fitting, others: TIME_UNITS, examples });
  for (const { cells } of bare) cells.duration += ` ${key}`;
}
