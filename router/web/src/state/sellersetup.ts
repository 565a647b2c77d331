/** What a seller has set up in order to sell, to be paid and to charge for shipping. */
import type { SellerSettings } from '../core/order';
import { identitySteps, type PayoutStatus, type SetupStep, setupSteps, unratedCurrencies } from '../core/payments';
import { getOwnIdentity, type IdentityState } from '../net/identity';
import { getSellerSettings } from '../net/orders';
import { getPayoutStatus } from '../net/payments';
import { hasAccount } from '../net/session';
import { site } from './branding';
import { type PolledValue, usePolling } from './polling';
import { usePaymentSetup } from './payments';
import { useOnReturn } from './returning';

const POLL_MS = 30_000;

/** `status` is `undefined` while it loads, and on a site without a card processor. */
export function usePayoutStatus(): { status: PayoutStatus | undefined; reload: () => void } {
  const takesCards = usePaymentSetup()?.takes_cards ?? false;
  const { data: status, reload } = usePolling(POLL_MS, takesCards && hasAccount.value ? getPayoutStatus : undefined, [
    takesCards,
    hasAccount.value,
  ]);
  useOnReturn(reload);
  return { status: takesCards && !hasAccount.value ? 'none' : status, reload };
}

export function useOwnIdentity(): PolledValue<IdentityState> {
  const collectsIdentity = Boolean(site.value.identity?.sellers) && hasAccount.value;
  return usePolling(POLL_MS, collectsIdentity ? getOwnIdentity : undefined, [collectsIdentity]);
}

export interface SellerSetup {
  steps: SetupStep[];
  settings: SellerSettings;
  setSettings: (settings: SellerSettings) => void;
  payouts: PayoutStatus;
  reloadPayouts: () => void;
  reloadIdentity: () => void;
  currencies: readonly string[];
  /** Those of `currencies` that have no shipping rate. */
  unrated: string[];
}

/** `currencies` are those of the seller's lots. `undefined` while it loads. */
export function useSellerSetup(currencies: readonly string[]): SellerSetup | undefined {
  const payments = usePaymentSetup();
  const { status, reload: reloadPayouts } = usePayoutStatus();
  const { data: settings, setData: setSettings, reload } = usePolling(POLL_MS, getSellerSettings, []);
  useOnReturn(reload);
  const identity = useOwnIdentity();
  useOnReturn(identity.reload);
  if (!payments || !settings || (payments.takes_cards && !status)) return undefined;
  const payouts = status ?? 'none';
  return {
    steps: [...identitySteps(identity.data), ...setupSteps(payments, settings, payouts, currencies)],
    settings,
    setSettings,
    payouts,
    reloadPayouts,
    reloadIdentity: identity.reload,
    currencies,
    unrated: unratedCurrencies(settings, currencies),
  };
}
