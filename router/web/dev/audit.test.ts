// The staff's page shows a sentence or a setting that it does not know in English, with raw ids.
import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { audit } from '../src/i18n/en/audit';

const ROOT = new URL('../../../', import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, ROOT), 'utf8');
const sources = globSync('router/edge/*/src/**/*.rs', { cwd: ROOT }).map(
  (path) => read(path).split('#[cfg(test)]\nmod tests')[0] ?? '',
);
const literals = (pattern: RegExp): string[] =>
  sources.flatMap((source) => [...source.matchAll(pattern)].map(([, text = '']) => text));

it('knows every sentence that the server writes', () => {
  const known = Object.entries(audit)
    .filter(([key]) => key.startsWith('audit.did.'))
    .map(([, text]) => text.replace('{amount}', '1 minor units of KRW'))
    .flatMap((text) => ['sales.csv', 'orders.csv', 'parcels.xlsx'].map((file) => text.replace('{id}', file)));
  const isKnown = (template: string): boolean => {
    const source = template
      .replace(/[().[\]]/g, String.raw`\$&`)
      .replaceAll('{}/{}', '{}')
      .replaceAll('{}', '.+');
    const pattern = new RegExp(`^${source}(?: in the chat of .+)?$`);
    return known.some((sentence) => pattern.test(sentence));
  };
  const templates = literals(/sentence!\(\s*"([^"]+)"/g);
  expect(templates.length).toBeGreaterThan(100);
  expect(templates.filter((template) => !isKnown(template))).toEqual([]);
});

interface Schema {
  $ref?: string;
  properties?: Record<string, Schema>;
  items?: Schema;
  oneOf?: Schema[];
}

it('has a label for every detail and every setting', () => {
  const { schemas } = (JSON.parse(read('docs/openapi.json')) as { components: { schemas: Record<string, Schema> } })
    .components;
  const fieldsOf = (schema?: Schema): string[] => {
    if (!schema) return [];
    const referred = schemas[schema.$ref?.split('/').at(-1) ?? ''];
    const nested = [referred, schema.items, ...(schema.oneOf ?? []), ...Object.values(schema.properties ?? {})];
    return [...Object.keys(schema.properties ?? {}), ...nested.flatMap(fieldsOf)];
  };
  const forms = ['SiteSettings', 'SiteIdentity', 'SiteShipping', 'PresetSettings'];
  const names = [...forms.flatMap((name) => fieldsOf(schemas[name])), ...literals(/\.with\(\s*"(\w+)",/g)];
  expect(names).toEqual(expect.arrayContaining(['rate_ppm', 'outcome']));
  const shown = names.filter((name) => !['etag', 'revision'].includes(name));
  expect(shown.filter((name) => !(`audit.field.${name}` in audit))).toEqual([]);
});
