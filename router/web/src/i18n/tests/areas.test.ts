import { expect, it } from 'vitest';
import { AREA_TABLES } from '..';
import { en } from '../en';

// Otherwise a text would depend on which pages were opened before.
it('defines each key in one area only', async () => {
  const areas = await Promise.all(Object.values(AREA_TABLES).map((loaders) => loaders.en()));
  const keys = [en, ...areas].flatMap((table) => Object.keys(table)).toSorted();
  expect(keys.filter((key, index) => key === keys[index - 1])).toEqual([]);
});
