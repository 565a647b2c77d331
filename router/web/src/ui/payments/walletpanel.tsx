/** The account page's saved address and card. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { addressLines } from '../../core/address';
import { cardLabel, type Wallet, type WalletItem, withParameter } from '../../core/payments';
import { CARD_RETURN } from '../../core/routes';
import { t } from '../../i18n';
import { getWallet, removeAddress, removeCard, startCardSetup } from '../../net/payments';
import { renew } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { explainOutdated, type Facts } from '../../state/outdated';
import { usePolling } from '../../state/polling';
import { usePaymentSetup } from '../../state/payments';
import { useOnReturn } from '../../state/returning';
import { CreditCard, Trash, Truck } from '../icons';
import { Confirm, Dialog } from '../kit/dialog';
import { ErrorLine } from '../kit/states';
import { WalletAddressEditor } from '../orders/addresseditor';
import { SimulatedNotice } from './parts';
import { recheckCard } from './savedcard';

const POLL_MS = 60_000;

const addressOf = ({ address }: Wallet): string | undefined =>
  address ? [address.name, ...addressLines(address)].join(', ') : undefined;
const factsOf = (wallet: Wallet): Facts => ({ [t('wallet.address')]: addressOf(wallet) });

export function WalletPanel(): VNode | null {
  const canSaveCard = usePaymentSetup()?.saves_cards;
  const { data: wallet, setData: setWallet, reload } = usePolling(POLL_MS, getWallet, []);
  useOnReturn(reload);
  const [isEditing, setEditing] = useState(false);
  const [removing, setRemoving] = useState<{ item: WalletItem; shown: Wallet } | undefined>(undefined);
  const { isBusy, problem, run } = useSingleAction();
  if (!wallet) return null;
  const { card } = wallet;
  const apply = async (changed: Wallet): Promise<Wallet> => {
    await renew(true);
    setWallet(changed);
    setEditing(false);
    return changed;
  };
  const addCard = () =>
    run(async () => location.assign(await startCardSetup(withParameter('/me', CARD_RETURN, 'page'))));
  const remove = (item: WalletItem, shown: Wallet) => {
    setRemoving(undefined);
    const outdated = explainOutdated(shown, () => getWallet().then(apply), factsOf);
    const send = (): Promise<Wallet> =>
      item === 'card' ? recheckCard(shown, setWallet).then(removeCard) : removeAddress(shown.etag).catch(outdated);
    run(() => send().then(apply).finally(reload));
  };
  const row = (item: WalletItem, icon: VNode, value: string | undefined, onEdit: () => void) => (
    <div class="setting" data-testid={`wallet-${item}`} data-saved={value !== undefined}>
      {icon}
      <p class="setting-text">
        {t(`wallet.${item}`)}
        <span class="hint">{value ?? t('wallet.notSaved')}</span>
      </p>
      <button
        type="button"
        class="button soft small"
        data-action="edit"
        aria-label={`${t(value ? 'address.change' : 'wallet.add')}: ${t(`wallet.${item}`)}`}
        aria-disabled={isBusy}
        onClick={onEdit}
      >
        {t(value ? 'address.change' : 'wallet.add')}
      </button>
      {value && (
        <button
          type="button"
          class="icon-button"
          data-action="remove"
          aria-label={`${t('wallet.remove')}: ${t(`wallet.${item}`)}`}
          onClick={() => setRemoving({ item, shown: wallet })}
        >
          <Trash />
        </button>
      )}
    </div>
  );
  return (
    <section class="panel stack" data-testid="wallet">
      <div>
        <h2>{t(canSaveCard ? 'wallet.panel' : 'wallet.panel.address')}</h2>
        <p class="muted small">{t(canSaveCard ? 'wallet.consent' : 'wallet.addressText')}</p>
      </div>
      <div class="wallet-rows">
        {row('address', <Truck />, addressOf(wallet), () => setEditing(true))}
        {(canSaveCard || card) && row('card', <CreditCard />, card ? cardLabel(card) : undefined, addCard)}
      </div>
      {canSaveCard && <SimulatedNotice />}
      <ErrorLine problem={problem} />
      {isEditing && (
        <Dialog title={t('wallet.address')} onClose={() => setEditing(false)}>
          <WalletAddressEditor
            record={wallet}
            submitLabel={t('wallet.saveAddress')}
            onSaved={(saved) => run(() => apply(saved))}
          />
        </Dialog>
      )}
      {removing && (
        <Confirm
          danger
          title={t(`wallet.ask.${removing.item}`)}
          text={t('wallet.removeText')}
          yes={t('wallet.remove')}
          onYes={() => remove(removing.item, removing.shown)}
          onNo={() => setRemoving(undefined)}
        />
      )}
    </section>
  );
}
