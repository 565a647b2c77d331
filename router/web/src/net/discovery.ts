/** API calls for the search of shows, saved shows and sellers' images. */
import type { components, paths } from '../core/openapi';
import type { ShowResults } from '../core/search';
import { ask, call } from './api';

export type ImageKind = 'photo' | 'banner';

const hat = 'bidder';
const UPLOAD_TIMEOUT_MS = 60_000;

/** Sent without a token, so that a CDN can share the response. */
export const searchShows = (
  query: NonNullable<paths['/api/v1/search/shows']['get']['parameters']['query']>,
  signal?: AbortSignal,
): Promise<ShowResults> => ask('get', '/api/v1/search/shows', { query, signal, once: true });

export const getOwnSchedule = (signal: AbortSignal): Promise<components['schemas']['OwnShows']> =>
  ask('get', '/api/v1/me/schedule', { hat, signal });

export const setShowSaved = (id: string, isSaved: boolean): Promise<unknown> =>
  ask(isSaved ? 'put' : 'delete', '/api/v1/me/saved-shows/{id}', { at: { id }, hat });

export const uploadImage = (image: ImageKind, file: Blob): Promise<unknown> =>
  call(`/api/v1/me/images/${image}`, {
    method: 'PUT',
    raw: { type: 'application/octet-stream', text: file },
    hat,
    ms: UPLOAD_TIMEOUT_MS,
  });

export const deleteImage = (image: ImageKind): Promise<unknown> =>
  ask('delete', '/api/v1/me/images/{image}', { at: { image }, hat });

export const takeDownImages = (id: string): Promise<unknown> =>
  ask('delete', '/api/v1/admin/users/{id}/images', { at: { id }, hat });
