// Rules for src/ that neither the compiler nor the linter checks.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { version } from '../package.json';
import { sources } from './sources';

const filesWith = (pattern: RegExp) => sources.filter(({ text }) => pattern.test(text)).map(({ path }) => path);

it('uses Web Storage only through storage.ts, which tolerates its absence', () => {
  expect(filesWith(/\b(local|session)Storage[.[)]/)).toEqual(['storage.ts']);
});

it('formats amounts only through `money`, which notices a missing one', () => {
  expect(filesWith(/\bformatMoney\(/)).toEqual(['core/money.ts', 'i18n/index.ts']);
});

it('has the release of the edge that serves it, or it would always be outdated', () => {
  const workspace = readFileSync(new URL('../../../Cargo.toml', import.meta.url), 'utf8');
  expect(/^version = "(.+)"$/m.exec(workspace)?.[1]).toBe(version);
});

it('gives every option a value, because its text may be translated', () => {
  expect(filesWith(/<option(?![^>]* value=)/)).toEqual([]);
});
