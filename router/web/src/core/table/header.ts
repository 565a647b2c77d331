/** Finds a table's header below any title rows, and its columns by name. */

/** Indexes are from 0. */
export interface Header<C extends string> {
  row: number;
  columns: Partial<Record<C, number>>;
}

const SEARCHED_ROWS = 30;

/** A column's name without case, spaces, punctuation or a remark in brackets. */
const fold = (name: string): string =>
  name
    .normalize('NFKC')
    .toLowerCase()
    .replace(/[([].*?[)\]]/g, '')
    .replace(/[^\p{L}\p{N}]/gu, '');

/** The first row that names the most columns. If it has several names of one column, the earliest alias wins. */
export function findHeader<C extends string>(
  rows: string[][],
  aliases: Record<C, readonly string[]>,
): Header<C> | undefined {
  let best: Header<C> | undefined;
  for (const [row, cells] of rows.slice(0, SEARCHED_ROWS).entries()) {
    const names = cells.map(fold);
    const columns: Header<C>['columns'] = {};
    for (const column of Object.keys(aliases) as C[]) {
      const index = aliases[column].map((alias) => names.indexOf(fold(alias))).find((found) => found >= 0);
      if (index !== undefined) columns[column] = index;
    }
    if (Object.keys(columns).length > Object.keys(best?.columns ?? {}).length) best = { row, columns };
  }
  return best;
}
