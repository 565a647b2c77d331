/** Tax rates as percentages, the periods of reports, and the sum of a report's pages. Pure. */
import type { components } from './openapi';

type Schemas = components['schemas'];
export type SiteTax = Schemas['SiteTax'];
export type TaxRate = Schemas['SiteTaxRate'];
export type TaxLine = Schemas['TaxLine'];
export type TaxSums = Schemas['TaxReportSums'];
export type Invoice = Schemas['CommissionInvoice'];
export type SellerYear = Schemas['SellerYear'];

const PPM_PER_PERCENT = 10_000;
export const toPercent = (ppm: number): number => ppm / PPM_PER_PERCENT;
export const toPpm = (percent: string): number => Math.round(Number(percent.replace(',', '.')) * PPM_PER_PERCENT);

/** Spells out the country of a jurisdiction such as `KR` or `US-CA`. */
export function jurisdictionName(jurisdiction: string, locale: string): string {
  const [country = '', ...parts] = jurisdiction.split('-');
  if (!/^[A-Z]{2}$/.test(country)) return jurisdiction;
  return [new Intl.DisplayNames(locale, { type: 'region' }).of(country), ...parts].join(' ');
}

export const QUARTERS = [1, 2, 3, 4];
export const MONTHS = Array.from({ length: 12 }, (_, index) => String(index + 1).padStart(2, '0'));

/** Each page covers other sellers, so lines with the same key are added up. */
export function sumPages(pages: readonly TaxSums[]): TaxSums[] {
  const currencies = new Map<string, TaxSums>();
  for (const { currency, lines, tax_owed: owed } of pages) {
    const sums: TaxSums = currencies.get(currency) ?? { currency, lines: [], tax_owed: 0 };
    currencies.set(currency, sums);
    sums.tax_owed += owed;
    for (const line of lines) {
      const same = sums.lines.find((other) => compareLines(line, other) === 0);
      if (same) {
        same.net += line.net;
        same.tax += line.tax;
      } else sums.lines.push({ ...line });
    }
    sums.lines.sort(compareLines);
  }
  return [...currencies.values()];
}

function compareLines(a: TaxLine, b: TaxLine): number {
  return b.kind.localeCompare(a.kind) || a.jurisdiction.localeCompare(b.jurisdiction) || b.rate_ppm - a.rate_ppm;
}
