/**
 * Reads an XLSX workbook (ECMA-376 SpreadsheetML): its cells as text, and what is hidden, merged or struck through.
 *
 * A price's currency and unit may be in its number format, and the libraries that read formats misread Korean ones.
 * hucre 1.3 and xlsx-convert 5.14 both turn the built-in currency format into dollars and a Korean date into a number,
 * and give the cells of a Hancom Office workbook the wrong styles.
 */
import { strFromU8, unzipSync } from 'fflate';
import { builtInFormat, displayNumber, plainNumber } from './numbers';
import { cellKey, type NumberStyle, plainSheet, ROWS_MAX, type Sheet, TableError } from './sheet';
import { visitXml, type XmlElement } from './xml';

const UNPACKED_BYTES_MAX = 50 * 2 ** 20;
/** Column ZZ. Rows are dense, so a stray value far from the table could exhaust memory. */
const COLUMNS_MAX = 702;

interface CellStyle {
  format: string;
  isStruck: boolean;
}

interface Workbook {
  strings: string[];
  styles: CellStyle[];
  numbers: NumberStyle;
}

const isTrue = (value: string | undefined): boolean => value === '1' || value === 'true';

function unpack(bytes: Uint8Array): Record<string, Uint8Array> {
  let unpackedBytes = 0;
  return unzipSync(bytes, {
    filter: ({ name, originalSize }) => {
      if (!/\.(?:xml|rels)$/.test(name)) return false;
      unpackedBytes += originalSize;
      if (unpackedBytes > UNPACKED_BYTES_MAX) throw new TableError('too_large');
      return true;
    },
  });
}

/** The text of a run. A phonetic guide (`rPh`) is not part of its cell. */
const runText = ({ name, parent, text }: XmlElement): string =>
  name === 't' && parent?.name !== 'rPh'
    ? text.replace(/_x([\dA-F]{4})_/gi, (_, code: string) => String.fromCharCode(parseInt(code, 16)))
    : '';

function readStrings(xml: string): string[] {
  const strings: string[] = [];
  let text = '';
  visitXml(xml, (element) => {
    text += runText(element);
    if (element.name !== 'si') return;
    strings.push(text);
    text = '';
  });
  return strings;
}

/** Hancom Office wraps a font or a style in `mc:AlternateContent`, of which only the fallback counts. */
const listOf = ({ parent }: XmlElement): string | undefined =>
  (parent?.name === 'Fallback' ? parent.parent?.parent : parent)?.name;

function readStyles(xml: string): CellStyle[] {
  const formats = new Map<number, string | undefined>();
  const struckFonts: boolean[] = [];
  const styles: CellStyle[] = [];
  let struckFont: XmlElement | undefined;
  visitXml(xml, (element) => {
    const { name, attributes } = element;
    const [list, id] = [listOf(element), Number(attributes.numFmtId)];
    if (name === 'numFmt' && list === 'numFmts') formats.set(id, attributes.formatCode);
    if (name === 'strike' && isTrue(attributes.val ?? '1')) struckFont = element.parent;
    if (name === 'font' && list === 'fonts') struckFonts.push(struckFont === element);
    if (name === 'xf' && list === 'cellXfs') {
      styles.push({ format: formats.get(id) ?? builtInFormat(id), isStruck: !!struckFonts[Number(attributes.fontId)] });
    }
  });
  return styles;
}

/** The row and column of a reference such as `B7`, from 0. */
function position(reference: string): [number, number] {
  const [, letters, row] = /^([A-Z]+)(\d+)$/.exec(reference) ?? [];
  if (!letters) throw new TableError('damaged');
  return [Number(row) - 1, Array.from(letters).reduce((sum, letter) => sum * 26 + parseInt(letter, 36) - 9, 0) - 1];
}

