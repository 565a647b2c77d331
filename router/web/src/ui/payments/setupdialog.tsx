/** Completes one step of the seller's checklist without leaving the studio. */
import type { VNode } from 'preact';
import type { SellerSettings } from '../../core/order';
import type { SetupStep } from '../../core/payments';
import { t } from '../../i18n';
import { site } from '../../state/branding';
import { usePaymentSetup } from '../../state/payments';
import type { SellerSetup } from '../../state/sellersetup';
import { OwnIdentity } from '../identity/lazyown';
import { Dialog } from '../kit/dialog';
import { SellerSettingsForm } from '../orders/settings';
import { BankAccountSetup, Onboarding } from './payoutaccount';

export function SetupDialog({
  step,
  setup,
  keepsPage = false,
  onClose,
}: {
  step: SetupStep['name'];
  setup: SellerSetup;
  keepsPage?: boolean;
  onClose: () => void;
}): VNode {
  const saved = (settings: SellerSettings) => {
    onClose();
    setup.setSettings(settings);
  };
  const paysByFile = usePaymentSetup()?.payouts === 'bank_file';
  const savedAccount = (): void => {
    onClose();
    setup.reloadPayouts();
  };
  if (step === 'identity') {
    const rules = site.value.identity?.sellers;
    const close = (): void => {
      onClose();
      setup.reloadIdentity();
    };
    return (
      <Dialog title={t('golive.title')} class="setup-dialog" testId="setup-dialog" onClose={close}>
        {rules && <OwnIdentity rules={rules} />}
      </Dialog>
    );
  }
  return (
    <Dialog
      title={t(step === 'payouts' ? 'payouts.title' : 'sales.tab.settings')}
      class="setup-dialog"
      testId="setup-dialog"
      onClose={onClose}
    >
      {step === 'payouts' && paysByFile ? (
        <BankAccountSetup onSaved={savedAccount} />
      ) : step === 'payouts' ? (
        <Onboarding status={setup.payouts} keepsPage={keepsPage} />
      ) : (
        <SellerSettingsForm settings={setup.settings} currencies={setup.currencies} onSaved={saved} />
      )}
    </Dialog>
  );
}
