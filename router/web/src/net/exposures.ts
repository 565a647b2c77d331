/** The staff's API calls for exposures and their limits. */
import type { components } from '../core/openapi';
import { ask } from './api';
import { type Etag, ifMatch } from './precondition';

type Schemas = components['schemas'];
export type Exposure = Schemas['Exposure'];

export const listExposures = (cursor: string | undefined, signal: AbortSignal): Promise<Schemas['ExposureList']> =>
  ask('get', '/api/v1/admin/exposures', { query: cursor ? { cursor } : {}, hat: 'bidder', signal });

export const getUserExposures = async (id: string, signal?: AbortSignal): Promise<Exposure[]> =>
  (await ask('get', '/api/v1/admin/users/{id}/exposures', { at: { id }, hat: 'bidder', signal, once: true })).items;

export const setExposureLimit = (id: string, body: Schemas['ExposureLimitInput'], etag: Etag): Promise<Exposure> =>
  ask('put', '/api/v1/admin/users/{id}/exposure-limit', { at: { id }, body, hat: 'bidder', ...ifMatch(etag) });
