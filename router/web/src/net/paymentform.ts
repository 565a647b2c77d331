/** API calls for a provider's form, and PortOne's browser SDK. */
import type { Cardholder, FormParameters, FormRef, SdkRequest } from '../core/paymentform';
import { localStore, tabStore } from '../storage';
import { ask } from './api';
import { getEmailSettings } from './inbox';
import { findKnownAddress } from './orders';
import { hasAccount } from './session';

export interface PaymentForm {
  script_url: string;
  parameters: FormParameters;
  return_path: string;
  /** What the site already knows. Any field may be empty. */
  holder: Cardholder;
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
const HOLDER = 'rushroom.cardholder';
const SITE_ORIGIN = 'rushroom.site-origin';

/** Where a form that has closed leads back to. Empty on the site's own origin. */
export const siteOrigin = (): string => (localStore.getJson(SITE_ORIGIN) as string | null) ?? '';

/**
 * On the forms' own origin, the page arrives with a token for this form in its fragment. It is stored, because a phone
 * can return from a banking app in another tab.
 */
function credentials({ form }: FormRef): { hat: 'bidder' } | { headers: Record<string, string> } {
  const fragment = new URLSearchParams(location.hash.slice(1));
  const given = fragment.get('form-token');
  if (given && /^[\w.-]+$/.test(given)) {
    localStore.set(FORM_TOKEN, JSON.stringify({ form, token: given }));
    tabStore.set(HOLDER, fragment.get('holder') ?? undefined);
    history.replaceState(null, '', location.pathname + location.search);
  }
  const held = localStore.getJson(FORM_TOKEN) as { form: string; token: string } | null;
  return held?.form === form ? { headers: { Authorization: `Bearer ${held.token}` } } : { hat: 'bidder' };
}

/** The forms' own origin has no session, so it gets these in the fragment too, and keeps them only for its tab. */
async function findHolder(hasSession: boolean): Promise<Cardholder> {
  if (!hasSession) return { fullName: '', phoneNumber: '', email: '', ...(tabStore.getJson(HOLDER) as object | null) };
  const [address, mail] = await Promise.all([
    findKnownAddress(),
    hasAccount.peek() ? getEmailSettings().catch(() => undefined) : undefined,
  ]);
  return { fullName: address?.name ?? '', phoneNumber: address?.phone ?? '', email: mail?.address ?? '' };
}

/** Leaves the page if the provider's script must run on another origin. */
export async function getForm(at: FormRef, signal?: AbortSignal): Promise<PaymentForm> {
  const form = await ask('get', '/api/v1/payments/{provider}/forms/{form}', { at, signal, ...credentials(at) });
  const { isolation } = form;
  const holder = await findHolder(isolation?.origin !== location.origin);
  if (isolation && isolation.origin !== location.origin) {
    const fragment = new URLSearchParams({ 'form-token': isolation.token ?? '', holder: JSON.stringify(holder) });
    location.replace(`${isolation.origin}${location.pathname}${location.search}#${fragment}`);
    return new Promise(() => undefined);
  }
  if (isolation) localStore.set(SITE_ORIGIN, JSON.stringify(isolation.return_origin));
  const returnPath = (isolation?.return_origin ?? '') + form.return_path;
  return { ...form, holder, return_path: returnPath, parameters: form.parameters as unknown as FormParameters };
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
