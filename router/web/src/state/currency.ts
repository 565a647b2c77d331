/** The currency that a seller's forms start with. */
import { allowedCurrencies } from '../core/payments';
import type { Show } from '../core/show';
import { lang } from '../i18n';
import { users } from '../net/session';
import { localStore } from '../storage';
import { processorCurrencies } from './payments';
import { site } from './site';

const storeKey = (): string => `rushroom.currency.${users.seller.peek()?.id}`;

export function rememberCurrency(currency: string): void {
  localStore.set(storeKey(), currency);
}

/** On a new device, adopts the currency of the seller's latest show. `shows` are newest first. */
export function adoptCurrency(shows: readonly Show[]): void {
  const latest = shows.find(({ lots }) => lots.length > 0)?.lots.at(-1);
  if (latest && !localStore.get(storeKey())) rememberCurrency(latest.currency);
}

/** The first that is allowed of: the show's currency, the one that the seller used last, the site's, the language's. */
export function defaultCurrency(show?: Show): string {
  const { currencies } = site.peek();
  const allowed = allowedCurrencies(currencies, processorCurrencies());
  const usual = lang.peek() === 'ko' ? 'KRW' : 'USD';
  const preferred = [show?.lots.at(-1)?.currency, localStore.get(storeKey()), ...currencies, usual];
  return preferred.find((code) => code && (allowed.length === 0 || allowed.includes(code))) ?? allowed[0] ?? usual;
}
