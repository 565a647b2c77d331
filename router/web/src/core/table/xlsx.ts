/** Reads an XLSX workbook's cells as text. */
import { strFromU8, strToU8, unzipSync, zipSync } from 'fflate';
import readWorkbook from 'read-excel-file/universal';
import { ROWS_MAX, type Sheet, TableError } from './sheet';

const UNPACKED_BYTES_MAX = 50 * 2 ** 20;
/** Excel keeps this many significant digits. */
const DIGITS = 15;
/** A cell that has content, with its column and row. */
const FILLED_CELL = /<(?:\w+:)?c\s[^<>]*?\br="([A-Z]+)(\d+)"[^<>/]*>\s*<(?!\/)/g;

/** The library allocates every cell up to the last one, so a stray value far from the table could exhaust memory. */
function checkExtent(xml: string): void {
  for (const [, column = '', row] of xml.matchAll(FILLED_CELL)) {
    if (column.length > 2 || Number(row) > ROWS_MAX) throw new TableError('too_many_rows');
  }
}

/**
 * Checks the workbook's size, and stores its XML again without compression. The library would inflate large parts in a
 * `blob:` worker, which the content security policy forbids.
 */
function unpack(bytes: Uint8Array): Uint8Array {
  let unpackedBytes = 0;
  const parts = unzipSync(bytes, {
    filter: ({ name, originalSize }) => {
      if (!/\.(?:xml|rels)$/.test(name)) return false;
      unpackedBytes += originalSize;
      if (unpackedBytes > UNPACKED_BYTES_MAX) throw new TableError('too_large');
      return true;
    },
  });
  if (!('xl/workbook.xml' in parts)) throw new TableError('not_a_table');
  for (const [name, part] of Object.entries(parts)) {
    if (!name.startsWith('xl/worksheets/')) continue;
    const xml = strFromU8(part);
    checkExtent(xml);
    // The library reads an error such as #REF! as an empty cell, which would silently drop an optional value.
    parts[name] = strToU8(xml.replace(/(<(?:\w+:)?c\s[^<>]*?\bt=)"e"/g, '$1"str"'));
  }
  return zipSync(parts, { level: 0 });
}

/** A number that has lost digits stays in exponential notation, so that it cannot pass for an identifier. */
function cellText(value: unknown): string {
  if (value instanceof Date) return value.toISOString().replace('T00:00:00.000Z', '');
  if (typeof value !== 'number') return String(value ?? '');
  const rounded = Number(value.toPrecision(DIGITS));
  return Math.abs(rounded) < 10 ** DIGITS ? String(rounded) : rounded.toExponential().toUpperCase();
}

export async function parseXlsx(bytes: Uint8Array): Promise<Sheet[]> {
  try {
    const sheets = await readWorkbook(new Blob([unpack(bytes).slice()]));
    return sheets.map(({ sheet, data }) => ({ name: sheet, rows: data.map((row) => row.map(cellText)) }));
  } catch (caught) {
    throw caught instanceof TableError ? caught : new TableError('damaged');
  }
}
