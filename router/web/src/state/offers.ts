/** Fetches the details of a second-chance offer, which a summary only names. Most pages never load this chunk. */
import { isSecondChance } from '../core/order';
import type { ServerMessage } from '../core/types';
import { getAuction, getOrder, ignoreNotFound } from '../net/api';

export type Notice = Omit<Extract<ServerMessage, { t: 'notice' }>, 't' | 'user'>;

/** The notice of a second-chance offer, if it still stands. */
export async function fetchOffer(a: string, me: string): Promise<Notice[]> {
  const order = await getOrder(a, 'bidder').catch(ignoreNotFound);
  if (!isSecondChance(order, me)) return [];
  const { title, currency } = await getAuction(a, 'bidder');
  const key = `offered/${a}/${order.offer}`;
  return [{ key, kind: 'offered', topic: 'payments', a, title, price: order.amount, currency }];
}
