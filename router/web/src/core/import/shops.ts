/** What the exports of online shops need: Shopify's variants, and descriptions in HTML. */
import { columnNamed, fold } from './names';
import type { Table } from './tables';

const ENTITIES = new Map(
  Object.entries({
    amp: '&',
    lt: '<',
    gt: '>',
    quot: '"',
    apos: "'",
    nbsp: ' ',
    lsquo: '‘',
    rsquo: '’',
    ldquo: '“',
    rdquo: '”',
    ndash: '–',
    mdash: '—',
    hellip: '…',
    times: '×',
  }),
);
const CODE_POINT_MAX = 0x10ffff;

function decodeEntity(entity: string, name: string): string {
  const code = name.startsWith('#') ? Number(`0${name.slice(1)}`) : NaN;
  return code <= CODE_POINT_MAX ? String.fromCodePoint(code) : (ENTITIES.get(name) ?? entity);
}

/** The text of an HTML description. Any other text, such as "<5 cm", is unchanged. This is not a sanitizer. */
export function withoutHtml(text: string): string {
  if (!/<\/[a-z]\w*>|<(?:br|p|img)\b[^<>]*>|&(?:amp|nbsp);/i.test(text)) return text;
  return text
    .replace(/<(script|style)\b[^]*?(?:<\/\1>|$)|<!--[^]*?(?:-->|$)/gi, '')
    .replace(/<\/?(?:br|p|div|li|tr|h\d)\b[^<>]*>/gi, '\n')
    .replace(/<\/t[dh]>/gi, ' ')
    .replace(/<\/?[a-z][^<>]*>/gi, '')
    .replace(/&(#?\w+);/g, decodeEntity)
    .replace(/\s+/g, (space) => (space.includes('\n') ? '\n' : ' '))
    .trim();
}

/** Shopify has a row for each variant and each further image, and names the product only in the first of them. */
export function withVariants(table: Table): Table {
  const names = table.headings.map((heading) => heading.at(-1) ?? '');
  const matching = (test: (name: string) => boolean): number[] => names.flatMap((name, at) => (test(name) ? [at] : []));
  const [handle] = matching((name) => /^(?:url)?handle$/.test(fold(name)));
  const [title] = matching((name) => fold(name) === 'title');
  if (handle === undefined || title === undefined) return table;
  const options = matching((name) => /^option\dvalue$/.test(fold(name)));
  const own = [title, ...options, ...matching((name) => columnNamed(name) === 'start')];
  const inherited = [title, ...matching((name) => columnNamed(name) === 'description' || fold(name) === 'status')];
  const products = new Map<string | undefined, readonly string[]>();
  const rows = table.rows.flatMap(({ index, cells }) => {
    if (cells[title] && cells[handle]) products.set(cells[handle], cells);
    const product = products.get(cells[handle]);
    if (!product) return [{ index, cells }];
    if (own.every((at) => !cells[at])) return [];
    const filled = cells.map((cell, at) => cell || (inherited.includes(at) ? (product[at] ?? '') : ''));
    const variant = options.map((at) => cells[at]).filter((value) => value && value !== 'Default Title');
    if (variant.length > 0) filled[title] = `${filled[title]} (${variant.join(', ')})`;
    return [{ index, cells: filled }];
  });
  return { ...table, rows };
}
