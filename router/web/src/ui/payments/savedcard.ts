/** A charge or a removal applies to whichever card is saved, and another device may have replaced it. */
import { cardLabel, type Wallet } from '../../core/payments';
import { t } from '../../i18n';
import { getWallet } from '../../net/payments';
import type { Facts } from '../../state/outdated';
import { recheck } from '../../state/recheck';

const factsOf = ({ card }: Wallet): Facts => ({ [t('wallet.card')]: card ? cardLabel(card) : '' });

/** Fails with the difference unless the saved card is still that of `shown`. */
export const recheckCard = (shown: Wallet, onOutdated: (current: Wallet) => void): Promise<void> =>
  recheck(shown, { load: getWallet, onOutdated, factsOf });
