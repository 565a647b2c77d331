/** Checks a typed pre-bid against its lot. */
import { type ParsedMoney, parseMoney } from './money';
import type { Auction } from './types';

export type CheckedPreBid = ParsedMoney | { ok: false; why: 'low' | 'buy_now' };

/** A pre-bid must stay below the buy-now price, or the lot would close as it opens. */
export function checkPreBid(text: string, lot: Pick<Auction, 'currency' | 'min_next_bid' | 'buy_now'>): CheckedPreBid {
  const parsed = parseMoney(text, lot.currency);
  if (!parsed.ok) return parsed;
  if (parsed.minor < lot.min_next_bid) return { ok: false, why: 'low' };
  return lot.buy_now != null && parsed.minor >= lot.buy_now ? { ok: false, why: 'buy_now' } : parsed;
}
