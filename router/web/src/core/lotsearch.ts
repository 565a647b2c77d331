/** Finds lots in a list by number or by words. */
import { type Lot, shownNumber } from './show';

/** `57`, `#57`, `lot 57`, `No. 57` or `57번`. */
const NUMBER = /^(?:lot|no\.?|상품)?\s*#?\s*(.+?)\s*번?$/;

const fold = (text: string): string =>
  text
    .normalize('NFKD')
    .replace(/[\u0300-\u036f]/g, '')
    .normalize()
    .toLowerCase();

const unpadded = (text: string): string => text.replace(/^0+(?=\d)/, '');

/** Whether a query is a lot's number or label. `1` also finds `1a` and `1b`. */
export function namesLot(query: string, shown: string): boolean {
  const text = fold(query).trim();
  const own = unpadded(fold(shown));
  const wanted = unpadded(NUMBER.exec(text)?.[1] ?? text);
  return own !== '' && (own === text || own === wanted || /^(\d+)[a-z]+$/.exec(own)?.[1] === wanted);
}

/** Whether digits and separators are one number, like `1,000.5`. The date `2023.05` and the list `1,2` are not. */
const ONE_NUMBER = /^\d{1,3}(,\d{3})*(\.\d+)?$/;

/** Brackets each number's value, so that `<1>` is no substring of `<13>` or `<1.5>`. */
function bracketNumbers(run: string): string {
  if (ONE_NUMBER.test(run)) return `<${run.replaceAll(',', '').replace(/\.0+$|(\.\d*[1-9])0+$/, '$1')}>`;
  return run.includes(',') ? run.split(',').map(bracketNumbers).join(',') : run.replace(/\d+/g, '<$&>');
}

/** Korean titles are spaced in more than one way, and model names are written with and without a hyphen. */
const searchable = (text: string): string =>
  fold(text)
    .replace(/\d+([.,]\d+)*/g, bracketNumbers)
    .replace(/[ -]/g, '');

const PARTICLES_MAX = 3;

/** Whether a text has the word, or the words that の joins in it. A single kana would match too much. */
function hasParts(text: string, word: string): boolean {
  const has = (part: string) => !/^[ぁ-ヶ]?$/.test(part) && text.includes(part);
  const particles = [...word.matchAll(/の/g)].slice(0, PARTICLES_MAX).map(({ index }) => index);
  const hasFrom = (start: number): boolean =>
    has(word.slice(start)) || particles.some((at) => has(word.slice(start, at)) && hasFrom(at + 1));
  return text.includes(word) || hasFrom(0);
}

/** Whether a title or name has a word of a query. As in the server's search, a number matches only whole. */
export function hasWord(text: string, word: string): boolean {
  // Six digits or more are a code, which a title may write in groups.
  const isCode = /\d{6}/.test(word) && searchable(text).replaceAll('><', '').includes(searchable(word));
  return isCode || hasParts(searchable(text), searchable(word));
}

/** The lots with the query's number or label, followed by those whose title or winner has all of its words. */
export function searchLots<T extends Pick<Lot, 'title' | 'number' | 'label' | 'winner_name'>>(
  lots: readonly T[],
  query: string,
): T[] {
  const text = fold(query).trim();
  if (text === '') return [...lots];
  const words = text.split(/\s+の\s+|\s+/);
  const hasWords = ({ title, winner_name: winner }: T) =>
    words.every((word) => hasWord(`${title}\n${winner ?? ''}`, word));
  return [...new Set([...lots.filter((lot) => namesLot(text, shownNumber(lot))), ...lots.filter(hasWords)])];
}
