/** What a seller types into the form, checked and turned into the call's body. Pure, so every rule is a table row. */
import { type BidderLevel, levelOf } from './bidders';
import { parseMoney, plainMoney } from './money';
import type { Auction } from './types';

/** An auction as its seller reads it. `ownReserve` is undefined only if it has no reserve. */
export type OwnAuction = Auction & { ownReserve: number | undefined };

export type Preset = 'rush' | 'gentle' | 'soft' | 'fixed';
/** What moves the clock. */
type Rules = Pick<Auction, 'rush' | 'soft_close'>;

export interface Rung { from: string; step: string }
// The server's bounds, as its description has them: a test compares them.
/** The shard's ladder has 32 rows, the first from 0. */
export const RUNGS_MAX = 31;
export const TITLE_MAX = 120;
export const DESCRIPTION_MAX = 4_000;
export const DURATION_MIN_MS = 1_000;
export const DURATION_MAX_MS = 30 * 86_400_000;

export interface Form {
  title: string;
  description: string;
  currency: string;
  start: string;
  step: string;
  /** Larger steps, each from a price on. */
  ladder: Rung[];
  reserve: string;
  buyNow: string;
  durationMs: number;
  /** `own`: by `rules`. */
  preset: Preset | 'own';
  /** An auction's own, if no preset has them so. */
  rules?: Rules;
  /** Unset until the seller chooses one. The form then shows the default of the show or the site. */
  level?: BidderLevel | undefined;
  pauseWithoutStream: boolean;
  approval: boolean;
}

export interface Body extends Rules {
  title: string;
  description: string;
  currency: string;
  start_price: number;
  increments: [number, number][];
  reserve?: number;
  duration_ms: number;
  /** For nodes that do not know `bidder_level`. */
  guests: boolean;
  bidder_level?: BidderLevel;
  pause_without_stream: boolean;
  buy_now?: number;
  approval?: true;
}

export type Wrong = Partial<Record<'title' | 'start' | 'step' | 'ladder' | 'reserve' | 'buyNow' | 'duration', true>>;

export const presets: Record<Preset, Rules> = {
  rush: { rush: { cut_ppm_max: 500_000, cut_per_raise_ppm: 1_000_000, floor_ms: 10_000 } },
  gentle: {
    rush: { cut_ppm_max: 200_000, cut_per_raise_ppm: 300_000, floor_ms: 15_000 },
    soft_close: { window_ms: 10_000, reset_to_ms: 15_000, extensions_max: 20 },
  },
  soft: { soft_close: { window_ms: 10_000, reset_to_ms: 15_000, extensions_max: 100 } },
  fixed: {},
};

type Amounts = Pick<Form, 'currency' | 'start' | 'step' | 'ladder' | 'reserve' | 'buyNow'>;

const START_AND_STEP: Record<string, [string, string]> = { KRW: ['10,000', '1,000'], JPY: ['1,000', '100'] };

/** The amounts that a form starts with. They are never carried over from another currency. */
export function defaultAmounts(currency: string): Amounts {
  const [start, step] = START_AND_STEP[currency] ?? ['10.00', '1.00'];
  return { currency, start, step, ladder: [], reserve: '', buyNow: '' };
}

export const amountsOf = ({ currency, start, step, ladder, reserve, buyNow }: Form): Amounts => ({ currency, start, step, ladder, reserve, buyNow });

export function blankForm(currency: string, durationMs: number): Form {
  return { title: '', description: '', ...defaultAmounts(currency), durationMs, preset: 'rush', pauseWithoutStream: false, approval: false };
}

/** The form for a show's next lot: the previous lot's format and pricing, without what describes the item. */
export const nextLotForm = (previous: Form): Form => ({ ...previous, title: '', description: '', reserve: '', buyNow: '' });

