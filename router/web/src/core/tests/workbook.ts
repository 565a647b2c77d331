/** Builds XLSX files for tests. */
import { strToU8, zipSync } from 'fflate';

const TYPES = 'http://schemas.openxmlformats.org/officeDocument/2006/relationships';

const escape = (text: string): string => text.replace(/[&<"]/g, (letter) => `&#${letter.charCodeAt(0)};`);

function pack(sheets: { xml: string; isHidden?: boolean | undefined }[], styles = ''): Uint8Array {
  const list = sheets.map(
    ({ isHidden }, at) => `<sheet name="S${at}" r:id="r${at}" state="${isHidden ? 'hidden' : 'visible'}"/>`,
  );
  const relations = sheets.map((_, at) => `<Relationship Id="r${at}" Type="${TYPES}/worksheet" Target="${at}.xml"/>`);
  relations.push(`<Relationship Id="s" Type="${TYPES}/styles" Target="/xl/styles.xml"/>`);
  return zipSync({
    'xl/workbook.xml': strToU8(`<workbook><sheets>${list.join('')}</sheets></workbook>`),
    'xl/_rels/workbook.xml.rels': strToU8(`<Relationships>${relations.join('')}</Relationships>`),
    'xl/styles.xml': strToU8(`<styleSheet>${styles}</styleSheet>`),
    ...Object.fromEntries(sheets.map(({ xml }, at) => [`xl/${at}.xml`, strToU8(`<worksheet>${xml}</worksheet>`)])),
  });
}

/** A workbook with one sheet, whose `sheetData` element has this content. */
export const workbook = (rows: string, styles = ''): Uint8Array =>
  pack([{ xml: `<sheetData>${rows}</sheetData>` }], styles);

export interface SheetSpec {
  /** `|` separates cells. A cell that starts with `@` is a number in `format`, and one with `~` is struck through. */
  rows: string;
  format?: string;
  merges?: string[];
  /** From 1. */
  hiddenRow?: number;
  hiddenColumn?: number;
  isHidden?: boolean;
}

function cellXml(cell: string): string {
  if (cell.startsWith('@')) return `<c s="1"><v>${cell.slice(1)}</v></c>`;
  if (/^[\d.]+$/.test(cell)) return `<c><v>${cell}</v></c>`;
  return `<c t="inlineStr" s="${cell.startsWith('~') ? 2 : 0}"><is><t>${escape(cell.replace(/^~/, ''))}</t></is></c>`;
}

function sheetXml({ rows, merges = [], hiddenRow, hiddenColumn }: SheetSpec): string {
  const columns = hiddenColumn ? `<cols><col min="${hiddenColumn}" max="${hiddenColumn}" hidden="1"/></cols>` : '';
  const data = rows
    .split('\n')
    .map((row, at) => `<row hidden="${at + 1 === hiddenRow}">${row.split('|').map(cellXml).join('')}</row>`);
  const merged = merges.map((range) => `<mergeCell ref="${range}"/>`);
  return `${columns}<sheetData>${data.join('')}</sheetData><mergeCells>${merged.join('')}</mergeCells>`;
}

export const xlsx = (...sheets: SheetSpec[]): Uint8Array =>
  pack(
    sheets.map((sheet) => ({ xml: sheetXml(sheet), isHidden: sheet.isHidden })),
    `<numFmts><numFmt numFmtId="164" formatCode="${escape(sheets[0]?.format ?? '')}"/></numFmts>` +
      '<fonts><font/><font><strike/></font></fonts><cellXfs><xf/><xf numFmtId="164"/><xf fontId="1"/></cellXfs>',
  );
