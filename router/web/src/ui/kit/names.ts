/** The name to show for a user. */
import { isGuest, isMember } from '../../core/names';
import { t } from '../../i18n';
import { shownName } from '../../state/names';

/** Prefers the name that came with the response, unless the server has only read it, in lowercase, from a guest's id. */
export const userName = (id: string, given?: string | null): string =>
  (given !== id && !id.startsWith(`guest-${given}-`) && given) ||
  (shownName(id) ?? t(isMember(id) ? 'user.member' : 'user.guest'));

/** A guest can type any name, so the label goes first, where truncation keeps it. */
export const withGuestLabel = (id: string, name: string): string =>
  isGuest(id) && name !== t('user.guest') ? t('person.namedGuest', { name }) : name;

/** The name of a party to an order. */
export const partyName = (id: string, given?: string | null): string => withGuestLabel(id, userName(id, given));
