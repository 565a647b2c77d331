import { expect, test } from 'vitest';
import { Refused } from '../../net/client';
import { Creation } from '../creation';

const LOST = new Refused({ code: 'unavailable', title: '', status: 0 });
const INVALID = new Refused({ code: 'invalid', title: '', status: 422 });

/** A server that stores a title by its key, and refuses an empty one. `loses` names the call whose responses are lost. */
function setUp() {
  const titles = new Map<string, string>();
  const network: { loses?: 'create' | 'edit' | undefined } = {};
  const respond = (call: 'create' | 'edit', key: string, title: string): string => {
    if (title !== '') titles.set(key, title);
    if (network.loses === call) throw LOST;
    if (title === '') throw INVALID;
    return key;
  };
  const creation = new Creation<string, string>(
    async (title, key) => respond('create', key, titles.get(key) ?? title),
    async (key, title) => respond('edit', key, title),
  );
  const lose = async (call: 'create' | 'edit', title: string) => {
    network.loses = call;
    await expect(creation.submit(title)).rejects.toBe(LOST);
    network.loses = undefined;
  };
  return { creation, lose, stored: () => [...titles.values()] };
}

test('a repeated submission creates one record', async () => {
  const { creation, lose, stored } = setUp();
  await lose('create', 'Jar');
  await creation.submit('Jar');
  expect(stored()).toEqual(['Jar']);
});

test('a correction edits the record, also after a refused one', async () => {
  const { creation, lose, stored } = setUp();
  await lose('create', 'Jar');
  await expect(creation.submit('')).rejects.toBe(INVALID);
  await creation.submit('Cup');
  expect(stored()).toEqual(['Cup']);
});

test('a correction without a response can be taken back', async () => {
  const { creation, lose, stored } = setUp();
  await lose('create', 'Jar');
  await lose('edit', 'Cup');
  await creation.submit('Jar');
  expect(stored()).toEqual(['Jar']);
});

test('a request that turns out to be refused does not hold up its correction', async () => {
  const { creation, lose, stored } = setUp();
  await lose('create', '');
  await creation.submit('Jar');
  expect(stored()).toEqual(['Jar']);
});
