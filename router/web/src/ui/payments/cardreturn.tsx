/** Finishes saving a card when the processor's page has sent the buyer back. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { cardLabel, withParameter } from '../../core/payments';
import { CARD_RETURN } from '../../core/routes';
import { t } from '../../i18n';
import { getWallet } from '../../net/payments';
import { hasAccount, renew } from '../../net/session';
import { navigate } from '../../state/navigation';
import { Dialog } from '../kit/dialog';
import { toast } from '../kit/toast';

async function finishSetup(): Promise<string> {
  const wallet = hasAccount.peek() ? await getWallet().catch(() => undefined) : undefined;
  if (!wallet) return t('wallet.unconfirmed');
  if (!wallet.card) return t('wallet.noCardAdded');
  await renew(true);
  return t('wallet.cardSaved', { card: cardLabel(wallet.card) });
}

export function CardReturn(): VNode | null {
  const [outcome, setOutcome] = useState<string | undefined>(undefined);
  useEffect(() => {
    const isOwnTab = new URLSearchParams(location.search).get(CARD_RETURN) === 'tab';
    navigate(withParameter(location.pathname + location.search, CARD_RETURN, undefined), { replace: true });
    void finishSetup().then((text) => {
      if (!isOwnTab) return toast(text);
      setOutcome(text);
      // The show is in the tab behind this one. The dialog is for browsers that refuse to close a tab.
      return window.close();
    });
  }, []);
  if (outcome === undefined) return null;
  return (
    <Dialog title={outcome} testId="card-return" onClose={() => setOutcome(undefined)}>
      <p class="muted">{t('wallet.closeTab')}</p>
    </Dialog>
  );
}
