/** API calls for checkout, orders and the seller's shipping and payment settings. */
import { signal as createSignal } from '@preact/signals';
import type { OrderActionRequest, OrderDetails, OrderPage, Quote, SellerSettings, ShippingAddress } from '../core/order';
import type { Page } from '../state/paged';
import { call, problemOf } from './api';
import { guestSession, hasAccount, type Hat, ready, type Session, signedIn, users } from './session';

const EXPORT_TIMEOUT_MS = 120_000;
const CLAIMED_STORE = 'rushroom.claimed';
const CLAIMED_MAX = 50;

function storedClaims(): string[] {
  try {
    return localStorage.getItem(CLAIMED_STORE)?.split(',') ?? [];
  } catch {
    return [];
  }
}

/** `account guest` pairs claimed in this browser. An auction's history keeps the guest's id, so its room cannot tell otherwise. */
const claims = createSignal(storedClaims());

export const isClaimedBy = (account: string, guest: string): boolean => claims.value.includes(`${account} ${guest}`);

function rememberClaim(account: string, guest: string): void {
  claims.value = [...claims.value, `${account} ${guest}`].slice(-CLAIMED_MAX);
  try {
    localStorage.setItem(CLAIMED_STORE, claims.value.join(','));
  } catch {
    // The order is still listed under Purchases.
  }
}

let claim: Promise<void> | undefined;

async function sendClaim({ token, user }: Session, account: string): Promise<void> {
  try {
    await call('/api/v1/me/guests', { method: 'POST', body: { token }, hat: 'bidder' });
    rememberClaim(account, user.id);
  } catch (caught) {
    // Unless another account already has this guest, the token is kept for the next attempt.
    if (problemOf(caught).code !== 'taken') return;
  }
  signedIn('bidder', undefined);
}

/** Moves the wins of this browser's guest into the signed-in account. Does nothing unless there are both. */
export async function claimGuest(): Promise<void> {
  await ready();
  const [guest, me] = [guestSession(), users.bidder.peek()];
  if (guest && me && hasAccount.peek()) await (claim ??= sendClaim(guest, me.id).finally(() => (claim = undefined)));
}

/** Waits for the claim, so that the first page after sign-in already sees the guest's orders. */
async function json<T>(path: string, options: Parameters<typeof call>[1]): Promise<T> {
  await claimGuest();
  return (await (await call(path, options)).json()) as T;
}

export const getOrderPage = (id: string, hat: Hat, signal?: AbortSignal): Promise<OrderPage> => json(`/api/v1/orders/${id}`, { hat, signal });
export const getQuote = (id: string, combine: boolean): Promise<Quote> => json(`/api/v1/orders/${id}/quote?combine=${combine}`, { hat: 'bidder' });
export const checkOut = (id: string, body: { address: ShippingAddress; lots: string[]; total: number }): Promise<OrderPage> => json(`/api/v1/orders/${id}/checkout`, { method: 'PUT', body, hat: 'bidder' });
export const actOnOrder = (id: string, hat: Hat, body: OrderActionRequest): Promise<OrderPage> => json(`/api/v1/orders/${id}/actions`, { method: 'POST', body, hat });
export const markPaid = (id: string, body: { reference?: string; amount: number }): Promise<OrderPage> => json(`/api/v1/admin/orders/${id}/mark-paid`, { method: 'POST', body, hat: 'bidder' });
export const listOrders = (side: 'purchases' | 'sales', cursor?: string, signal?: AbortSignal): Promise<Page<OrderDetails>> =>
  json(`/api/v1/me/${side}?limit=50${cursor ? `&cursor=${encodeURIComponent(cursor)}` : ''}`, { hat: side === 'sales' ? 'seller' : 'bidder', signal });
export const listAllOrders = (cursor?: string): Promise<Page<OrderDetails>> => json(`/api/v1/admin/orders?limit=50${cursor ? `&cursor=${encodeURIComponent(cursor)}` : ''}`, { hat: 'bidder' });
export const exportSales = async (): Promise<Blob> => (await call('/api/v1/me/sales.csv', { hat: 'seller', headers: { Accept: 'text/csv' }, ms: EXPORT_TIMEOUT_MS })).blob();
export const getSellerSettings = (): Promise<SellerSettings> => json('/api/v1/me/seller-settings', { hat: 'seller' });
export const saveSellerSettings = (body: SellerSettings): Promise<SellerSettings> => json('/api/v1/me/seller-settings', { method: 'PUT', body, hat: 'seller' });
