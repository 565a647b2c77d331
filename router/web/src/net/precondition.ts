/** Optimistic concurrency: a write names the version that its form showed, and gets a 412 if that is outdated. */
import { problemOf } from './api';

/** Spread it into a call's options. An edge of the previous release reports no version. */
export const ifMatch = (version: string | number | null | undefined): { headers?: Record<string, string> } =>
  version == null ? {} : { headers: { 'If-Match': `"${version}"` } };

export const isOutdatedWrite = (caught: unknown): boolean => problemOf(caught).status === 412;
