/** Decides which column of a table holds each field, from its name and its content. */
import { type Decide, examplesOf, type Option } from './decisions';
import { type Column, COLUMNS, type Fit, fitOf, isUnexplained } from './names';
import type { Table } from './tables';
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

const letters = (index: number): string =>
  (index < 26 ? '' : letters(Math.floor(index / 26) - 1)) + String.fromCharCode(65 + (index % 26));
const mostly = ({ values }: Candidate, test: (cell: string) => boolean): boolean =>
  values.filter(test).length * 2 > values.length;
const isCode = (cell: string): boolean => isNumeric(cell) || /^[A-Z#]{0,5}[-_]?\d[\dA-Z_-]*$/.test(cell);

function candidatesOf({ sheet, headings, rows }: Table): Candidate[] {
  const all = headings.map((heading, index) => {
    const values = rows.flatMap(({ cells }) => cells[index] || []);
    const examples = examplesOf(values);
    const [key, isHidden] = [letters(index), sheet.hiddenColumns.has(index)];
    return { key, label: [key, ...heading].join(' · '), examples, index, heading, values, isHidden };
  });
  // The second half of a merged column is no alternative to the first.
  const contents = all.map(({ heading, values }) => JSON.stringify([heading, values]));
  return all.filter(
    ({ heading, values }, at) => heading.length + values.length > 0 && contents[at] !== contents[at - 1],
  );
}

/** A single result must be certain, so a doubtful column comes with an alternative. */
function fittingColumns(column: Column, free: readonly Candidate[]): Candidate[] {
  const filled = free.filter(({ values }) => values.length > 0);
  const named = (...fits: Fit[]): Candidate[] =>
    filled.filter(({ heading }) => fits.some((fit) => fit === fitOf(heading, column)));
  const exact = named('exact');
  const certain = exact.length > 0 ? exact : named('usual');
  const rivals = exact.length > 0 ? [] : named('possible');
  if (column === 'title') {
    const texts = filled.filter((one) => !mostly(one, isCode));
    const titles = certain.filter((one) => !one.isHidden && (exact.length > 0 || texts.includes(one)));
    if (titles.length > 0) return titles;
    return texts.length > 1 ? texts : [...free];
  }
  if (column !== 'start') {
    const isDoubtful = certain.length !== 1 || rivals.length > 0 || certain.some(({ isHidden }) => isHidden);
    return [...certain, ...rivals, ...(isDoubtful ? [NONE] : [])];
  }
  const amounts = filled.filter(({ values }) => values.some(isNumeric));
  const mayBePrice = (one: Candidate): boolean =>
    rivals.includes(one) || (isUnexplained(one.heading) && mostly(one, isNumeric));
  const prices = [...certain, ...(exact.length > 0 ? [] : amounts.filter(mayBePrice))];
  const hasBlankExact = exact.length === 0 && free.some(({ heading }) => fitOf(heading, column) === 'exact');
  const isCertain = certain.length > 0 && !hasBlankExact && certain.every(({ isHidden }) => !isHidden);
  if (isCertain) return prices;
  const offered = amounts.filter(({ heading }) => fitOf(heading, 'quantity') !== 'exact');
  return offered.length > 0 ? [...offered, NONE] : [];
}

export function chooseColumns(table: Table, decide: Decide): ColumnMap {
  const [all, columns]: [Candidate[], ColumnMap] = [candidatesOf(table), {}];
  for (const column of COLUMNS) {
    const free = all.filter(({ index }) => !Object.values(columns).some((used) => used === index));
    const others = column === 'title' ? all : [NONE, ...all];
    const { index } = decide({ topic: { kind: 'column', column }, fitting: fittingColumns(column, free), others });
    if (index !== undefined) columns[column] = index;
  }
  return columns;
}
