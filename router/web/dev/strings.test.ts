// A room and the live studio do not load the `pages` strings, so they would show their keys instead.
import { existsSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { pages } from '../src/i18n/en/pages';
import { selling } from '../src/i18n/en/selling';

/** The source of the modules that the `entries` can load without `withStrings(…, 'pages')`. */
function sourceOf(entries: string[]): string {
  const sources = new Map<string, string>();
  const visit = (module: URL): void => {
    const file = ['.ts', '.tsx'].map((extension) => new URL(module.href + extension)).find(existsSync);
    if (!file || sources.has(file.href) || file.href.endsWith('/openapi.ts')) return;
    const source = readFileSync(file, 'utf8');
    sources.set(file.href, source);
    for (const [line, path = ''] of source.matchAll(/(?:from |import\()'(\.[^']+)'.*/g))
      if (!line.includes("'pages'") && !path.startsWith('./pages/')) visit(new URL(path, file));
  };
  for (const entry of ['main', ...entries]) visit(new URL(`../src/${entry}`, import.meta.url));
  return [...sources.values()].join('');
}

it.each([
  ['room', ['pages/room', 'pages/show'], { ...pages, ...selling }, ['room.bidNow', 'room.bids.one', 'video.stalled']],
  ['live studio', ['pages/studioshow'], pages, ['studio.title', 'golive.payouts.text']],
])('keeps the strings of other pages out of the %s', (_, entries, unloaded, used) => {
  const source = sourceOf(entries);
  const prefixes = [...source.matchAll(/`([a-z]+\.[\w.]*)\$\{/g)].map(([, prefix = '']) => prefix);
  const isUsed = (key: string) =>
    source.includes(`'${key.replace(/\.one$/, '')}'`) || prefixes.some((prefix) => key.startsWith(prefix));
  expect([...used, 'chat.unpin'].every(isUsed)).toBe(true);
  expect(Object.keys(unloaded).filter(isUsed)).toEqual([]);
});
