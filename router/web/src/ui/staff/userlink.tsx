/** A user's name, which leads to that user in the staff tools. */
import type { VNode } from 'preact';
import { isGuest, isMember } from '../../core/names';
import { partyName, userName } from '../kit/names';

export function UserLink({ id, name }: { id: string; name?: string }): VNode {
  if (!isMember(id) && !isGuest(id)) return <span>{userName(id, name)}</span>;
  return <a href={`/staff?tab=users&q=${id}`}>{partyName(id, name)}</a>;
}