function cellText(book: Workbook, cell: XmlElement, value: string, formula: string): ReturnType<typeof displayNumber> {
  const { t: type = 'n', s: style = 0 } = cell.attributes;
  // A formula that was never calculated must not pass for a blank cell.
  if (value === '') return { text: type === 'n' ? formula : '' };
  if (type === 's') return { text: book.strings[Number(value)] ?? '#REF!' };
  if (type === 'b') return { text: isTrue(value) ? 'TRUE' : 'FALSE' };
  if (type !== 'n') return { text: value };
  if (book.numbers === 'stored') return { text: plainNumber(Number(value)) };
  return displayNumber(Number(value), book.styles[Number(style)]?.format ?? 'General');
}

function readLayout(sheet: Sheet, { name, attributes }: XmlElement): void {
  if (name === 'col' && isTrue(attributes.hidden)) {
    const last = Math.min(Number(attributes.max), COLUMNS_MAX);
    for (let column = Math.max(1, Number(attributes.min)); column <= last; column += 1)
      sheet.hiddenColumns.add(column - 1);
  } else if (name === 'mergeCell') {
    const [first = '', last = first] = (attributes.ref ?? '').split(':');
    const [[top, left], [bottom, right]] = [position(first), position(last)];
    sheet.merges.push({ top, left, bottom, right });
  }
}

function readSheet(book: Workbook, xml: string): Sheet {
  const sheet = plainSheet([]);
  // A row or cell without a reference follows the previous one.
  let [row, column, width, value, formula] = [0, 0, 0, '', ''];
  visitXml(xml, (element) => {
    const { name, attributes, parent } = element;
    value += name === 'v' ? element.text : runText(element);
    if (name === 'f') formula = `=${element.text}`;
    else if (name === 'c') {
      [row, column] = attributes.r ? position(attributes.r) : [Number(parent?.attributes.r ?? row + 1) - 1, column];
      const { text, unrounded } = cellText(book, element, value, formula);
      if (text !== '') {
        if (row >= ROWS_MAX || column >= COLUMNS_MAX) throw new TableError('too_many_rows');
        (sheet.rows[row] ??= [])[column] = text;
        width = Math.max(width, column + 1);
        if (unrounded) sheet.unrounded.set(cellKey(row, column), unrounded);
        if (book.styles[Number(attributes.s ?? 0)]?.isStruck) sheet.struck.add(cellKey(row, column));
      }
      [column, value, formula] = [column + 1, '', ''];
    } else if (name === 'row' && parent?.name === 'sheetData') {
      [row, column] = [Number(attributes.r ?? row + 1), 0];
      if (isTrue(attributes.hidden) || attributes.ht === '0') sheet.hiddenRows.add(row - 1);
    } else readLayout(sheet, element);
  });
  const pad = (cells: string[] = []): string[] => Array.from({ length: width }, (_, at) => cells[at] ?? '');
  return { ...sheet, rows: Array.from(sheet.rows, pad) };
}

function readWorkbook(parts: Record<string, Uint8Array>, numbers: NumberStyle): Sheet[] {
  if (!('xl/workbook.xml' in parts)) throw new TableError('not_a_table');
  const part = (target = ''): string =>
    strFromU8(parts[target.startsWith('/') ? target.slice(1) : `xl/${target}`] ?? new Uint8Array());
  const relations: XmlElement['attributes'][] = [];
  visitXml(part('_rels/workbook.xml.rels'), ({ attributes }) => relations.push(attributes));
  const partOfType = (type: string): string => part(relations.find(({ Type }) => Type?.endsWith(type))?.Target);
  const book = {
    strings: readStrings(partOfType('/sharedStrings')),
    styles: readStyles(partOfType('/styles')),
    numbers,
  };
  const sheets: Sheet[] = [];
  visitXml(part('workbook.xml'), ({ name: tag, attributes: { id, name = '', state = 'visible' } }) => {
    if (tag !== 'sheet') return;
    const xml = part(relations.find(({ Id }) => Id === id)?.Target);
    sheets.push({ ...readSheet(book, xml), name, isHidden: state !== 'visible' });
  });
  return sheets;
}

export function parseXlsx(bytes: Uint8Array, numbers: NumberStyle): Sheet[] {
  try {
    return readWorkbook(unpack(bytes), numbers);
  } catch (caught) {
    throw caught instanceof TableError ? caught : new TableError('damaged');
  }
}
