/** API calls with which a user manages their account. */
import { ask } from './api';
import { type Etag, ifMatch } from './precondition';

export const getMe = () => ask('get', '/api/v1/me', { hat: 'bidder' });

export const renameMe = (name: string, etag?: Etag) =>
  ask('put', '/api/v1/me', { body: { name }, hat: 'bidder', ...ifMatch(etag) });

/** A ticket with which to sign in at another provider, in order to link that identity. */
export const linkTicket = async () => (await ask('post', '/api/v1/me/identities/ticket', { hat: 'bidder' })).ticket;

export const addIdentity = (proof: string) => ask('post', '/api/v1/me/identities', { body: { proof }, hat: 'bidder' });

export const dropIdentity = (id: string) => ask('delete', '/api/v1/me/identities/{id}', { at: { id }, hat: 'bidder' });

export const takeHandle = (handle: string | null, etag: Etag) =>
  ask('put', '/api/v1/me/handle', { body: { handle }, hat: 'bidder', ...ifMatch(etag) });

/** The export of a large account takes minutes. */
export const exportMe = () => ask('get', '/api/v1/me/export', { hat: 'bidder', ms: 300_000 });

export const eraseMe = () => ask('delete', '/api/v1/me', { hat: 'bidder' });
