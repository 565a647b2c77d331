/** How this site takes payments, fetched once per page load. */
import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import type { PaymentSetup } from '../core/payments';
import { getPaymentSetup } from '../net/payments';

const RETRY_MS = 5_000;

const setup = signal<PaymentSetup | undefined>(undefined);
let isRequested = false;

function load(): void {
  getPaymentSetup().then(
    (found) => (setup.value = found),
    () => window.setTimeout(load, RETRY_MS),
  );
}

/** The currencies that the card processor allows. Empty if there is none, and until the setup has loaded. */
export const processorCurrencies = (): readonly string[] => setup.value?.currencies ?? [];

/** `undefined` until it has loaded. */
export function usePaymentSetup(): PaymentSetup | undefined {
  useEffect(() => {
    if (!isRequested) load();
    isRequested = true;
  }, []);
  return setup.value;
}
