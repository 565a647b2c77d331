/** Reads a CSV or XLSX file. The content decides the format, because people rename files. */
import { FILE_MEGABYTES_MAX, isBlank, type NumberStyle, ROWS_MAX, type Sheet, TableError } from './sheet';

export { type Sheet, TableError };

export const TABLE_ACCEPT = '.csv,.tsv,.txt,.xlsx,.xlsm,.xls,text/csv,text/plain';

const ZIP_SIGNATURE = [0x50, 0x4b, 0x03, 0x04];
/** The compound file format, which holds Excel 97-2003 workbooks and password-protected ones. */
const COMPOUND_FILE_SIGNATURE = [0xd0, 0xcf, 0x11, 0xe0];

async function parse(bytes: Uint8Array, numbers: NumberStyle): Promise<Sheet[]> {
  const startsWith = (signature: number[]): boolean => signature.every((byte, index) => bytes[index] === byte);
  if (startsWith(COMPOUND_FILE_SIGNATURE)) throw new TableError('old_excel');
  if (startsWith(ZIP_SIGNATURE)) return (await import('./xlsx')).parseXlsx(bytes, numbers);
  return (await import('./csv')).parseCsv(bytes);
}

/** macOS saves Hangul decomposed, and text pasted from the web carries invisible spaces. */
const clean = (cell: string): string =>
  cell
    .normalize('NFC')
    .replace(/[\u200b\ufeff]/g, '')
    .trim();

function tidy(sheet: Sheet): Sheet {
  const cleaned = sheet.rows.map((row) => row.map(clean));
  const count = cleaned.findLastIndex((row) => !isBlank(row)) + 1;
  if (count > ROWS_MAX) throw new TableError('too_many_rows');
  return { ...sheet, rows: cleaned.slice(0, count) };
}

/** The sheets that have content, of which there is at least one. Rejects with a `TableError`. */
export async function readTable(file: Blob, numbers: NumberStyle = 'stored'): Promise<Sheet[]> {
  if (file.size > FILE_MEGABYTES_MAX * 2 ** 20) throw new TableError('too_large');
  const sheets = (await parse(new Uint8Array(await file.arrayBuffer()), numbers)).map(tidy);
  const filled = sheets.filter(({ rows }) => rows.length > 0);
  if (filled.length === 0) throw new TableError('empty');
  return filled;
}
