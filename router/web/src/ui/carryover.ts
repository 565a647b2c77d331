/** Carries what a seller or their moderators do in one room over to the seller's other rooms. */
import type { Auction, House as ChatSettings } from '../core/types';
import { t, withStrings } from '../i18n';
import { chatRules, letIn as setBidderStatus, orderChat as moderateChat, problemOf, removeBids } from '../net/api';
import { changeSellerList, type ListChange } from '../net/moderation';
import type { Hat as SessionRole } from '../net/session';
import { toast } from './kit/toast';
import type { Channel } from '../state/channel';

/**
 * Makes a change in all of a seller's rooms. Returns false if the caller must make it in one room instead: they moderate
 * only that room, or the ban list is full, which shows a notice.
 */
export async function changeInAllRooms(seller: string, change: ListChange, role: SessionRole): Promise<boolean> {
  try {
    await changeSellerList(seller, change, role);
    return true;
  } catch (caught) {
    const { code } = problemOf(caught);
    if (code === 'auth') return false;
    if (code !== 'limit' || change.list !== 'barred') throw caught;
    await withStrings(Promise.resolve(), 'moderation');
    toast(t('lists.notCarried'));
    return false;
  }
}

/** Returns whether the seller's lists have the change. Staff act in one room only. */
async function carryOver(room: Channel, change: ListChange): Promise<boolean> {
  const seller = room.seller.peek();
  const me = room.me.peek()?.id;
  if (seller === undefined || me === undefined) return false;
  const isAllowed =
    me === seller || (change.list === 'words' && room.feed.peek().house?.moderators.includes(me) === true);
  return isAllowed && (await changeInAllRooms(seller, change, room.hat));
}

/** The room comes first, because its ban does not need the seller's shard. */
export async function ban(room: Channel, who: string): Promise<void> {
  const inRoom = setBidderStatus(room.id, who, { status: 'barred' });
  // The room refuses if it has closed, its list is full or staff have banned the user. The seller's list still applies.
  await Promise.allSettled([inRoom]);
  if (!(await carryOver(room, { list: 'barred', value: who, listed: true }))) await inRoom;
}

/** Tries the removal first, because a seller cannot ban a user whom staff have already banned. */
async function removeLead(lot: string, bidder: string): Promise<void> {
  try {
    await removeBids(lot, bidder);
  } catch (caught) {
    if (problemOf(caught).code !== 'wrong_phase') throw caught;
    await setBidderStatus(lot, bidder, { status: 'barred' });
    await removeBids(lot, bidder);
  }
}

/** Bans a lot's leader from all of its seller's rooms, and removes their bids. One who was outbid meanwhile is only banned. */
export async function banAndRemove({ id, seller }: Auction, bidder: string): Promise<void> {
  try {
    await removeLead(id, bidder);
  } catch (caught) {
    if (problemOf(caught).code !== 'stale') throw caught;
    await withStrings(Promise.resolve(), 'moderation');
    if (!(await changeInAllRooms(seller, { list: 'barred', value: bidder, listed: true }, 'seller'))) {
      await setBidderStatus(id, bidder, { status: 'barred' });
    }
    return toast(t('ban.noLongerLeads'));
  }
  await changeInAllRooms(seller, { list: 'barred', value: bidder, listed: true }, 'seller');
}

/** Blocks or unblocks a word, and returns the room's settings. */
export async function setWord(room: Channel, word: string, listed: boolean): Promise<ChatSettings> {
  const isDone = await carryOver(room, { list: 'words', value: word, listed });
  return isDone
    ? chatRules(room.id, room.hat)
    : moderateChat(room.id, { kind: 'ban_word', word, is: listed }, room.hat);
}

export async function setModerator(room: Channel, who: string, listed: boolean): Promise<void> {
  const isDone = await carryOver(room, { list: 'moderators', value: who, listed });
  if (!isDone) await moderateChat(room.id, { kind: 'moderator', who, is: listed }, room.hat);
}
