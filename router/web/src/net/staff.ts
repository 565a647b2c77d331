/** API calls of the staff tools: users, the audit log and media jobs. */
import type { paths } from '../core/openapi';
import { ask } from './api';
import type { Body } from './client';
import { type Etag, ifMatch } from './precondition';

export const lookUp = (id: string) => ask('get', '/api/v1/admin/users/{id}', { at: { id }, hat: 'bidder' });

export const updateUser = (id: string, body: Body<paths['/api/v1/admin/users/{id}']['put']>, etag: Etag) =>
  ask('put', '/api/v1/admin/users/{id}', { at: { id }, body, hat: 'bidder', ...ifMatch(etag) });

export const listAuditEntries = (cursor?: string, kind?: 'action' | 'read') =>
  ask('get', '/api/v1/admin/audit', {
    query: { ...(cursor ? { cursor } : {}), ...(kind ? { kind } : {}) },
    hat: 'bidder',
  });

export const getShow = (id: string) => ask('get', '/api/v1/shows/{id}', { at: { id }, hat: 'bidder' });

/** Image and video jobs that have not finished, the failed ones first. */
export const listMediaJobs = (limit: number, signal: AbortSignal) =>
  ask('get', '/api/v1/admin/media-jobs', { query: { limit }, hat: 'bidder', signal });

export const retryMediaJob = (id: string, media: string) =>
  ask('post', '/api/v1/admin/media-jobs/{id}/{media}/retry', { at: { id, media }, hat: 'bidder' });
