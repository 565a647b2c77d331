/** Which language, and words with their blanks filled in. */
import { batch, computed, signal } from '@preact/signals';
import { formatMoney } from '../core/money';
import type { Problem } from '../core/types';
import { lacksAmounts, noteMissingAmount } from '../net/release';
import { localStore } from '../storage';
import type { AreaKeys, Key, MainKey } from './en';
import { particle } from './particles';

export type Lang = 'ko' | 'en';
export type { Key };

/** A choice made here is remembered; else the browser's first language of ours decides. */
export function chooseLang(stored: string | null, languages: readonly string[]): Lang {
  if (stored === 'ko' || stored === 'en') return stored;
  for (const language of languages) {
    if (/^ko\b/i.test(language)) return 'ko';
    if (/^en\b/i.test(language)) return 'en';
  }
  return 'en';
}

const STORE = 'rushroom.lang';

export const lang = signal<Lang>(typeof navigator === 'undefined' ? 'en' : chooseLang(localStore.get(STORE), navigator.languages));
export const locale = computed(() => (lang.value === 'ko' ? 'ko-KR' : 'en-US'));

type Loaders<K extends string> = Record<Lang, () => Promise<Record<K, string>>>;
export type Area = keyof AreaKeys;

const TABLES: Loaders<MainKey> = {
  en: async () => (await import('./en')).en,
  ko: async () => (await import('./ko')).ko,
};
/** Strings that only the screens of one area download. Each file exports a table with its own name. */
export const AREA_TABLES = import.meta.glob<Record<string, Record<string, string>>>(['./{en,ko}/*.ts', '!./*/{index,bidders,ordercard,payments,room,shared,site}.ts']);
const loadArea = async (area: Area, language: Lang) => (await AREA_TABLES[`./${language}/${area}.ts`]?.())?.[area];
const areasInUse = new Set<Area>();
const table = signal<Partial<Record<string, string>>>({});
let requested: Lang | undefined;

/** Downloads a language's strings and switches to it. The latest call wins. */
export async function loadLang(next: Lang): Promise<void> {
  requested = next;
  const tables = await Promise.all([TABLES[next](), ...[...areasInUse].map((area) => loadArea(area, next))]);
  if (requested !== next) return;
  batch(() => {
    table.value = Object.assign({}, table.peek(), ...tables);
    lang.value = next;
  });
}

/** Resolves to `code`, a dynamic import, once the strings of `areas` have loaded too. */
export async function withStrings<T>(code: Promise<T>, ...areas: Area[]): Promise<T> {
  for (const area of areas) areasInUse.add(area);
  if (areasInUse.has('pages')) areasInUse.add('selling');
  const [module] = await Promise.all([code, loadLang(requested ?? lang.peek())]);
  return module;
}

export function setLang(next: Lang): void {
  localStore.set(STORE, next);
  // Browsers cache a failed import until the page is reloaded.
  loadLang(next).catch(() => location.reload());
}

/** Replaces each `{name}` with its value. A Korean particle pair after it, as in `{name}{이/가}`, becomes the form that fits the value. */
export function fill(text: string, values: Record<string, string | number>): string {
  return text.replace(/\{(\w+)\}(?:([’”」)]?)\{([가-힣]+)\/([가-힣]+)\})?/g, (whole, name: string, quote?: string, closed?: string, open?: string) => {
    if (!(name in values)) return whole;
    const value = String(values[name]);
    return closed && open ? `${value}${quote ?? ''}${particle(value, closed, open)}` : value;
  });
}

export const isKey = (key: string): key is Key => key in table.value;

export function t(key: Key, values: Record<string, string | number> = {}): string {
  return fill(table.value[key] ?? key, values);
}

/** The name of a value such as a status, or the value itself if it is newer than this page. */
export function nameOf(prefix: string, value: string): string {
  const key = `${prefix}.${value}`;
  return isKey(key) ? t(key) : value;
}

/**
 * An amount in the reader's locale: `₩14,000` or `14,000원`. A missing one is a dash, and makes an outdated page reload. Until
 * it has, every amount is a dash, because it may be stale.
 */
export function money(minor: number | null | undefined, currency: string): string {
  const isKnown = typeof minor === 'number' && Number.isFinite(minor) && typeof currency === 'string';
  // Deferred, because this runs while the page renders.
  if (!isKnown) queueMicrotask(noteMissingAmount);
  return isKnown && !lacksAmounts.value ? formatMoney(minor, currency, locale.value) : '—';
}

/** A short count: `1,200`, `12K` or `1.2만`. */
export const compact = (n: number): string => new Intl.NumberFormat(locale.value, n < 10_000 ? {} : { notation: 'compact', maximumFractionDigits: 1 }).format(n);

/** Keys that come in `.one` and `.other`. */
type Counted = Key extends infer K ? (K extends `${infer Base}.one` ? Base : never) : never;
export function tn(base: Counted, n: number): string {
  const form = new Intl.PluralRules(locale.value).select(n) === 'one' ? 'one' : 'other';
  return t(`${base}.${form}` as Key, { n: n.toLocaleString(locale.value) });
}

/** The line of a coded refusal, in the reader's language. */
export function reason(code: string | undefined, problem?: Problem): string {
  const key = `reason.${code}`;
  if (isKey(key)) return t(key);
  if (lang.value === 'ko' && problem?.ko) return problem.ko;
  return problem?.title || t('reason.other');
}

export function seconds(ms: number): string {
  return (Math.round(ms / 100) / 10).toLocaleString(locale.value, { minimumFractionDigits: 1, maximumFractionDigits: 1 });
}

/** A moment people read: today by time, else with the date. */
export function when(unixMs: number): string {
  const date = new Date(unixMs);
  const year = date.getFullYear() === new Date().getFullYear() ? undefined : 'numeric';
  const today = date.toDateString() === new Date().toDateString();
  return new Intl.DateTimeFormat(locale.value, today ? { hour: 'numeric', minute: '2-digit' } : { year, month: 'short', day: 'numeric', hour: 'numeric', minute: '2-digit' }).format(date);
}
