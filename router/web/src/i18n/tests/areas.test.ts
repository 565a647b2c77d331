import { expect, it } from 'vitest';
import { en } from '../en';
import { areaTables } from './areas';

// Otherwise a text would depend on which pages were opened before.
it('defines each key in one area only', async () => {
  const areas = await areaTables('en');
  const keys = [en, ...areas].flatMap((table) => Object.keys(table)).toSorted();
  expect(keys.filter((key, index) => key === keys[index - 1])).toEqual([]);
});
