/** Finds the tables of a file: each header, which may span several rows, with the rows and the notes around it. */
import { cellKey, isBlank, type Sheet } from '../table/sheet';
import { type Decide, examplesOf } from './decisions';
import { bareName, columnNamed, fitOf, OTHER_AMOUNT } from './names';
import { isNumeric } from './units';

export interface TableRow {
  /** In the sheet, from 0. */
  index: number;
  cells: readonly string[];
}

export interface Table {
  sheet: Sheet;
  /** For each column, its distinct cells in the header from top to bottom. */
  headings: string[][];
  rows: TableRow[];
  /** The text above the header and between the rows, which may name a unit or a currency. */
  notes: string[];
  /** The `cellKey` of each cell whose value spans several rows. */
  shared: ReadonlySet<string>;
}

type Row = readonly string[];

const SEARCHED_ROWS = 30;
const HEADER_ROWS_MAX = 3;

const valuesOf = (row: Row): string[] => [...new Set(row)].filter(Boolean);
const isLabels = (row: Row): boolean => !isBlank(row) && !row.some(isNumeric);
const isData = (row: Row): boolean => row.some(isNumeric) && valuesOf(row).length > 1;
const fieldCount = (row: Row): number => new Set(row.flatMap((cell) => columnNamed(cell) ?? [])).size;
const namesAmount = (cell: string): boolean => !!fitOf([cell], 'start') || OTHER_AMOUNT.test(bareName(cell));

/** A header near the top may have numbers, such as years or sizes, but then it must name the title and the price. */
function isHeader(row: Row, at = 0): boolean {
  if (at >= SEARCHED_ROWS && !isLabels(row)) return false;
  const fields = new Set(row.flatMap((cell) => (cell && columnNamed(cell)) || []));
  if (fields.has('title') && fields.has('start')) return true;
  return isLabels(row) && (fields.size >= 2 || (fields.has('title') && row.some(namesAmount)));
}

/** Repeats a merged cell's value in each of its cells. */
function fillMerges(sheet: Sheet): { rows: string[][]; shared: Set<string> } {
  const [rows, shared] = [sheet.rows.map((row) => [...row]), new Set<string>()];
  for (const { top, left, bottom, right } of sheet.merges) {
    const value = rows[top]?.[left];
    if (!value) continue;
    for (const [offset, row] of rows.slice(top, bottom + 1).entries()) {
      row.fill(value, left, right + 1);
      if (bottom > top) shared.add(cellKey(top + offset, left));
    }
  }
  return { rows, shared };
}

/** The rows of the header that includes row `at`. `end` is exclusive. */
function headerAround(rows: readonly Row[], at: number): { start: number; end: number } {
  const [above = [], own = []] = [rows[at - 1], rows[at]];
  const isBand =
    isLabels(above) && above.some((cell) => !/[\d:]/.test(cell) && (columnNamed(cell) || namesAmount(cell)));
  const title = Math.max(
    0,
    own.findIndex((cell) => columnNamed(cell) === 'title'),
  );
  const continues = (row: Row = []): boolean =>
    isLabels(row) && (!row[title] || !!columnNamed(row[title]) || isHeader(row));
  let end = at + 1;
  while (end < at + HEADER_ROWS_MAX && continues(rows[end])) end += 1;
  const isCaption = valuesOf(above).length === 1 && above[0] !== '' && !columnNamed(above[0] ?? '');
  return { start: isBand && !isCaption ? at - 1 : at, end };
}

/** A header with at most one known name: the row of labels above the first numbers, or else the row with that name. */
function unfamiliarHeader(rows: readonly Row[]): number {
  const top = rows.slice(0, SEARCHED_ROWS);
  const data = top.findIndex(isData);
  const before = data < 0 ? top : top.slice(0, data);
  const named = before.findLastIndex((row) => fieldCount(row) > 0);
  const labels = data < 0 ? -1 : before.findIndex((row) => valuesOf(row).length >= valuesOf(top[data] ?? []).length);
  return named >= 0 ? named : labels;
}

