/** What a bidder is told about a bid. */
import type { Bid } from '../core/bids';
import { money, reason, t } from '../i18n';

export const refusalCode = (bid: Bid): string | undefined =>
  bid.status === 'refused' ? (bid.problem?.code ?? bid.verdict?.code ?? undefined) : undefined;

/** Why an accepted bid did not take the lead. A higher max bid would have raised the price above it. */
export function answeredText({ verdict, amount }: Bid, me: string | undefined): string | undefined {
  if (!verdict?.ok || !verdict.leader || verdict.leader === me) return undefined;
  return t(verdict.price > amount ? 'room.answered' : 'room.tied');
}

/** A bid's state in full, for when its lot's controls are gone. */
export function verdictText(bid: Bid, currency: string): string {
  const amount = money(bid.amount, currency);
  if (bid.status === 'sending') return t('room.resending', { amount });
  if (bid.status === 'accepted') return t(bid.max ? 'room.maxIn' : 'room.accepted', { amount });
  return `${t('room.notPlaced', { amount })} ${reason(refusalCode(bid), bid.problem)}`;
}
