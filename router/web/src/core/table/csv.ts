/** Parses delimited text (RFC 4180 and its dialects), and detects its encoding and separator. */
import Papa from 'papaparse';
import { isBlank, TableError } from './sheet';

/** In order of preference. */
const SEPARATORS = ['\t', ';', ',', '|'];
const SAMPLE_ROWS = 200;
const SAMPLE_CHARS = 1_024;
/** Database exports can leave a few NULs in text. More than this in the sample means a binary file. */
const SAMPLE_NULS_MAX = 4;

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

function decode(bytes: Uint8Array): string {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return new TextDecoder('utf-16le').decode(bytes);
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return new TextDecoder('utf-16be').decode(bytes);
  // The Encoding Standard's "euc-kr" is CP949.
  return (
    decodeStrictly(bytes, 'utf-8') ??
    (hasCommonHangul(bytes) ? decodeStrictly(bytes, 'euc-kr') : undefined) ??
    new TextDecoder('windows-1252').decode(bytes)
  );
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

export function parseCsv(bytes: Uint8Array): string[][] {
  const decoded = decode(bytes).replace(/\r+\n|\r/g, '\n');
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
