/** The name to show for a user. */
import { isGuest, isMember, spelledName } from '../../core/names';
import { t } from '../../i18n';
import { shownName } from '../../state/names';

/** Prefers the name that came with the response. An empty one was erased, even if the user has returned under another. */
export function userName(id: string, given?: string | null): string {
  const name = given == null || given === id ? shownName(id) : spelledName(id, given);
  return name || t(isMember(id) ? 'user.member' : 'user.guest');
}

/** A guest can type any name, so the label goes first, where truncation keeps it. */
export const withGuestLabel = (id: string, name: string): string =>
  isGuest(id) && name !== t('user.guest') ? t('person.namedGuest', { name }) : name;

/** The name of a party to an order. */
export const partyName = (id: string, given?: string | null): string => withGuestLabel(id, userName(id, given));
