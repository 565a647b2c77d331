/** The categories and currencies that the site offers. */
import { allowedCurrencies } from '../core/payments';
import { lang } from '../i18n';
import type { Site } from './branding';
import { usePaymentSetup } from './payments';
import { useSite } from './site';

export type Category = Site['categories'][number];

/** What forms offer on a site that allows any currency. */
const COMMON_CURRENCIES = ['KRW', 'USD', 'EUR', 'GBP', 'JPY'];

export const categoryName = (category: Category): string => (lang.value === 'ko' && category.name_ko) || category.name;

export const useCategories = (): Category[] => useSite().categories;

export function useCurrencies(): string[] {
  const currencies = allowedCurrencies(useSite().currencies, usePaymentSetup()?.currencies ?? []);
  return currencies.length > 0 ? currencies : COMMON_CURRENCIES;
}
