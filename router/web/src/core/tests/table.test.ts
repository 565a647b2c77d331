import { strToU8, zipSync } from 'fflate';
import { describe, expect, it } from 'vitest';
import { parseCsv } from '../table/csv';
import { findHeader } from '../table/header';
import { readTable } from '../table/read';
import { parseXlsx } from '../table/xlsx';
import { bytes as latin1 } from './importing';
import { workbook } from './workbook';

const file = (content: string | ArrayLike<number>): Blob =>
  new Blob([typeof content === 'string' ? content : Uint8Array.from(content)]);
const read = async (content: string | ArrayLike<number>): Promise<string[][] | undefined> =>
  (await readTable(file(content)))[0]?.rows;

describe('delimited text', () => {
  it.each([
    ['commas', 'Title,Price\r\nMug,"12,50"\r\n'],
    ['semicolons', 'Title;Price\nMug;12,50'],
    ['tabs and carriage returns', 'Title\tPrice\rMug\t12,50\r\r'],
    ['a byte order mark and a separator line', '\ufeffsep=|\nTitle | Price\nMug | 12,50\n'],
    ['text formulas', 'Title;Price\nMug;="12,50"'],
  ])('reads %s', async (_, text) =>
    expect(await read(text)).toEqual([
      ['Title', 'Price'],
      ['Mug', '12,50'],
    ]),
  );

  it('finds the separator below title rows that contain another', () => {
    const rows = parseCsv(strToU8('Lots, Friday\nTea, mostly\n\nTitle;Price\nMug;1,50\nCup;2,50'))[0]?.rows;
    expect(rows?.slice(3)).toEqual([
      ['Title', 'Price'],
      ['Mug', '1,50'],
      ['Cup', '2,50'],
    ]);
  });

  it.each([
    ['CP949', [0xbb, 0xf3, 0xc7, 0xb0], '상품'],
    ['UTF-16', [0xff, 0xfe, 0xc1, 0xc0, 0x88, 0xd4], '상품'],
    ['decomposed UTF-8', strToU8('상품'.normalize('NFD')), '상품'],
    ['Windows-1252 that is also valid CP949', [0x35, 0xb0, 0x43], '5°C'],
  ])('decodes %s', async (_, bytes, text) => expect(await read(bytes)).toEqual([[text]]));

  it.each([
    ['a title', 'Friday lots\nTitle;Price\nMug;1,50\nCup;2,50'],
    ['a note', 'Title\tPrice\nMug\t1,50\nCup\t2,50\nPrices in EUR'],
  ])('finds the separator of two columns with %s', async (_, text) => {
    expect(await read(text)).toContainEqual(['Cup', '2,50']);
  });

  it.each([
    ['euc-kr', '\xb4\xd9\xb0\xfc', '다관'],
    ['shift_jis', '\x93S\x95r', '鉄瓶'],
    ['windows-1252', 'Pi\xf1ata', 'Piñata'],
  ])('offers a single word in %s beside its other readings', (encoding, title, expected) => {
    const sheets = parseCsv(latin1(`Title,Price\r\n${title},1000\r\n`));
    expect(sheets.length).toBeGreaterThan(1);
    expect(sheets.find((sheet) => sheet.encoding === encoding)?.rows[1]).toEqual([expected, '1000']);
  });

  it('names the row of a stray quote', async () => {
    await expect(read('Title,Price\nMug,1\n"Cup,2\nPot,3')).rejects.toMatchObject({ code: 'open_quote', row: 3 });
  });
});

const styledCell = (value: number, styles: string) =>
  parseXlsx(workbook(`<row><c s="1"><v>${value}</v></c></row>`, styles), 'displayed')[0];
const alternatives = (xml: string): string =>
  `<mc:AlternateContent><mc:Choice Requires="hs">${xml}</mc:Choice><mc:Fallback>${xml}</mc:Fallback></mc:AlternateContent>`;

describe('a workbook', () => {
  it.each([
    ['currency', 6, '46,000'],
    ['accounting', 42, '46,000'],
    ['Korean date', 31, '2025-12-09'],
  ])('assumes no locale for the built-in %s format', (_, id, text) => {
    expect(styledCell(46_000, `<cellXfs><xf/><xf numFmtId="${id}"/></cellXfs>`)?.rows).toEqual([[text]]);
  });

  it('reads the styles and fonts that Hancom Office wraps in alternatives', () => {
    const sheet = styledCell(
      15,
      '<numFmts><numFmt numFmtId="164" formatCode="0&quot;만원&quot;"/></numFmts>' +
        `<fonts>${alternatives('<font/>')}<font><strike/></font></fonts>` +
        `<cellXfs><xf/>${alternatives('<xf numFmtId="164" fontId="1"/>')}<xf numFmtId="9"/></cellXfs>`,
    );
    expect(sheet).toMatchObject({ rows: [['15만원']], struck: new Set(['0,0']) });
  });

  it('keeps row numbers, errors and significant digits', () => {
    const cells =
      '<c r="A3" t="inlineStr"><is><t>찻잔</t></is></c><c r="B3"><v>19.989999999999998</v></c>' +
      '<c r="C3"></c><c r="D3" t="e"><v>#REF!</v></c><c r="E3"><v>9.4001E+21</v></c>';
    const [sheet] = parseXlsx(workbook(`<row r="3">${cells}</row>`), 'stored');
    expect(sheet?.rows[2]).toEqual(['찻잔', '19.99', '', '#REF!', '9.4001E+21']);
  });

  it('reads rich text, escapes and cells without references, but no phonetic guide', () => {
    const text = '<r><t>A&amp;B</t></r><r><t> </t></r><r><t>&#127861;_x000A_茶</t></r><rPh><t>チャ</t></rPh>';
    const rows = `<row/><x:row><x:c t="inlineStr"><is>${text}</is></x:c><c/><c><f>A1*2</f><v/></c></x:row>`;
    expect(parseXlsx(workbook(rows), 'displayed')[0]?.rows[1]).toEqual(['A&B 🍵\n茶', '', '=A1*2']);
  });
});

it.each([
  ['empty', ' \n,,\n'],
  ['old_excel', [0xd0, 0xcf, 0x11, 0xe0, 0]],
  ['not_a_table', '%PDF-1.7'],
  ['not_a_table', zipSync({ 'content.xml': strToU8('<office/>') })],
  ['not_a_table', [0x89, 0x50, 0x4e, 0x47, 0, 0, 0, 0, 0, 0]],
  ['damaged', workbook('').slice(0, 100)],
  ['too_many_rows', 'a\n'.repeat(10_001)],
  ['too_many_rows', workbook('<row r="1048576"><c r="XFD1048576"><v>1</v></c></row>')],
  ['too_large', 'a'.repeat(11 * 2 ** 20)],
])('refuses a file as %s', (code, content) => expect(read(content)).rejects.toMatchObject({ code }));

it('finds the header that names the most columns, and prefers earlier aliases', () => {
  const rows = [['Name'], [], ['Price', 'ITEM_NAME *', 'Starting bid (USD)']];
  const aliases = { title: ['item name', 'name'], start: ['starting bid', 'price'] };
  expect(findHeader(rows, aliases)).toEqual({ row: 2, columns: { title: 1, start: 2 } });
  expect(findHeader([['Mug', '12']], aliases)).toBeUndefined();
});
