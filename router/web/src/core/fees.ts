/** The site's fee rules as an operator types them. */
import { parseMoney, plainMoney } from './money';
import type { components } from './openapi';
import { parseCommission } from './site';

type SiteFees = components['schemas']['SiteFees'];

const MAX_PROCESSING_BPS = 2_000;
const MAX_AMOUNT = 1_000_000_000;

export const FEE_AMOUNTS = ['min_commission', 'processing_fixed', 'max_shipping'] as const;

export type FeeRow = Record<(typeof FEE_AMOUNTS)[number] | 'currency', string>;

export interface FeesDraft {
  processing: string;
  rows: FeeRow[];
}

export const blankFeeRow = (currency: string): FeeRow => ({
  currency,
  min_commission: '',
  processing_fixed: '',
  max_shipping: '',
});

export const toFeesDraft = (fees: SiteFees | null | undefined): FeesDraft => ({
  processing: fees?.processing_bps ? String(fees.processing_bps / 100) : '',
  rows: (fees?.currencies ?? []).map(({ currency, min_commission, processing_fixed, max_shipping }) => ({
    currency,
    min_commission: min_commission ? plainMoney(min_commission, currency) : '',
    processing_fixed: processing_fixed ? plainMoney(processing_fixed, currency) : '',
    max_shipping: max_shipping == null ? '' : plainMoney(max_shipping, currency),
  })),
});

/** In minor units: `null` if the text is empty, and `undefined` if it is invalid. */
export function parseFeeAmount(text: string, currency: string): number | null | undefined {
  if (text.trim() === '') return null;
  const parsed = parseMoney(text.trim(), currency);
  return parsed.ok && parsed.minor <= MAX_AMOUNT ? parsed.minor : undefined;
}

/** In hundredths of a percent, or `undefined` if the text is invalid. */
export function parseProcessing(text: string): number | undefined {
  const bps = parseCommission(text);
  return bps === undefined || (bps ?? 0) > MAX_PROCESSING_BPS ? undefined : (bps ?? 0);
}

/** `undefined` if a field is invalid. A row without amounts is dropped. */
export function parseFees({ processing, rows }: FeesDraft): SiteFees | undefined {
  const [processing_bps, currencies] = [parseProcessing(processing), [] as SiteFees['currencies']];
  for (const row of rows) {
    const [minimum, fixed, cap] = FEE_AMOUNTS.map((name) => parseFeeAmount(row[name], row.currency));
    if (minimum === undefined || fixed === undefined || cap === undefined) return undefined;
    if (!minimum && !fixed && cap === null) continue;
    currencies.push({
      currency: row.currency,
      min_commission: minimum ?? 0,
      processing_fixed: fixed ?? 0,
      max_shipping: cap,
    });
  }
  return processing_bps === undefined ? undefined : { processing_bps, currencies };
}
