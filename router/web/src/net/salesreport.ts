/** API calls for the staff's sales report and export of orders. */
import { type OrderSearchParams, recentDays, type SalesReport } from '../core/salesreport';
import { ask, call } from './api';

const REPORT_TIMEOUT_MS = 20_000;
const EXPORT_TIMEOUT_MS = 900_000;

export const getSalesReport = (days: number, signal: AbortSignal): Promise<SalesReport> =>
  ask('get', '/api/v1/admin/sales', {
    query: recentDays(days, new Date()),
    hat: 'bidder',
    signal,
    once: true,
    ms: REPORT_TIMEOUT_MS,
  });

export async function exportOrders(format: 'xlsx' | 'csv', search: OrderSearchParams): Promise<Blob> {
  const query = new URLSearchParams(Object.entries(search).map(([name, value]) => [name, String(value)]));
  const options = { hat: 'bidder', headers: { Accept: '*/*' }, once: true, ms: EXPORT_TIMEOUT_MS } as const;
  return (await call(`/api/v1/admin/orders.${format}?${query}`, options)).blob();
}
