// Checks the paths in the app's strings against the deprecated operations of the OpenAPI document.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { sources } from './sources';

type PathItem = Record<string, { deprecated?: boolean }>;

const OPENAPI = new URL('../../../docs/openapi.json', import.meta.url);
const paths: Record<string, PathItem> = JSON.parse(readFileSync(OPENAPI, 'utf8')).paths;

/** Replaces each `{name}` and `${expression}` with `*`. */
const maskParameters = (text: string): string => text.replace(/\$\{[^{}]*\}|\{\w+\}/g, '*');

/** A string that starts with an expression, as `${uploadUrl}/presign` does, is compared with the route's end. */
function matches(used: string, route: string): boolean {
  const masked = maskParameters(route);
  return used.startsWith('*') ? `*${masked}`.endsWith(used) : masked === used;
}

/** The deprecated routes that a source text names. A string that also fits a current route is not reported. */
function deprecatedRoutesIn(text: string): string[] {
  const strings = maskParameters(text).match(/(?<=['"`])\*?\/[\w*./-]+/g) ?? [];
  return strings.flatMap((used) => {
    const routes = Object.keys(paths).filter((route) => matches(used, route));
    return routes.every((route) => Object.values(paths[route]).some(({ deprecated }) => deprecated)) ? routes : [];
  });
}

it('calls no deprecated operation', () => {
  const handWritten = sources.filter(({ path }) => path !== 'core/openapi.ts');
  const calls = handWritten.flatMap(({ path, text }) => deprecatedRoutesIn(text).map((route) => `${path}: ${route}`));
  expect(calls).toEqual([]);
});

it.each([
  ["ask('get', '/api/v1/admin/people/{id}', {})", '/api/v1/admin/people/{id}'],
  ['call(`/api/v1/auctions/${encodeURIComponent(id)}/goods`)', '/api/v1/auctions/{id}/goods'],
  ['fetch(`${origin()}/api/v1/people?id=${id}`)', '/api/v1/people'],
  ['fetch(`${uploadUrl}/door`)', '/api/v1/uploads/{upload}/door'],
  ['<img src={`/goods/${id}/cover`} />', '/goods/{id}/cover'],
])('finds the deprecated route in %s', (text, route) => {
  expect(deprecatedRoutesIn(text)).toEqual([route]);
});
