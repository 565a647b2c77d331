/** API calls for a provider's form, and PortOne's browser SDK. */
import type { FormParameters, FormRef, SdkRequest } from '../core/paymentform';
import { localStore } from '../storage';
import { ask } from './api';

export interface PaymentForm {
  script_url: string;
  parameters: FormParameters;
  return_path: string;
}

type SdkCall = (request: SdkRequest) => Promise<Record<string, unknown> | undefined>;

export interface PortOneSdk {
  requestPayment: SdkCall;
  requestIssueBillingKey: SdkCall;
}

const SCRIPT_TIMEOUT_MS = 30_000;
/** A confirmation takes several requests to PortOne, each of up to a minute. */
const SUBMIT_TIMEOUT_MS = 150_000;

const FORM_TOKEN = 'rushroom.form-token';
const SITE_ORIGIN = 'rushroom.site-origin';

/** Where a form that has closed leads back to. Empty on the site's own origin. */
export const siteOrigin = (): string => (localStore.getJson(SITE_ORIGIN) as string | null) ?? '';

/**
 * On the forms' own origin, the page arrives with a token for this form in its fragment. It is stored, because a phone
 * can return from a banking app in another tab.
 */
function credentials({ form }: FormRef): { hat: 'bidder' } | { headers: Record<string, string> } {
  const given = /^#form-token=([\w.-]+)$/.exec(location.hash)?.[1];
  if (given) {
    localStore.set(FORM_TOKEN, JSON.stringify({ form, token: given }));
    history.replaceState(null, '', location.pathname + location.search);
  }
  const held = localStore.getJson(FORM_TOKEN) as { form: string; token: string } | null;
  return held?.form === form ? { headers: { Authorization: `Bearer ${held.token}` } } : { hat: 'bidder' };
}

/** Leaves the page if the provider's script must run on another origin. */
export async function getForm(at: FormRef, signal?: AbortSignal): Promise<PaymentForm> {
  const form = await ask('get', '/api/v1/payments/{provider}/forms/{form}', { at, signal, ...credentials(at) });
  const { isolation } = form;
  if (isolation && isolation.origin !== location.origin) {
    location.replace(`${isolation.origin}${location.pathname}${location.search}#form-token=${isolation.token}`);
    return new Promise(() => undefined);
  }
  if (isolation) localStore.set(SITE_ORIGIN, JSON.stringify(isolation.return_origin));
  const returnPath = (isolation?.return_origin ?? '') + form.return_path;
  return { ...form, return_path: returnPath, parameters: form.parameters as unknown as FormParameters };
}

/** Safe to repeat. */
export const submitForm = ({ provider, form }: FormRef, fields: Record<string, string>): Promise<unknown> =>
  ask('post', '/api/v1/payments/{provider}/forms', {
    at: { provider },
    body: { form, fields },
    ...credentials({ provider, form }),
    ms: SUBMIT_TIMEOUT_MS,
  });

/** Resolves to `null` if the script cannot be loaded. */
export function loadSdk(url: string): Promise<PortOneSdk | null> {
  return new Promise((resolve) => {
    const finish = (): void => resolve((window as { PortOne?: PortOneSdk }).PortOne ?? null);
    const script = document.createElement('script');
    script.src = url;
    script.addEventListener('load', finish);
    script.addEventListener('error', finish);
    window.setTimeout(finish, SCRIPT_TIMEOUT_MS);
    document.head.append(script);
  });
}
