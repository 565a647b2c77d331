/** Pieces shared by the payment pages. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import { usePaymentSetup } from '../../state/payments';
import '../../styles/payments.css';

/** Renders nothing on a site where real money moves. */
export function SimulatedNotice(): VNode | null {
  if (!usePaymentSetup()?.simulated) return null;
  return (
    <p class="banner simulated" data-testid="simulated">
      <strong>{t('pay.simulated')}:</strong> {t('pay.simulatedText')}
    </p>
  );
}

export const Waiting = ({ text }: { text: string }): VNode => (
  <p class="pay-box pay-waiting" role="status">
    <span class="spinner" aria-hidden="true" />
    {text}
  </p>
);
