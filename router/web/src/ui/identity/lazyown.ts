/** A seller's own identity form. It needs the `pages` strings, so it is apart from the views that a room loads. */
import { withStrings } from '../../i18n';
import { lazy } from '../kit/lazy';

export const OwnIdentity = lazy(async () => (await withStrings(import('./own'), 'identity')).OwnIdentity);
