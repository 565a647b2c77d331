/** API calls for a buyer's wallet and a seller's payout account. */
import type { ShippingAddress } from '../core/order';
import type { PaymentSetup, PayoutStatus, StaffPayoutAccount, Wallet } from '../core/payments';
import { ask } from './api';
import { type Etag, ifMatch } from './precondition';

export const getPaymentSetup = (): Promise<PaymentSetup> => ask('get', '/api/v1/payments', {});

/** Also finishes a card setup that the buyer has completed. */
export const getWallet = (signal?: AbortSignal): Promise<Wallet> =>
  ask('get', '/api/v1/me/wallet', { hat: 'bidder', signal });
export const saveAddress = (body: ShippingAddress, etag: Etag): Promise<Wallet> =>
  ask('put', '/api/v1/me/wallet/address', { body, hat: 'bidder', ...ifMatch(etag) });
export const removeAddress = (etag: Etag): Promise<Wallet> =>
  ask('delete', '/api/v1/me/wallet/address', { hat: 'bidder', ...ifMatch(etag) });
export const removeCard = (): Promise<Wallet> => ask('delete', '/api/v1/me/wallet/card', { hat: 'bidder' });
/** Returns the URL of the processor's page. */
export const startCardSetup = async (returnPath: string): Promise<string> =>
  (await ask('post', '/api/v1/me/wallet/card-setup', { body: { return_path: returnPath }, hat: 'bidder' })).url;

export const getPayoutStatus = async (signal: AbortSignal): Promise<PayoutStatus> =>
  (await ask('get', '/api/v1/me/payout-account', { hat: 'seller', signal })).status;
/** Returns the URL of the processor's page. */
export const startOnboarding = async (
  country: string,
  email: string | undefined,
  returnPath: string,
): Promise<string> =>
  (
    await ask('post', '/api/v1/me/payout-account/onboarding', {
      body: { country, ...(email && { email }), return_path: returnPath },
      hat: 'seller',
    })
  ).url;
/** Returns a single-use URL that signs the seller in at the processor. */
export const createDashboardLink = async (): Promise<string> =>
  (await ask('post', '/api/v1/me/payout-account/dashboard', { hat: 'seller' })).url;

export const getSellerPayoutAccount = (id: string, signal: AbortSignal): Promise<StaffPayoutAccount> =>
  ask('get', '/api/v1/admin/users/{id}/payout-account', { at: { id }, hat: 'bidder', signal });
export const resetPayoutAccount = (id: string, account: string, reason: string): Promise<unknown> =>
  ask('post', '/api/v1/admin/users/{id}/payout-account/reset', {
    at: { id },
    body: { account, reason },
    hat: 'bidder',
  });
