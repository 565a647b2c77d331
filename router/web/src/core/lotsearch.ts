/** Finds lots in a list by number or by words. */
import type { Lot } from './show';

/** `57`, `#57`, `lot 57`, `No. 57` or `57번`. */
const NUMBER = /^(?:lot|no\.?|상품)?\s*#?\s*(\d+)\s*번?$/;

const fold = (text: string): string =>
  text
    .normalize('NFKD')
    .replace(/[\u0300-\u036f]/g, '')
    .normalize()
    .toLowerCase();

/** The lots with the query's number, followed by those whose title or winner has all of its words. */
export function searchLots<T extends Pick<Lot, 'title' | 'number' | 'winner_name'>>(
  lots: readonly T[],
  query: string,
): T[] {
  const text = fold(query).trim();
  if (text === '') return [...lots];
  const [wanted, words] = [Number(NUMBER.exec(text)?.[1]), text.split(/\s+/)];
  const hasWords = ({ title, winner_name: winner }: T) => {
    // Korean titles are spaced in more than one way.
    const searched = fold(`${title}\n${winner ?? ''}`).replaceAll(' ', '');
    return words.every((word) => searched.includes(word));
  };
  return [...new Set([...lots.filter(({ number }) => number === wanted), ...lots.filter(hasWords)])];
}
