/** API calls that find auctions: the home page and search. */
import type { paths } from '../core/openapi';
import { ask } from './api';

type SearchFilters = NonNullable<paths['/api/v1/search']['get']['parameters']['query']>;

/** Auctions that match every filter, the newest first. */
export const findAuctions = (query: SearchFilters, signal: AbortSignal) =>
  ask('get', '/api/v1/search', { query, signal });

export const getHome = (signal: AbortSignal) => ask('get', '/api/v1/home', { signal });
