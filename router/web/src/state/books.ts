/** A seller's balance and the statement of a chosen month. One poll reads both, so they always change together. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { monthBefore, type MonthQuery, type SellerBalance, standardOffset } from '../core/books';
import { type BooksSnapshot, readSnapshot } from '../core/snapshot';
import { getBalance, getLedgerHead, getStatementSummary } from '../net/books';
import { usePolling } from './polling';

const POLL_MS = 15_000;
/** Ten years, which covers the usual periods for keeping accounts. */
const MONTHS_OFFERED = 120;

export interface MonthChoice {
  query: MonthQuery;
  /** Differs between any two queries. */
  key: string;
  /** The current month is first. */
  months: string[];
  localOffset: number;
  setMonth: (month: string) => void;
  setOffset: (minutes: number) => void;
}

export function useMonthChoice(): MonthChoice {
  const [now] = useState(() => new Date());
  const localOffset = standardOffset(now.getFullYear());
  const [offset, setOffset] = useState(localOffset);
  const months = Array.from({ length: MONTHS_OFFERED }, (_, back) => monthBefore(now.getTime(), offset, back));
  const [chosen, setMonth] = useState('');
  const month = months.includes(chosen) ? chosen : monthBefore(now.getTime(), offset, 0);
  const query = { month, utc_offset_minutes: offset };
  return { query, key: `${month} ${offset}`, months, localOffset, setMonth, setOffset };
}

export interface SellerBooks {
  /** `undefined` for the signed-in seller. */
  seller: string | undefined;
  month: MonthChoice;
  balance: SellerBalance | undefined;
  ledger: BooksSnapshot['ledger'] | undefined;
  /** `undefined` until the chosen month has loaded. */
  statement: BooksSnapshot['statement'] | undefined;
  hasFailed: boolean;
  /** Shows the response of a decision, and withholds the statement until it has been read again. */
  setBalance: (balance: SellerBalance) => void;
}

interface MonthSnapshot extends BooksSnapshot {
  /** `undefined` if the statement is outdated. */
  monthKey: string | undefined;
}

/** `seller` is fixed for the component's life: give the component a `key` to change it. */
export function useSellerBooks(seller: string | undefined, pollMs = POLL_MS): SellerBooks {
  const month = useMonthChoice();
  // The polls keep their first `load`, and a new one would clear the balance.
  const latest = useRef<{ month: MonthChoice; data?: MonthSnapshot | undefined }>({ month });
  const load = async (signal: AbortSignal): Promise<MonthSnapshot> => {
    const { key, query } = latest.current.month;
    const previous = latest.current.data;
    const sources = {
      balance: () => getBalance(seller, signal),
      ledger: () => getLedgerHead(seller, signal),
      statement: () => getStatementSummary(seller, query, signal),
    };
    return { ...(await readSnapshot(sources, previous?.monthKey === key ? previous : undefined)), monthKey: key };
  };
  const { data, setData, hasFailed, reload } = usePolling(pollMs, load, []);
  latest.current = { month, data };
  const isOutdated = data !== undefined && data.monthKey !== month.key;
  useEffect(() => {
    if (isOutdated) reload();
  }, [isOutdated, month.key, data]);
  const missing = hasFailed ? 'failed' : undefined;
  return {
    seller,
    month,
    balance: data?.balance,
    ledger: data?.ledger,
    statement: data && !isOutdated ? data.statement : missing,
    hasFailed,
    setBalance: (balance) => data && setData({ ...data, balance, monthKey: undefined }),
  };
}
