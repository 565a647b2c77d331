/**
 * Reads a seller's balance, ledger and statement as of one moment. They are separate requests, so the ledger's last entry
 * is read before and after the other two, as in a seqlock.
 */
import type { LedgerPage, SellerBalance, SellerStatement } from './books';

const ATTEMPTS = 4;

export interface BooksSnapshot {
  balance: SellerBalance;
  /** A page of one entry, so its `next` names the last entry. */
  ledger: LedgerPage;
  /** The page with the summary. `failed` if it could not be read, or the ledger changed during every attempt. */
  statement: SellerStatement | 'failed';
}

export interface BooksSources {
  balance: () => Promise<SellerBalance>;
  ledger: () => Promise<LedgerPage>;
  statement: () => Promise<SellerStatement>;
}

/** The statement of `previous` is kept for as long as the ledger has no new entry. */
export async function readSnapshot(sources: BooksSources, previous?: BooksSnapshot): Promise<BooksSnapshot> {
  let before = previous?.ledger ?? (await sources.ledger());
  let known = previous?.statement === 'failed' ? undefined : previous?.statement;
  for (let attempt = 1; ; attempt += 1) {
    const [balance, statement] = await Promise.all([
      sources.balance(),
      known ?? sources.statement().catch(() => 'failed' as const),
    ]);
    const ledger = await sources.ledger();
    if (ledger.next === before.next) return { balance, ledger, statement };
    if (attempt === ATTEMPTS) return { balance, ledger, statement: 'failed' };
    before = ledger;
    known = undefined;
  }
}
