// A problem's `detail` is English prose that the server may reword. Pages branch on `code`, `field` and `cause`.
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

const SOURCE = new URL('../src/', import.meta.url);
const TEXT = String.raw`(?:\bdetail|\brefusal(?:\.why)?|(?:problem|caught|denial|error)\)?\??\.(?:message|title))\b`;
const SEARCHED = String.raw`${TEXT}(?: \?\? ''\))?\??\.(?:includes|startsWith|endsWith|match|indexOf|split)\(`;
const MATCHED = new RegExp(String.raw`${SEARCHED}|\.(?:exec|test)\([^)]*${TEXT}|${TEXT} [=!]== ['"]`);

it('never tells refusals apart by their text', () => {
  const offenders = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })
    .filter((path) => /\.tsx?$/.test(path) && !path.includes('tests/'))
    .filter((path) => MATCHED.test(readFileSync(new URL(path, SOURCE), 'utf8')));
  expect(offenders).toEqual([]);
});
