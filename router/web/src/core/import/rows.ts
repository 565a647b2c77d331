/** Turns a table, or a selection of photos, into one row of text per lot. */
import { isBlank } from '../table/sheet';
import type { ColumnMap } from './columns';
import type { RowDoubt } from './decisions';
import { type Cells, COLUMNS } from './names';
import { withoutHtml } from './shops';
import type { Table } from './tables';

export interface LotRow {
  /** The row's number in the sheet, or the photo's in the selection. */
  line: number;
  cells: Cells;
  /** An unquoted separator, as in 12,000, has pushed cells into the wrong columns. */
  isShifted: boolean;
  doubt?: RowDoubt;
  isLeftOut?: boolean;
}

function isShifted(row: readonly string[], width: number, { start = NaN, description }: ColumnMap): boolean {
  const continuesNumber = (cell: string, index: number): boolean =>
    /^\d{2,3}(?:\.\d+)?\D?$/.test(cell) && /^\D?\d{1,3}$/.test(row[index - 1] ?? '');
  if (row.length > width) return !isBlank(row.slice(width)) || row.some(continuesNumber);
  // A row that omits its last cells has space for the extra one.
  const next = row[start + 1] ?? '';
  return continuesNumber(next, start + 1) && (description === start + 1 || next.startsWith('000'));
}

export function rowsOf({ rows, headings }: Table, columns: ColumnMap): LotRow[] {
  return rows.map(({ index, cells: row }) => {
    const cells: Cells = {};
    for (const column of COLUMNS) {
      const at = columns[column];
      if (at !== undefined) cells[column] = row[at] ?? '';
    }
    if (cells.description) cells.description = withoutHtml(cells.description);
    return { line: index + 1, cells, isShifted: isShifted(row, headings.length, columns) };
  });
}

const stem = (fileName: string): string => fileName.normalize('NFC').replace(/\.[a-z\d]{2,5}$/i, '');
const titleOf = (fileName: string): string => stem(fileName).replaceAll('_', ' ').trim();
const photoKey = (path: string): string => titleOf(path.trim().split(/[\\/]/).at(-1) ?? '').toLowerCase();

/** One lot per photo, titled after its file. */
export const rowsOfPhotos = (photos: readonly { name: string }[]): LotRow[] =>
  photos.map(({ name }, index) => ({ line: index + 1, cells: { title: titleOf(name) }, isShifted: false }));

const photoNames = (named: string): string[] => named.split(/[,;|\n]/);

/** The files that a row names, but that `match` does not find. */
export const missingPhotos = ({ photos = '' }: Cells, match: (cells: Cells) => unknown[]): string[] =>
  photoNames(photos)
    .map((name) => name.trim())
    .filter((name) => name !== '' && match({ photos: name }).length === 0);

/** A function that finds the photos that a row names or, if it names none, the one that is called like its title. */
export function photoMatcher<F extends { name: string }>(photos: readonly F[]): (cells: Cells) => F[] {
  const byKey = new Map(photos.map((photo) => [photoKey(photo.name), photo]));
  return ({ photos: named, title = '' }) => {
    const keys = named ? photoNames(named).map(photoKey) : [title.toLowerCase()];
    return [...new Set(keys)].flatMap((key) => byKey.get(key) ?? []);
  };
}
