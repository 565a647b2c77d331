/** API calls for checkout, orders and the seller's shipping and payment settings. */
import { signal as createSignal } from '@preact/signals';
import type { components } from '../core/openapi';
import type {
  NextOffer,
  OrderActionRequest,
  OrderPage,
  OrderRef,
  Quote,
  SellerSettings,
  ShippingAddress,
} from '../core/order';
import type { OrderSearchParams } from '../core/salesreport';
import { localStore } from '../storage';
import { ask, call, problemOf } from './api';
import { getWallet } from './payments';
import { type Etag, ifMatch } from './precondition';
import { guestSession, hasAccount, type Hat, ready, type Session, signedIn, users } from './session';

type Schemas = components['schemas'];
type OrderList = Schemas['OrderList'];

const EXPORT_TIMEOUT_MS = 120_000;
const CLAIMED_STORE = 'rushroom.claimed';
const CLAIMED_MAX = 50;

const storedClaims = (): string[] => localStore.get(CLAIMED_STORE)?.split(',') ?? [];

/** `account guest` pairs claimed in this browser. An auction's history keeps the guest's id, so its room cannot tell otherwise. */
const claims = createSignal(storedClaims());
// The tab that claims a guest removes its session, so the other tabs may never send a claim of their own.
window.addEventListener('storage', ({ key }) => {
  if (key === CLAIMED_STORE) claims.value = storedClaims();
});

export const isClaimedBy = (account: string, guest: string): boolean => claims.value.includes(`${account} ${guest}`);

function rememberClaim(account: string, guest: string): void {
  claims.value = [...claims.value, `${account} ${guest}`].slice(-CLAIMED_MAX);
  localStore.set(CLAIMED_STORE, claims.value.join(','));
}

let claim: Promise<void> | undefined;

async function sendClaim({ token, user }: Session, account: string): Promise<void> {
  try {
    await ask('post', '/api/v1/me/guests', { body: { token }, hat: 'bidder' });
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
const afterClaim = <T>(request: () => Promise<T>): Promise<T> => claimGuest().then(request);
const pageAt = (cursor: string | undefined) => ({ limit: 50, ...(cursor && { cursor }) });

/** Without `offer`: a buyer's own latest offer, and for anyone else the latest of all. */
export const getOrderPage = (
  id: string,
  hat: Hat,
  { offer, signal }: { offer?: number | undefined; signal?: AbortSignal } = {},
): Promise<OrderPage> =>
  afterClaim(() => ask('get', '/api/v1/orders/{id}', { at: { id }, query: offer ? { offer } : {}, hat, signal }));
export const getOrderHistory = async (
  { auction: id, offer }: OrderRef,
  hat: Hat,
  signal: AbortSignal,
): Promise<Schemas['OrderEvent'][]> =>
  (await ask('get', '/api/v1/orders/{id}/history', { at: { id }, query: { offer }, hat, signal, once: true })).items;
export const getParcelReceipt = (
  id: string,
  hat: Hat,
  { offer, signal }: { offer?: number | undefined; signal?: AbortSignal } = {},
): Promise<Schemas['ParcelReceipt']> =>
  afterClaim(() =>
    ask('get', '/api/v1/orders/{id}/receipt', { at: { id }, query: offer ? { offer } : {}, hat, signal }),
  );
export const getQuote = (id: string, combine: boolean, to?: { country: string; postal_code: string }): Promise<Quote> =>
  ask('get', '/api/v1/orders/{id}/quote', { at: { id }, query: { combine, ...to }, hat: 'bidder' });
export const checkOut = (id: string, body: Schemas['Checkout'], etag: Etag): Promise<OrderPage> =>
  ask('put', '/api/v1/orders/{id}/checkout', { at: { id }, body, hat: 'bidder', ...ifMatch(etag) });
/** With `etag`, it fails if the order has changed. Requests with the same `key` act once. */
export const actOnOrder = (
  { auction: id, offer }: OrderRef,
  hat: Hat,
  body: OrderActionRequest,
  { etag, key }: { etag?: Etag; key?: string | undefined } = {},
): Promise<OrderPage> =>
  ask('post', '/api/v1/orders/{id}/actions', {
    at: { id },
    query: { offer },
    body,
    headers: { ...ifMatch(etag).headers, ...(key && { 'Idempotency-Key': key }) },
    hat,
  });
export const markPaid = (id: string, body: Schemas['ExternalPayment']): Promise<OrderPage> =>
  ask('post', '/api/v1/admin/orders/{id}/mark-paid', { at: { id }, body, hat: 'bidder' });
export const getNextOffer = (id: string, hat: Hat): Promise<NextOffer> =>
  ask('get', '/api/v1/orders/{id}/offers/next', { at: { id }, hat });
export const makeOffer = (id: string, hat: Hat, body: Schemas['NewOffer']): Promise<OrderPage> =>
  ask('post', '/api/v1/orders/{id}/offers', { at: { id }, body, hat });
export const listOrders = (side: 'purchases' | 'sales', cursor?: string, signal?: AbortSignal): Promise<OrderList> =>
  afterClaim(() =>
    ask('get', `/api/v1/me/${side}`, { query: pageAt(cursor), hat: side === 'sales' ? 'seller' : 'bidder', signal }),
  );
/** The buyer's saved address, or else that of their latest order. A failed request counts as none. */
export async function findKnownAddress(): Promise<ShippingAddress | undefined> {
  const wallet = hasAccount.peek() ? await getWallet().catch(() => undefined) : undefined;
  if (wallet?.address) return wallet.address;
  const purchases = await listOrders('purchases').catch(() => undefined);
  return purchases?.items.find((order) => order.address)?.address ?? undefined;
}

export const listAllOrders = (
  cursor?: string,
  search: OrderSearchParams = {},
  signal?: AbortSignal,
): Promise<OrderList> =>
  ask('get', '/api/v1/admin/orders', { query: { ...search, ...pageAt(cursor) }, hat: 'bidder', signal });
export const exportSales = async (format: 'xlsx' | 'csv'): Promise<Blob> =>
  (
    await call(`/api/v1/me/sales.${format}`, { hat: 'seller', headers: { Accept: '*/*' }, ms: EXPORT_TIMEOUT_MS })
  ).blob();
export const getSellerSettings = (): Promise<SellerSettings> =>
  ask('get', '/api/v1/me/seller-settings', { hat: 'seller' });
export const saveSellerSettings = ({ etag, ...body }: SellerSettings): Promise<SellerSettings> =>
  ask('put', '/api/v1/me/seller-settings', { body, hat: 'seller', ...ifMatch(etag) });
