/** What reading a spreadsheet file yields, and its limits. */

/** `rows[i]` is row `i + 1` as a spreadsheet shows it. Cells are trimmed text. */
export interface Sheet {
  name: string;
  rows: string[][];
}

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
