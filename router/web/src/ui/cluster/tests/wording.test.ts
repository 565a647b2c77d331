import { expect, it } from 'vitest';
import { loadLang, withStrings } from '../../../i18n';
import { translateReport } from '../wording';

it.each([
  ['en', 'node 4 joins', 'Node 4 joined'],
  ['ko', 'node 4 joins', '노드 4 추가'],
  ['en', 'shard 3: from node 1 to node 4 for m-ce80', 'Shard 3 was moved from node 1 to node 4'],
  ['en', 'Test ID is unavailable: new logins fail', 'Test ID is unavailable, so nobody can sign in with it.'],
  ['en', 'shards 1, 4: cannot commit: no quorum', 'Shards without a quorum take no bids: 1, 4'],
  ['en', 'pause c8nbqrec0a', undefined],
  ['en', 'created API token wallboard', undefined],
] as const)('in %s, translates "%s"', async (lang, text, expected) => {
  await withStrings(loadLang(lang), 'cluster');
  expect(translateReport(text)).toBe(expected);
});
