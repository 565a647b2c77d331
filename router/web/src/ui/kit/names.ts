/** The name to show for a user. */
import { isMember } from '../../core/names';
import { t } from '../../i18n';
import { shownName } from '../../state/names';

/** Prefers the name that came with the response, then a name learned earlier. The server sends a guest's id if it knows no name. */
export const userName = (id: string, given?: string | null): string => (given !== id && given) || (shownName(id) ?? t(isMember(id) ? 'user.member' : 'user.guest'));
