/** Suggests which column of a table holds each field, from its name and its content. */
import { type Decide, examplesOf, type Option } from './decisions';
import { type Column, COLUMNS, type Fit, fitOf } from './names';
import { letters } from './plan';
import type { Table } from './tables';
import { templateFields } from './template';
import { isNumeric } from './units';

/** Indexes of the table's columns. */
export type ColumnMap = Partial<Record<Column, number>>;

interface Candidate extends Option {
  index?: number;
  heading: readonly string[];
  /** Without blanks. */
  values: readonly string[];
  isHidden?: boolean;
}

const NONE: Candidate = { key: 'none', heading: [], values: [] };

const mostly = ({ values }: Candidate, test: (cell: string) => boolean): boolean =>
  values.filter(test).length * 2 > values.length;
const isCode = (cell: string): boolean => isNumeric(cell) || /^[A-Z#]{0,5}[-_]?\d[\dA-Z_-]*$/.test(cell);
/** A shop's product id is too long to call out. */
const isLotNumber = (cell: string): boolean => cell.length <= 8 && /\d/.test(cell);

export function sourceColumns({ sheet, headings, rows }: Table): Required<Candidate>[] {
  const all = headings.map((heading, index) => {
    const values = rows.flatMap(({ cells }) => cells[index] || []);
    const examples = examplesOf(values);
    const key = letters(index);
    const isHidden = sheet.hiddenColumns.has(index);
    return { key, label: [key, ...heading].join(' · '), examples, index, heading, values, isHidden };
  });
  // The second half of a merged column is no alternative to the first.
  const contents = all.map(({ heading, values }) => JSON.stringify([heading, values]));
  return all.filter(
    ({ heading, values }, at) => heading.length + values.length > 0 && contents[at] !== contents[at - 1],
  );
}

const isFilled = ({ values }: Candidate): boolean => values.length > 0;
const areVisible = (candidates: readonly Candidate[]): boolean =>
  candidates.length > 0 && candidates.every(({ isHidden }) => !isHidden);

/** The filled columns whose heading is the field's exact name, or else one of its usual names. */
function matchHeadings(column: Column, free: readonly Candidate[]): { likely: Candidate[]; isExact: boolean } {
  const named = (fit: Fit): Candidate[] => free.filter((one) => isFilled(one) && fitOf(one.heading, column) === fit);
  const isExact = named('exact').length > 0;
  return { likely: named(isExact ? 'exact' : 'usual'), isExact };
}

/** A column of codes is suggested as the title only under the exact name. */
function titleColumns(free: readonly Candidate[]): Candidate[] {
  const { likely, isExact } = matchHeadings('title', free);
  const texts = free.filter((one) => isFilled(one) && !mostly(one, isCode));
  const titles = likely.filter((one) => !one.isHidden && (isExact || texts.includes(one)));
  if (titles.length > 0) return titles;
  return texts.length > 1 ? texts : [...free];
}

/** Without the exact name, other amounts that could be the start price are offered too. */
function startPriceColumns(free: readonly Candidate[]): Candidate[] {
  const { likely, isExact } = matchHeadings('start', free);
  const amounts = free.filter(({ values }) => values.some(isNumeric));
  if (areVisible(likely)) {
    return isExact ? likely : [...likely, ...amounts.filter(({ heading }) => fitOf(heading, 'start') === 'possible')];
  }
  const offered = amounts.filter(({ heading }) => fitOf(heading, 'quantity') !== 'exact');
  return offered.length > 0 ? [...offered, NONE] : [];
}

function optionalColumns(column: Column, free: readonly Candidate[]): Candidate[] {
  const { likely } = matchHeadings(column, free);
  const fitting = likely.filter((one) => column !== 'label' || mostly(one, isLotNumber));
  return areVisible(likely) && fitting.length === 1 ? fitting : [...fitting, NONE];
}

/** A single result is the suggestion. With none or several, the seller is asked. */
function fittingColumns(column: Column, free: readonly Candidate[]): Candidate[] {
  if (column === 'title') return titleColumns(free);
  if (column === 'start') return startPriceColumns(free);
  return optionalColumns(column, free);
}

export function chooseColumns(table: Table, decide: Decide): ColumnMap {
  const all = sourceColumns(table);
  const template = templateFields(table);
  const columns: ColumnMap = {};
  for (const column of COLUMNS) {
    const free = all.filter(({ index }) => !Object.values(columns).some((used) => used === index));
    const others = column === 'title' ? all : [NONE, ...all];
    const own = free.find(
      ({ index, values, isHidden }) => template?.[index] === column && values.length > 0 && !isHidden,
    );
    const fitting = own ? [own] : fittingColumns(column, free);
    const { index } = decide<Candidate>({ topic: { kind: 'column', column }, fitting, others });
    if (index !== undefined) columns[column] = index;
  }
  return columns;
}