/** The rows after the first, in order of price. Undefined: not a ladder, or one on which a higher bid would ask for less. */
function rows(form: Form, first: number): [number, number][] | undefined {
  const all: [number, number][] = [];
  for (const rung of form.ladder) {
    const [from, step] = [parseMoney(rung.from, form.currency), parseMoney(rung.step, form.currency)];
    if (!from.ok || !step.ok || from.minor < 1 || step.minor < 1) return undefined;
    all.push([from.minor, step.minor]);
  }
  all.sort(([a], [b]) => a - b);
  const rises = all.every(([from, step], i) => {
    const [below, before] = all[i - 1] ?? [0, first];
    return from > below && from + step >= from - 1 + before;
  });
  return rises ? all : undefined;
}

export function checkForm(form: Form): { ok: true; body: Body } | { ok: false; wrong: Wrong } {
  const wrong: Wrong = {};
  const title = form.title.trim();
  const start = parseMoney(form.start, form.currency);
  const step = parseMoney(form.step, form.currency);
  const reserve = form.reserve.trim() === '' ? undefined : parseMoney(form.reserve, form.currency);
  const buyNow = form.buyNow.trim() === '' ? undefined : parseMoney(form.buyNow, form.currency);
  const floor = Math.max(1, start.ok ? start.minor : 1, reserve?.ok ? reserve.minor : 1);
  if ([...title].length < 1 || [...title].length > TITLE_MAX) wrong.title = true;
  if (!start.ok) wrong.start = true;
  if (!step.ok || step.minor < 1) wrong.step = true;
  const ladder = rows(form, step.ok ? step.minor : 1);
  if (!ladder) wrong.ladder = true;
  if (reserve && !reserve.ok) wrong.reserve = true;
  if (buyNow && (!buyNow.ok || buyNow.minor < floor)) wrong.buyNow = true;
  if (!(form.durationMs >= DURATION_MIN_MS && form.durationMs <= DURATION_MAX_MS)) wrong.duration = true;
  if (Object.keys(wrong).length > 0 || !start.ok || !step.ok || !ladder) return { ok: false, wrong };
  return {
    ok: true,
    body: {
      title,
      description: [...form.description.trim()].slice(0, DESCRIPTION_MAX).join(''),
      currency: form.currency,
      start_price: start.minor,
      increments: [[0, step.minor], ...ladder],
      ...(reserve?.ok && { reserve: reserve.minor }),
      duration_ms: form.durationMs,
      ...(form.preset === 'own' ? form.rules : presets[form.preset]),
      guests: form.level === 'anyone',
      ...(form.level && { bidder_level: form.level }),
      pause_without_stream: form.pauseWithoutStream,
      ...(buyNow?.ok && { buy_now: buyNow.minor }),
      ...(form.approval && { approval: true as const }),
    },
  };
}

/** The form as it was for this auction: to put the same up again. */
export function formOf(auction: OwnAuction): Form {
  const plain = (minor: number | null | undefined) => (minor == null ? '' : plainMoney(minor, auction.currency));
  const rules = ({ rush, soft_close }: Rules) =>
    [rush?.cut_ppm_max, rush?.cut_per_raise_ppm, rush?.floor_ms, soft_close?.window_ms, soft_close?.reset_to_ms, soft_close?.extensions_max].join();
  const preset = (Object.keys(presets) as Preset[]).find((name) => rules(presets[name]) === rules(auction));
  return {
    title: auction.title, description: auction.description, currency: auction.currency, start: plain(auction.start_price), step: plain(auction.increments[0]?.[1]),
    ladder: auction.increments.slice(1).map(([from, step]) => ({ from: plain(from), step: plain(step) })),
    reserve: plain(auction.ownReserve), buyNow: plain(auction.buy_now), durationMs: auction.duration_ms, preset: preset ?? 'own',
    ...(!preset && { rules: { rush: auction.rush ?? null, soft_close: auction.soft_close ?? null } }),
    level: levelOf(auction), pauseWithoutStream: auction.pause_without_stream, approval: auction.approval,
  };
}
