/** Parses what an operator types into the site's settings, and the text of a hosted document. */

const MAX_COMMISSION_BPS = 5_000;
const MAX_SLUG_LENGTH = 28;

/** A percentage in hundredths of a percent: `null` if the text is empty, and `undefined` if it is invalid. */
export function parseCommission(text: string): number | null | undefined {
  const typed = text.normalize('NFKC').trim();
  if (typed === '') return null;
  const [, whole, fraction = ''] = /^(\d{1,2})(?:[.,](\d{1,2}))?\s*%?$/.exec(typed) ?? [];
  const bps = Number(whole) * 100 + Number(fraction.padEnd(2, '0'));
  return bps <= MAX_COMMISSION_BPS ? bps : undefined;
}

/** The distinct codes in a list, or `undefined` if one is not three letters. */
export function parseCurrencies(text: string): string[] | undefined {
  const codes = text
    .normalize('NFKC')
    .toUpperCase()
    .split(/[\s,;/]+/)
    .filter(Boolean);
  return codes.every((code) => /^[A-Z]{3}$/.test(code)) ? [...new Set(codes)] : undefined;
}

/** `#rrggbb`: `null` if the text is empty, and `undefined` if it is invalid. */
export function parseAccent(text: string): string | null | undefined {
  const digits = text.trim().toLowerCase().replace(/^#/, '');
  if (digits === '') return null;
  if (!/^([0-9a-f]{3}){1,2}$/.test(digits)) return undefined;
  return `#${digits.length === 3 ? digits.replace(/./g, '$&$&') : digits}`;
}

/**
 * Gives each category without an id one that is made from its name. A name without Latin letters is hashed, because a
 * counter would reuse the id of a removed category, which shows may still have.
 */
export function withCategoryIds<T extends { id: string; name: string }>(categories: readonly T[]): T[] {
  const taken = new Set(categories.map(({ id }) => id));
  return categories.map((category) => {
    if (category.id) return category;
    const words = category.name
      .normalize('NFKD')
      .replace(/\p{M}/gu, '')
      .toLowerCase()
      .match(/[a-z0-9]+/g);
    const hash = [...category.name].reduce((sum, letter) => (sum * 31 + (letter.codePointAt(0) ?? 0)) >>> 0, 0);
    const slug = words?.join('-').slice(0, MAX_SLUG_LENGTH) ?? hash.toString(36);
    let id = slug;
    for (let suffix = 2; taken.has(id); suffix += 1) id = `${slug}-${suffix}`;
    taken.add(id);
    return { ...category, id };
  });
}

export interface TextBlock {
  kind: 'heading' | 'list' | 'paragraph';
  lines: string[];
}

/** Splits a document into blocks. A line that starts with `#` is a heading, and one with `- ` is a list item. */
export function parseDocument(text: string): TextBlock[] {
  const blocks: TextBlock[] = [];
  let open: TextBlock | undefined;
  for (const line of text.split('\n').map((raw) => raw.trim())) {
    const [, marker, content = line] = /^(#+|-)\s+(.+)$/.exec(line) ?? [];
    const kind = marker === undefined ? 'paragraph' : marker === '-' ? 'list' : 'heading';
    if (line === '') open = undefined;
    else if (open?.kind === kind && kind !== 'heading') open.lines.push(content);
    else blocks.push((open = { kind, lines: [content] }));
  }
  return blocks;
}
