/** Reads the lots of a file. The result has either the rows or the next question, never both. */
import { resolveAmounts, resolveCurrency, resolveDurations } from './amounts';
import { chooseColumns } from './columns';
import { type Answers, type Outcome, withDecisions } from './decisions';
import { resolveDoubts } from './doubts';
import { type LotRow, rowsOf } from './rows';
import { withVariants } from './shops';
import { chooseTable, type Table } from './tables';

export interface LotTable {
  rows: LotRow[];
  /** The currency of the amounts that the seller enters for all rows. */
  currency: string;
  /** The names of the columns whose content is not imported. */
  ignored: string[];
}

/** `currencies` are those that the site accepts. */
export function readLots(tables: readonly Table[], currencies: readonly string[], answers: Answers): Outcome<LotTable> {
  return withDecisions(answers, (decide) => {
    const table = withVariants(chooseTable(tables, decide));
    if (table.rows.length === 0) return { rows: [], currency: currencies[0] ?? '', ignored: [] };
    const columns = chooseColumns(table, decide);
    const mapped = { table, columns, rows: rowsOf(table, columns), decide };
    const currency = resolveCurrency(mapped, currencies);
    resolveAmounts(mapped);
    resolveDurations(mapped);
    resolveDoubts(mapped);
    const isIgnored = (at: number): boolean =>
      !Object.values(columns).includes(at) && table.rows.some(({ cells }) => cells[at]);
    const ignored = table.headings.flatMap((heading, at) => (isIgnored(at) ? heading.slice(-1) : []));
    return { rows: mapped.rows, currency, ignored };
  });
}
