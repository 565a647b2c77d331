/** The currency that a seller's forms start with. */
import type { Show } from '../core/show';
import { lang } from '../i18n';
import { users } from '../net/session';
import { localStore } from '../storage';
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

/** The show's currency, or else the one that the seller used last, the site's first, or the language's. */
export function defaultCurrency(show?: Show): string {
  const { currencies } = site.peek();
  const used = [show?.lots.at(-1)?.currency, localStore.get(storeKey())];
  const allowed = used.find((code) => code && (currencies.length === 0 || currencies.includes(code)));
  return allowed ?? currencies[0] ?? (lang.peek() === 'ko' ? 'KRW' : 'USD');
}
