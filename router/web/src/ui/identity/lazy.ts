/** The public views of identities. Only a site that has some downloads them. */
import { withStrings } from '../../i18n';
import { lazy } from '../kit/lazy';

const load = () => withStrings(import('./details'), 'identity');

export const OperatorDetails = lazy(async () => (await load()).OperatorDetails);
export const SellerDetails = lazy(async () => (await load()).SellerDetails);
