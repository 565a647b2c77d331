/**
 * Parses delimited text (RFC 4180 and its dialects) with Papa Parse.
 *
 * No library chooses the encoding, because a seller's list is too short for statistics and a wrong guess is silent. Of
 * 250 lists of 1 to 10 lots in CP949, Shift JIS and Windows-1252, chardet 2.2 misread 72, and jschardet 4.1 misread 11
 * even when limited to our encodings. So every valid decoding is returned, and the header or the seller decides.
 *
 * Papa Parse's own guess at the separator falls back to a comma if a table of two columns has a title or a note.
 */
import Papa from 'papaparse';
import { isBlank, plainSheet, type Sheet, TableError } from './sheet';

/** In order of preference. */
const SEPARATORS = ['\t', ';', ',', '|'];
const SAMPLE_ROWS = 200;
const SAMPLE_CHARS = 1_024;
/** Database exports can leave a few NULs in text. More than this in the sample means a binary file. */
const SAMPLE_NULS_MAX = 4;
/** Labels of the Encoding Standard, with their usual names. */
const LEGACY_ENCODINGS = {
  'euc-kr': 'CP949',
  'windows-1252': 'Windows-1252',
  macintosh: 'Mac Roman',
  shift_jis: 'Shift JIS',
  gb18030: 'GB 18030',
  'windows-1251': 'Windows-1251',
};

function decodeStrictly(bytes: Uint8Array, encoding: string): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Whether the bytes include a syllable of KS X 1001. Being valid CP949 is not enough: so is the Windows-1252 of
 * "Women’s".
 */
const hasCommonHangul = (bytes: Uint8Array): boolean =>
  bytes.some((byte, index) => byte >= 0xb0 && byte <= 0xc8 && (bytes[index + 1] ?? 0) >= 0xa1);

function decodeUnicode(bytes: Uint8Array): string | undefined {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return new TextDecoder('utf-16le').decode(bytes);
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return new TextDecoder('utf-16be').decode(bytes);
  return decodeStrictly(bytes, 'utf-8');
}

/** The real separator splits the header as well as the rows below it, which a comma within prices does not. */
function longestSplitRun(text: string, delimiter: string): number {
  let [run, longest] = [0, 0];
  for (const row of Papa.parse(text, { delimiter, newline: '\n', preview: SAMPLE_ROWS }).data) {
    if (row.length === 1 && isBlank(row)) continue;
    run = row.length > 1 ? run + 1 : 0;
    longest = Math.max(longest, run);
  }
  return longest;
}

function detectSeparator(text: string): string {
  const runs = SEPARATORS.map((separator) => longestSplitRun(text, separator));
  return SEPARATORS[runs.indexOf(Math.max(...runs))] ?? ',';
}

/** `="0123"` is how exports keep Excel from reading text as a number. */
const unwrapFormula = (cell: string): string => cell.replace(/^="([^"]*)"$/, '$1');

function parseText(content: string): string[][] {
  const decoded = content.replace(/\r+\n|\r/g, '\n');
  const isBinary = decoded.slice(0, SAMPLE_CHARS).split('\0').length - 1 > SAMPLE_NULS_MAX;
  if (isBinary || /^\s*(?:%PDF|<(?:\?xml|!doctype|html|table))/i.test(decoded)) throw new TableError('not_a_table');
  // Excel hides this line, so it does not count as a row.
  const [hint = '', named] = /^"?sep=(.)"?\n/i.exec(decoded) ?? [];
  const text = decoded.slice(hint.length);
  const { data, errors } = Papa.parse(text, { delimiter: named ?? detectSeparator(text), newline: '\n' });
  // After a stray quote, the parser would merge the following rows into one cell.
  const stray = errors.find(({ type }) => type === 'Quotes');
  if (stray) throw new TableError('open_quote', (stray.row ?? 0) + 1);
  return data.map((row) => row.map(unwrapFormula));
}

/** One sheet for Unicode text, and otherwise one for each distinct decoding. */
export function parseCsv(bytes: Uint8Array): Sheet[] {
  const unicode = decodeUnicode(bytes);
  if (unicode !== undefined) return [plainSheet(parseText(unicode))];
  const sheets = new Map<string, Sheet>();
  for (const [encoding, name] of Object.entries(LEGACY_ENCODINGS)) {
    const text = encoding === 'euc-kr' && !hasCommonHangul(bytes) ? undefined : decodeStrictly(bytes, encoding);
    if (text !== undefined && !sheets.has(text)) sheets.set(text, { ...plainSheet(parseText(text)), name, encoding });
  }
  return [...sheets.values()];
}
