import { expect, it } from 'vitest';
import { nextPollMs, paymentProgress } from '../payments';
import { jurisdictionName, sumPages, toPercent, toPpm } from '../tax';

const line = (jurisdiction: string, tax: number) => ({
  kind: 'site_sale',
  jurisdiction,
  rate_ppm: 100_000,
  net: tax * 10,
  tax,
});

it.each([
  ['8.875', 88_750],
  ['0.07', 700],
  ['19', 190_000],
])('converts %s percent exactly', (percent, ppm) => {
  expect(toPpm(percent)).toBe(ppm);
  expect(String(toPercent(ppm))).toBe(percent);
});

it('adds up the pages of a tax report by currency and line', () => {
  const won = { currency: 'KRW', lines: [line('US-NY', 7)], tax_owed: 7 };
  const pages = [
    { currency: 'USD', lines: [line('US-NY', 5)], tax_owed: 5 },
    won,
    { currency: 'USD', lines: [line('US-CA', 3), line('US-NY', -1)], tax_owed: 2 },
  ];
  expect(sumPages(pages)).toEqual([{ currency: 'USD', lines: [line('US-CA', 3), line('US-NY', 4)], tax_owed: 7 }, won]);
});

it('does not ask a winner to pay while the tax is pending, and polls soon', () => {
  const tax = { status: 'pending', inclusive: false, liability: 'site', amount: 0, refunded: 0 } as const;
  expect(paymentProgress({ state: 'awaiting_payment', tax })).toBe('awaiting_tax');
  expect(nextPollMs('awaiting_tax', 0)).toBe(1_000);
});

it('spells out the country of a jurisdiction', () => {
  expect(jurisdictionName('KR', 'ko')).toBe('대한민국');
  expect(jurisdictionName('US-CA', 'en')).toBe('United States CA');
  expect(jurisdictionName('', 'en')).toBe('');
});
