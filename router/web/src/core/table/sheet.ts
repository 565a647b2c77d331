/** What reading a spreadsheet file yields, and its limits. */

/** `rows[i]` is row `i + 1` as a spreadsheet shows it. Cells are trimmed text. */
export interface Sheet {
  name: string;
  rows: string[][];
  /** Set if the file's encoding is unknown. Such a file yields one sheet for each encoding that fits. */
  encoding?: string;
  isHidden: boolean;
  hiddenRows: Set<number>;
  hiddenColumns: Set<number>;
  /** The bounds are inclusive. Only the first cell has the value. */
  merges: { top: number; left: number; bottom: number; right: number }[];
  /** The `cellKey` of each cell that is struck through. */
  struck: Set<string>;
  /** By `cellKey`, the numbers whose format hides a significant part of their value. */
  unrounded: Map<string, string>;
}

/** Whether a workbook's numbers are read in their formats, which suits prices, or without, which suits identifiers. */
export type NumberStyle = 'displayed' | 'stored';

export const cellKey = (row: number, column: number): string => `${row},${column}`;

export const plainSheet = (rows: string[][]): Sheet => ({
  name: '',
  rows,
  isHidden: false,
  hiddenRows: new Set(),
  hiddenColumns: new Set(),
  merges: [],
  struck: new Set(),
  unrounded: new Map(),
});

export const FILE_MEGABYTES_MAX = 10;
export const ROWS_MAX = 10_000;

export type TableErrorCode =
  'too_large' | 'too_many_rows' | 'empty' | 'old_excel' | 'not_a_table' | 'damaged' | 'open_quote';

export class TableError extends Error {
  constructor(
    readonly code: TableErrorCode,
    readonly row?: number,
  ) {
    super(code);
  }
}

export const isBlank = (row: readonly string[]): boolean => row.every((cell) => cell === '');
