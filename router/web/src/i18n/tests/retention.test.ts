import { expect, it } from 'vitest';
import { lang } from '..';
import { retentionPeriod } from '../retention';

it.each([
  ['en', 1_827, '5 years'],
  ['en', 1_825, '5 years'],
  ['en', 366, '1 year'],
  ['en', 400, '400 days'],
  ['en', 1, '1 day'],
  ['en', 0, '0 days'],
  ['ko', 1_827, '5년'],
  ['ko', 90, '90일'],
] as const)('in %s, %i days are %s', (language, days, expected) => {
  lang.value = language;
  expect(retentionPeriod(days)).toBe(expected);
});
