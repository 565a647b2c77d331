/** Payouts by bank file: their types, and what the pages derive from them. */
import type { components } from './openapi';
import type { Problem } from './types';

type Schemas = components['schemas'];
export type BankAccountSettings = Schemas['BankAccountSettings'];
export type BankFile = Schemas['BankFile'];
export type BankFileSummary = Schemas['BankFileSummary'];
export type BankImportReport = Schemas['BankImportReport'];
export type BankRestore = Schemas['BankRestore'];
export type BankTransfer = Schemas['BankTransfer'];
export type WaitingTransfers = Schemas['WaitingTransfers'];

export const MAX_UPLOAD_BYTES = 1 << 20;

const ACCOUNT_FIELDS = ['bank_code', 'number', 'holder'] as const;
export type AccountField = (typeof ACCOUNT_FIELDS)[number];

export const refusedAccountField = (problem: Problem | undefined): AccountField | undefined =>
  ACCOUNT_FIELDS.find((field) => field === problem?.field);

/** Any result shows that the file has reached the bank. */
export const mayBeUnsent = (file: Pick<BankFileSummary, 'status' | 'open' | 'transfers'>): boolean =>
  file.status === 'open' && file.open === file.transfers;

/** The number of transfers that an import would change. */
export const changeCount = (rows: readonly { effect: string }[]): number =>
  rows.filter(({ effect }) => effect !== 'unchanged' && effect !== 'pending').length;

type ImportEffects = readonly { row: number; effect: string }[];

/** Whether an import would now do only what its preview showed. A result may have been recorded meanwhile. */
export function isAsPreviewed(previewed: ImportEffects, current: ImportEffects): boolean {
  const effects = new Map(previewed.map(({ row, effect }) => [row, effect]));
  return current.every(({ row, effect }) => effect === 'unchanged' || effect === effects.get(row));
}

/** The server detects a file's encoding, so it must get the bytes and not decoded text. */
export const toBase64 = (bytes: Uint8Array): string =>
  btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
