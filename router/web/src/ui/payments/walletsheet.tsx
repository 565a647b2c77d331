/** The sheet in which a buyer saves an address and a card without leaving the show. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { addressLines } from '../../core/address';
import { missingItem, type Wallet, type WalletItem, withParameter } from '../../core/payments';
import { CARD_RETURN } from '../../core/routes';
import { pathWithLot } from '../../core/sheets';
import { t } from '../../i18n';
import { openHostedPage } from '../../net/hostedpage';
import { getWallet, startCardSetup } from '../../net/payments';
import { renew } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { usePolling } from '../../state/polling';
import { useOnReturn } from '../../state/returning';
import { announce } from '../announce';
import { CreditCard, Shield, Truck } from '../icons';
import { Dialog } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';
import { WalletAddressEditor } from '../orders/addresseditor';
import { SimulatedNotice, Waiting } from './parts';

const POLL_MS = 4_000;

interface WalletSheetProps {
  needs: WalletItem;
  /** Called once the access token says that the user is ready to bid. */
  onDone: () => void;
  onClose: () => void;
}

export function WalletSheet({ needs, onDone, onClose }: WalletSheetProps): VNode {
  const { data: wallet, setData: setWallet, hasFailed, reload } = usePolling(POLL_MS, getWallet, []);
  const [isEditing, setEditing] = useState(false);
  useOnReturn(reload);
  const missing = wallet && missingItem(wallet, needs);
  const isComplete = wallet !== undefined && missing === undefined;
  useEffect(() => {
    if (!isComplete) return;
    void renew(true).then(() => {
      // A toast would cover the price, and the bid button that appears says the same.
      announce(t('wallet.ready'));
      return onDone();
    });
  }, [isComplete]);
  const showSaved = (saved: Wallet): void => {
    setWallet(saved);
    setEditing(false);
  };
  const step = missing && isEditing ? 'address' : missing;
  return (
    <Dialog title={t('wallet.title')} testId="wallet-sheet" onClose={onClose}>
      {!step && (hasFailed ? <WarningBanner text={t('wallet.loadFailed')} /> : <SkeletonRows count={2} />)}
      {step && needs === 'card' && (
        <h3 class="wallet-step" aria-live="polite">
          {t(`wallet.step.${step}`)}
        </h3>
      )}
      {step === 'address' && wallet && (
        <WalletAddressEditor
          record={wallet}
          submitLabel={t(needs === 'card' ? 'wallet.continue' : 'wallet.saveAddress')}
          onSaved={showSaved}
        >
          <p class="muted">{t('wallet.addressText')}</p>
        </WalletAddressEditor>
      )}
      {step === 'card' && wallet && <CardStep wallet={wallet} onEditAddress={() => setEditing(true)} />}
    </Dialog>
  );
}

const returnPath = (isNewTab: boolean): string =>
  isNewTab
    ? withParameter('/me', CARD_RETURN, 'tab')
    : withParameter(pathWithLot(location.pathname, location.search), CARD_RETURN, 'page');

function CardStep({ wallet: { address }, onEditAddress }: { wallet: Wallet; onEditAddress: () => void }): VNode {
  const [isOpen, setOpen] = useState(false);
  const { isBusy, problem, run } = useSingleAction();
  const open = () =>
    run(async () =>
      setOpen(
        (await openHostedPage((isNewTab) => startCardSetup(returnPath(isNewTab)), t('ui.loading'))) !== undefined,
      ),
    );
  return (
    <>
      <ul class="wallet-facts">
        <li>
          <CreditCard />
          <p data-testid="consent">{t('wallet.consent')}</p>
        </li>
        <li>
          <Shield />
          <p>{t('wallet.secure')}</p>
        </li>
        {address && (
          <li>
            <Truck />
            <p class="clamp">{[address.name, ...addressLines(address)].join(', ')}</p>
            <button type="button" class="link" onClick={onEditAddress}>
              {t('address.change')}
            </button>
          </li>
        )}
      </ul>
      <SimulatedNotice />
      {isOpen && <Waiting text={t('wallet.waiting')} />}
      <ErrorLine problem={problem} />
      <GuardedButton
        class={isOpen ? 'button big soft' : 'button big'}
        data-testid="add-card"
        aria-disabled={isBusy}
        onClick={open}
      >
        {t(isOpen ? 'wallet.reopen' : 'wallet.addCard')}
      </GuardedButton>
    </>
  );
}
