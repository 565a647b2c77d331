/** Finds currencies and multiples, such as 만원, in the text of cells, headings and notes. */

/** These codes are also English words. */
const WORDS = /^(?:ALL|BOB|CUP|GEL|MAD|MOP|PEN|SOS|TOP|TRY)$/;
const CODES = new Set(Intl.supportedValuesOf('currency').filter((code) => !WORDS.test(code)));
/** The currencies that a sign can mean, the most common first. */
const SIGNS: [RegExp, string[]][] = [
  [/₩|\\\d|\d\s*[만천억]|(?:^|[^가-힣])[십백천만억]*\s?원(?![가-힣])|\(won\)/i, ['KRW']],
  [/€|\beuros?\b|유로/i, ['EUR']],
  [/£/, ['GBP']],
  [/円|\byen\b|\(엔\)/i, ['JPY']],
  [/¥/, ['JPY', 'CNY']],
  [/₹/, ['INR']],
  [/\bUS\s?\$/, ['USD']],
  [/\bCA?\$/, ['CAD']],
  [/\bAU?\$/, ['AUD']],
  [/\bNZ\$/, ['NZD']],
  [/\bHK\$/, ['HKD']],
  [/\bSG?\$/, ['SGD']],
  [/\bNT\$/, ['TWD']],
  [/\bR\$/, ['BRL']],
  [/\$|\bdollars?\b|달러/i, ['USD', 'CAD', 'AUD', 'NZD', 'HKD', 'SGD']],
];
/** Powers of ten, each before any that its name contains. */
const MULTIPLES: [RegExp, number][] = [
  [/천만\s?원?/, 7],
  [/백만\s?원?|\bmillions?\b/i, 6],
  [/십만\s?원?/, 5],
  [/만\s?원|\(만\)|万円|\b10,?000\s?원/, 4],
  [/천\s?원|\(천\)|千円|\b1,?000\s?원|\bthousands?\b|[x×]\s?1,?000\b|['’$(]000s?\b|[$(]k\b/i, 3],
  [/\bcents\b|\bpence\b|¢/i, -2],
];

/** The currencies that a text may mean. A shared sign means the accepted ones, if there are any. */
export function currenciesIn(text: string, accepted: readonly string[]): string[] {
  const normal = text.normalize('NFKC');
  const words = normal.toUpperCase().match(/[A-Z]+/g) ?? [];
  const isCode = (word: string): boolean =>
    accepted.includes(word) || (CODES.has(word) && (normal.includes(word) || words.length <= 2));
  if (words.some(isCode)) return words.filter(isCode);
  const meant = SIGNS.find(([sign]) => sign.test(normal))?.[1] ?? [];
  const usable = meant.filter((code) => accepted.includes(code));
  return usable.length > 0 ? usable : meant.slice(0, 1);
}

export const powerIn = (text: string): number | undefined =>
  MULTIPLES.find(([name]) => name.test(text.normalize('NFKC').replaceAll('_', ' ')))?.[1];

export const withoutUnits = (text: string): string =>
  MULTIPLES.reduce((rest, [name]) => rest.replace(name, ' '), text.replaceAll('_', ' '))
    .replace(/\b[a-z]{3}\b/gi, (word) => (CODES.has(word.toUpperCase()) ? '' : word))
    .replace(/^\(?\s*단위|(?:^|[\s(:])[원円엔](?![가-힣])|\bin\b(?! stock)/gi, ' ');

/** Whether a cell is a number, with at most a sign or a unit around it. */
export const isNumeric = (cell: string): boolean =>
  /^(?:[A-Z]{3} |[A-Z]{0,2}[\p{Sc}\\] ?)?\d[\d.,'\s십백천만억]*(?:[\p{Sc}원円]|[A-Z]{3})?$/u.test(
    cell.normalize('NFKC'),
  );
