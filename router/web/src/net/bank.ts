/** API calls for sellers' bank accounts and the staff's bank files. */
import type { BankAccountSettings, BankFile, BankImportReport } from '../core/bank';
import type { components } from '../core/openapi';
import { ask } from './api';
import { download, PAGE_TIMEOUT_MS } from './books';
import { type Etag, ifMatch } from './precondition';

type Schemas = components['schemas'];

/** The provider may take a minute to check the holder. */
const HOLDER_TIMEOUT_MS = 70_000;
const AS_STAFF = { hat: 'bidder', ms: PAGE_TIMEOUT_MS } as const;

export const getBankAccount = (signal?: AbortSignal): Promise<BankAccountSettings> =>
  ask('get', '/api/v1/me/bank-account', { hat: 'seller', signal });
/** It is not retried, because a seller has only a few attempts. */
export const saveBankAccount = (body: Schemas['NewBankAccount'], etag: Etag): Promise<BankAccountSettings> =>
  ask('put', '/api/v1/me/bank-account', { body, hat: 'seller', once: true, ms: HOLDER_TIMEOUT_MS, ...ifMatch(etag) });
export const getSellerBankAccount = (id: string, signal: AbortSignal): Promise<BankAccountSettings> =>
  ask('get', '/api/v1/admin/users/{id}/bank-account', { at: { id }, signal, ...AS_STAFF });

export const listBankFiles = (cursor: string | undefined, signal: AbortSignal): Promise<Schemas['BankFilePage']> =>
  ask('get', '/api/v1/admin/bank-files', { query: cursor ? { cursor } : {}, signal, ...AS_STAFF });
/** Requests with the same `key` return the same file. */
export const exportBankFile = (currency: string, key: string): Promise<BankFile> =>
  ask('post', '/api/v1/admin/bank-files', { body: { currency }, headers: { 'Idempotency-Key': key }, ...AS_STAFF });
export const getBankFile = (id: string, signal?: AbortSignal): Promise<BankFile> =>
  ask('get', '/api/v1/admin/bank-files/{id}', { at: { id }, signal, ...AS_STAFF });
export const downloadBankFile = (id: string, extension: string, query: Record<string, string>): Promise<Blob> =>
  download(`/api/v1/admin/bank-files/${id}/transfers.${extension}`, query, 'bidder');
export const recordBankResults = (id: string, body: Schemas['BankResults']): Promise<BankFile> =>
  ask('post', '/api/v1/admin/bank-files/{id}/results', { at: { id }, body, ...AS_STAFF });
export const importBankResults = (id: string, body: Schemas['BankImport']): Promise<BankImportReport> =>
  ask('post', '/api/v1/admin/bank-files/{id}/import', { at: { id }, body, ...AS_STAFF });
export const cancelBankFile = (id: string, reason: string): Promise<BankFile> =>
  ask('post', '/api/v1/admin/bank-files/{id}/cancel', { at: { id }, body: { reason }, ...AS_STAFF });

export const recoverBankFile = (content: string): Promise<BankFile> =>
  ask('post', '/api/v1/admin/bank-restore/files', { body: { content }, ...AS_STAFF });
export const confirmBankRestore = (body: Schemas['BankRestoreConfirmation']): Promise<unknown> =>
  ask('post', '/api/v1/admin/bank-restore/confirm', { body, ...AS_STAFF });
