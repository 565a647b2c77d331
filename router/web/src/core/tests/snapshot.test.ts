import { expect, it } from 'vitest';
import type { SellerBalance, SellerStatement } from '../books';
import { type BooksSources, readSnapshot } from '../snapshot';

/** Each response names the ledger's length at its time. `posts` says whether an entry precedes a request. */
function books(posts: (request: number) => boolean) {
  const counts = { requests: 0, entries: 0, statements: 0 };
  const position = (): string => {
    counts.requests += 1;
    counts.entries += Number(posts(counts.requests));
    return String(counts.entries);
  };
  const sources: BooksSources = {
    ledger: () => Promise.resolve({ balances: [], items: [], next: position() }),
    balance: () => Promise.resolve({ seller: position() } as SellerBalance),
    statement: () => {
      counts.statements += 1;
      return Promise.resolve({ seller: position() } as SellerStatement);
    },
  };
  return { sources, counts };
}

it.each([1, 2, 3, 4, 5, 6, 7])('reads one moment if an entry is posted before request %i', async (request) => {
  const { sources } = books((next) => next === request);
  const first = await readSnapshot(sources);
  for (const { balance, ledger, statement } of [first, await readSnapshot(sources, first)]) {
    expect(balance.seller).toBe(ledger.next);
    expect(statement).toEqual({ seller: ledger.next });
  }
});

it('keeps the statement while the ledger is unchanged', async () => {
  const { sources, counts } = books(() => false);
  await readSnapshot(sources, await readSnapshot(sources));
  expect(counts.statements).toBe(1);
});

it('shows no statement beside a balance that it may not match', async () => {
  expect((await readSnapshot(books(() => true).sources)).statement).toBe('failed');
});

it('keeps the balance if the statement fails, and reads that again', async () => {
  const { sources } = books(() => false);
  const failed = await readSnapshot({ ...sources, statement: () => Promise.reject(new Error('unavailable')) });
  expect(failed).toMatchObject({ balance: { seller: '0' }, statement: 'failed' });
  expect((await readSnapshot(sources, failed)).statement).toEqual({ seller: '0' });
});
