/** A seller's payout account at the card processor, and its onboarding. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { blankAddress } from '../../core/address';
import type { PayoutStatus } from '../../core/payments';
import { t } from '../../i18n';
import { openHostedPage } from '../../net/hostedpage';
import { startOnboarding } from '../../net/payments';
import { hasAccount } from '../../net/session';
import { useSingleAction } from '../../state/action';
import { openSignIn } from '../../state/chrome';
import { usePayoutStatus } from '../../state/sellersetup';
import { ErrorLine } from '../kit/states';
import { CountrySelect } from '../orders/address';
import { SimulatedNotice } from './parts';

const TONES = { none: 'warn', incomplete: 'warn', ready: 'good' };
const EARNINGS_PATH = '/sales?tab=earnings';

/** Renders nothing on a site without a card processor. */
export function PayoutAccountPanel(): VNode | null {
  const status = usePayoutStatus();
  if (!status) return null;
  return (
    <section class="panel stack" data-testid="payout-account" data-status={status}>
      <div class="panel-head">
        <h2>{t('payouts.title')}</h2>
        <span class={`badge ${TONES[status]}`}>{t(`payouts.status.${status}`)}</span>
      </div>
      <Onboarding status={status} />
    </section>
  );
}

/** `keepsPage`: leaving this page would end a broadcast, so the processor's page opens in another tab. */
export function Onboarding({ status, keepsPage = false }: { status: PayoutStatus; keepsPage?: boolean }): VNode {
  const [country, setCountry] = useState(blankAddress(navigator.language).country);
  const { isBusy, problem, run } = useSingleAction();
  const createPage = (isNewTab: boolean) =>
    startOnboarding(country, isNewTab ? EARNINGS_PATH : location.pathname + location.search);
  const start = () => {
    if (!hasAccount.value) return openSignIn({ hat: 'seller', accountOnly: true, text: t('payouts.needsAccount') });
    return run(async () =>
      keepsPage ? openHostedPage(createPage, t('ui.loading')) : location.assign(await createPage(false)),
    );
  };
  return (
    <>
      <p class="muted">{t(`payouts.text.${status}`)}</p>
      {status === 'none' && (
        <label class="field">
          {t('payouts.country')}
          <CountrySelect id="payout-country" value={country} onChange={setCountry} />
          <span class="hint">{t('payouts.countryHint')}</span>
        </label>
      )}
      <SimulatedNotice />
      <ErrorLine problem={problem} />
      {status !== 'ready' && (
        <div class="order-buttons">
          <button type="button" class="button" data-testid="onboard" aria-disabled={isBusy} onClick={start}>
            {t(status === 'none' ? 'payouts.setUp' : 'payouts.continue')}
          </button>
        </div>
      )}
    </>
  );
}