function tablesOfSheet(sheet: Sheet): Table[] {
  const { rows, shared } = fillMerges(sheet);
  const headers: { start: number; end: number }[] = [];
  for (const [at, row] of rows.entries()) {
    if (at >= (headers.at(-1)?.end ?? 0) && isHeader(row, at)) headers.push(headerAround(rows, at));
  }
  const firstKnown = headers[0]?.start;
  const above = rows.slice(0, firstKnown);
  if (headers.length === 0 || above.filter(isData).length > 1) {
    const at = unfamiliarHeader(above);
    headers.unshift(at < 0 ? { start: 0, end: 0 } : headerAround(above, at));
  }
  const isNote = (row: Row, at: number): boolean =>
    at < (firstKnown ?? headers[0]?.end ?? 0) || valuesOf(row).length === 1;
  const isInHeader = (at: number): boolean => headers.some(({ start, end }) => at >= start && at < end);
  const notes = rows.filter((row, at) => isNote(row, at) && !isInHeader(at)).map((row) => valuesOf(row).join(' '));
  // A header that is repeated on each page continues its table.
  const tables = new Map<string, Table>();
  for (const [position, { start, end }] of headers.entries()) {
    const band = rows.slice(start, end);
    const width = Math.max(...(band.length > 0 ? band : rows).map((row) => row.length));
    const headings = Array.from({ length: width }, (_, column) => valuesOf(band.map((row) => row[column] ?? '')));
    const table = tables.get(JSON.stringify(headings)) ?? { sheet, headings, rows: [], notes, shared };
    const body = rows.slice(end, headers[position + 1]?.start).map((cells, at) => ({ index: end + at, cells }));
    table.rows.push(...body.filter(({ index }) => !isBlank(sheet.rows[index] ?? [])));
    tables.set(JSON.stringify(headings), table);
  }
  const filled = [...tables.values()].filter((table) => table.rows.length > 0);
  return filled.length > 0 ? filled : [...tables.values()].slice(0, 1);
}

export const tablesOf = (sheets: readonly Sheet[]): Table[] => sheets.flatMap(tablesOfSheet);

/** Only the right encoding turns a header that is not ASCII into names that we know. */
function chooseEncoding(tables: readonly Table[], decide: Decide): readonly Table[] {
  const sheets = [...new Set(tables.map(({ sheet }) => sheet))];
  if (sheets.every(({ encoding }) => !encoding)) return tables;
  const options = sheets.map((sheet) => {
    const own = tables.filter((table) => table.sheet === sheet);
    const examples = examplesOf(sheet.rows.flat().filter((cell) => /\P{ASCII}/u.test(cell)));
    const fields = fieldCount(own.flatMap(({ headings }) => headings.flat()));
    return { key: sheet.encoding ?? '', label: sheet.name, examples, own, fields };
  });
  const most = Math.max(...options.map(({ fields }) => fields));
  return decide({
    topic: { kind: 'encoding' },
    fitting: options.filter(({ fields }) => fields === most),
    others: options,
  }).own;
}

/** Any visible table with known names or with numbers may hold the lots. A page of instructions has neither. */
export function chooseTable(all: readonly Table[], decide: Decide): Table {
  const options = chooseEncoding(all, decide).map((table, at) => {
    const { sheet, rows } = table;
    const lines = [rows[0], rows.at(-1)].map((row) => (row?.index ?? 0) + 1).join('–');
    const examples = examplesOf(rows.map(({ cells }) => cells.find((cell) => cell && !isNumeric(cell)) ?? ''));
    return {
      key: String(at),
      label: sheet.name && !sheet.encoding ? `${sheet.name} (${lines})` : lines,
      examples,
      table,
    };
  });
  const mayHoldLots = ({ sheet, headings, rows }: Table): boolean =>
    !sheet.isHidden &&
    rows.length > 0 &&
    (fieldCount(headings.flat()) > 0 || rows.some(({ cells }) => cells.some(isNumeric)));
  const fitting = options.filter(({ table }) => mayHoldLots(table));
  return decide({ topic: { kind: 'table' }, fitting: fitting.length > 0 ? fitting : options, others: options }).table;
}
