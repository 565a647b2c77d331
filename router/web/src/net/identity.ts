/** API calls for the legal identities of the operator and of sellers. */
import type { components } from '../core/openapi';
import { ask } from './api';
import { type Etag, ifMatch } from './precondition';

type Schemas = components['schemas'];
export type IdentityState = Schemas['SellerIdentityState'];
export type IdentityRevision = Schemas['IdentityRevision'];
export type SiteIdentity = Schemas['SiteIdentity'];

const hat = 'bidder';

export const getOwnIdentity = (signal?: AbortSignal): Promise<IdentityState> =>
  ask('get', '/api/v1/me/seller-identity', { hat: 'seller', signal });
export const submitIdentity = (body: Schemas['LegalIdentity'], etag: Etag): Promise<IdentityState> =>
  ask('put', '/api/v1/me/seller-identity', { body, hat: 'seller', ...ifMatch(etag) });
export const listIdentities = (cursor: string | undefined): Promise<Schemas['SellerIdentityPage']> =>
  ask('get', '/api/v1/admin/seller-identities', { query: cursor ? { cursor } : {}, hat });
export const getSellerIdentity = (id: string): Promise<IdentityState> =>
  ask('get', '/api/v1/admin/seller-identities/{id}', { at: { id }, hat });
export const decideIdentity = (id: string, body: Schemas['IdentityDecision'], etag: Etag): Promise<IdentityState> =>
  ask('put', '/api/v1/admin/seller-identities/{id}', { at: { id }, body, hat, ...ifMatch(etag) });
export const getIdentitySettings = (signal?: AbortSignal): Promise<SiteIdentity> =>
  ask('get', '/api/v1/admin/site/identity', { hat, signal });
export const saveIdentitySettings = ({ etag, ...body }: SiteIdentity): Promise<SiteIdentity> =>
  ask('put', '/api/v1/admin/site/identity', { body, hat, ...ifMatch(etag) });
