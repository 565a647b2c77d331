/** Takes the place of the bid controls while a lot does not ship to the user's address. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Wallet } from '../../core/payments';
import { t } from '../../i18n';
import { getWallet } from '../../net/payments';
import { renew } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { Dialog } from '../kit/dialog';
import { ErrorLine } from '../kit/states';
import { WalletAddressEditor } from '../orders/addresseditor';

export function Unserved(): VNode {
  const [editing, setEditing] = useState<Wallet | undefined>(undefined);
  const { isBusy, problem, run } = useSingleAction();
  const open = () => run(async () => setEditing(await getWallet()));
  const finish = () =>
    run(async () => {
      await renew(true);
      setEditing(undefined);
    });
  return (
    <>
      <button type="button" class="button big soft" data-testid="unserved" aria-disabled={isBusy} onClick={open}>
        {t('zones.changeToBid')}
      </button>
      <ErrorLine problem={problem} />
      {editing && (
        <Dialog title={t('wallet.address')} testId="change-destination" onClose={() => setEditing(undefined)}>
          <WalletAddressEditor record={editing} submitLabel={t('wallet.saveAddress')} onSaved={finish} />
        </Dialog>
      )}
    </>
  );
}
