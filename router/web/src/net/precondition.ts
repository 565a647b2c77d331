/** Optimistic concurrency: a write names the version that its form showed, and gets a 412 if that is outdated. */
import { problemOf } from './api';

/** A record's version. An edge of the previous release reports none. */
export type Etag = string | null | undefined;

/** Spread it into a call's options. */
export const ifMatch = (version: Etag | number): { headers?: Record<string, string> } =>
  version == null ? {} : { headers: { 'If-Match': `"${version}"` } };

export const isOutdatedWrite = (caught: unknown): boolean => problemOf(caught).status === 412;
