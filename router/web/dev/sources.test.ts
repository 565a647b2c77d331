// Rules for src/ that neither the compiler nor the linter checks.
import { expect, it } from 'vitest';
import { sources } from './sources';

const filesWith = (pattern: RegExp) => sources.filter(({ text }) => pattern.test(text)).map(({ path }) => path);

it('uses Web Storage only through storage.ts, which tolerates its absence', () => {
  expect(filesWith(/\b(local|session)Storage[.[)]/)).toEqual(['storage.ts']);
});

it('gives every option a value, because its text may be translated', () => {
  expect(filesWith(/<option(?![^>]* value=)/)).toEqual([]);
});
