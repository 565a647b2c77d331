/** The TypeScript files of src/, tests excepted. */
import { readdirSync, readFileSync } from 'node:fs';

const SRC = new URL('../src/', import.meta.url);
export const sources = readdirSync(SRC, { recursive: true, encoding: 'utf8' })
  .filter((path) => /\.tsx?$/.test(path) && !path.includes('tests/'))
  .map((path) => ({ path, text: readFileSync(new URL(path, SRC), 'utf8') }));
