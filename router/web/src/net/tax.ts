/** API calls for the tax settings, invoices and reports. */
import type { components } from '../core/openapi';
import { type SellerYear, type SiteTax, sumPages, type TaxSums } from '../core/tax';
import { ask } from './api';
import { download, hatFor, PAGE_TIMEOUT_MS, type SheetFormat } from './books';
import { ifMatch } from './precondition';

type Schemas = components['schemas'];
const STAFF = { hat: 'bidder', ms: PAGE_TIMEOUT_MS } as const;

export const getSiteTax = (signal?: AbortSignal): Promise<SiteTax> =>
  ask('get', '/api/v1/admin/site/tax', { ...STAFF, signal });
export const saveSiteTax = ({ etag, ...body }: SiteTax): Promise<SiteTax> =>
  ask('put', '/api/v1/admin/site/tax', { ...STAFF, body, ...ifMatch(etag) });

export const listInvoices = (
  seller: string | undefined,
  cursor: string | undefined,
  signal: AbortSignal,
): Promise<Schemas['CommissionInvoicePage']> =>
  ask('get', '/api/v1/invoices', {
    query: { ...(seller && { seller }), ...(cursor && { cursor }) },
    hat: hatFor(seller),
    signal,
  });

export async function getTaxReport(period: string, signal: AbortSignal): Promise<TaxSums[]> {
  const read = (cursor?: string): Promise<Schemas['TaxReport']> =>
    ask('get', '/api/v1/admin/tax-report', { ...STAFF, query: { period, ...(cursor && { cursor }) }, signal });
  let page = await read();
  const sums = [...page.items];
  while (page.next) {
    page = await read(page.next);
    sums.push(...page.items);
  }
  return sumPages(sums);
}

export const listSellerYears = (
  year: number,
  cursor: string | undefined,
  signal: AbortSignal,
): Promise<Schemas['SellerYearPage']> =>
  ask('get', '/api/v1/admin/seller-report', { ...STAFF, query: { year, ...(cursor && { cursor }) }, signal });

export async function getOwnYear(year: number, signal: AbortSignal): Promise<SellerYear> {
  const options = { hat: 'seller', signal, ms: PAGE_TIMEOUT_MS } as const;
  const read = (cursor?: string): Promise<SellerYear> =>
    ask('get', '/api/v1/seller-report', { ...options, query: { year, ...(cursor && { cursor }) } });
  let report = await read();
  while (report.next) report = await read(report.next);
  return report;
}

export const exportTaxReport = (period: string, format: SheetFormat): Promise<Blob> =>
  download(`/api/v1/admin/tax-report.${format}`, { period }, 'bidder');
export const exportInvoices = (period: string, format: SheetFormat): Promise<Blob> =>
  download(`/api/v1/admin/invoices.${format}`, { period }, 'bidder');
export const exportSellerYears = (year: number, format: SheetFormat): Promise<Blob> =>
  download(`/api/v1/admin/seller-report.${format}`, { year }, 'bidder');
export const exportOwnYear = (year: number, format: SheetFormat): Promise<Blob> =>
  download(`/api/v1/seller-report.${format}`, { year }, 'seller');
