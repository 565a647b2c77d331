/** The pure rules of paying and being paid: wallets, the progress of a charge, partial refunds and a seller's checklist. */
import { parseMoney } from './money';
import type { paths } from './openapi';
import { hasEnded, type OrderCourse, type OrderPage, type SellerSettings } from './order';

type Body<P extends keyof paths> = paths[P] extends {
  get: { responses: { 200: { content: { 'application/json': infer B } } } };
}
  ? B
  : never;
export type PaymentSetup = Body<'/api/v1/payments'>;
export type Wallet = Body<'/api/v1/me/wallet'>;
export type PayoutStatus = Body<'/api/v1/me/payout-account'>['status'];
export type StaffPayoutAccount = Body<'/api/v1/admin/users/{id}/payout-account'>;
export type SavedCard = NonNullable<Wallet['card']>;
export type WalletItem = 'address' | 'card';

const BRANDS: Record<string, string> = {
  amex: 'American Express',
  diners: 'Diners Club',
  jcb: 'JCB',
  unionpay: 'UnionPay',
};

export const cardLabel = ({ brand, last4 }: SavedCard): string =>
  `${BRANDS[brand] ?? brand.charAt(0).toUpperCase() + brand.slice(1)} •••• ${last4}`;

/** What the buyer has to add next. A card is charged only for an order with an address, so the address comes first. */
export function missingItem(wallet: Pick<Wallet, WalletItem>, needs: WalletItem): WalletItem | undefined {
  if (!wallet.address) return 'address';
  return needs === 'card' && !wallet.card ? 'card' : undefined;
}

/** `path` may have a query string. An undefined `value` removes the parameter. */
export function withParameter(path: string, name: string, value: string | undefined): string {
  const url = new URL(path, 'http://site');
  if (value === undefined) url.searchParams.delete(name);
  else url.searchParams.set(name, value);
  return url.pathname + url.search;
}

export type PaymentProgress =
  'checkout' | 'unpaid' | 'on_hold' | 'awaiting_tax' | 'charging' | 'failed' | 'reported' | 'paid' | 'canceled';

export function paymentProgress(
  order: OrderCourse & Pick<OrderPage, 'charge' | 'payment_hold' | 'tax'>,
): PaymentProgress {
  const { state, charge, payment_hold: hold, tax } = order;
  if (hasEnded(order)) return 'canceled';
  if (state === 'awaiting_checkout') return 'checkout';
  if (state === 'payment_reported') return 'reported';
  if (state !== 'awaiting_payment') return 'paid';
  if (hold) return 'on_hold';
  if (tax?.status === 'pending') return 'awaiting_tax';
  if (charge?.status === 'pending') return 'charging';
  return charge?.status === 'failed' && charge.reason !== 'abandoned' ? 'failed' : 'unpaid';
}

/** Whether a further win can join the parcel of the last of these orders, and so pays only the additional shipping fee. */
export const hasOpenParcel = (
  orders: readonly (Pick<OrderPage, 'state' | 'currency'> | null)[],
  currency: string,
): boolean =>
  ['awaiting_checkout', 'awaiting_payment', 'payment_reported', 'paid'].includes(
    orders.findLast((order) => order?.currency === currency && order.state !== 'canceled')?.state ?? '',
  );

const LONG_SHOW_MS = 12 * 3_600_000;

/** Whether a payment that the buyer starts can wait for the end of the show, without a risk of missing its deadline. */
export const canPayAfterShow = (
  order: Pick<OrderPage, 'state' | 'payment_mode' | 'due_ms'>,
  nowMs: number,
  setup?: Pick<PaymentSetup, 'saves_cards'>,
): boolean =>
  (order.payment_mode === 'direct' || setup?.saves_cards === false) &&
  order.state.startsWith('awaiting_') &&
  (order.due_ms ?? Infinity) > nowMs + LONG_SHOW_MS;

const CHARGING_POLL_MS = { least: 1_000, most: 15_000 };
const UNPAID_POLL_MS = 30_000;

/** How long to wait before reading a won lot's order again. A charge that has taken long is unlikely to finish in the next second. */
export function nextPollMs(progress: PaymentProgress | undefined, watchedMs: number): number | undefined {
  if (progress === 'paid' || progress === 'canceled') return undefined;
  if (progress !== undefined && progress !== 'charging' && progress !== 'awaiting_tax') return UNPAID_POLL_MS;
  return Math.min(CHARGING_POLL_MS.most, Math.max(CHARGING_POLL_MS.least, watchedMs / 4));
}

export const refundable = ({ total, refunded }: Pick<OrderPage, 'total' | 'refunded'>): number =>
  total - (refunded ?? 0);

/** Checks a typed partial refund. Returning all that is left ends the sale, which is another action. */
export function partialRefund(
  text: string,
  order: Pick<OrderPage, 'total' | 'refunded' | 'currency'>,
): number | 'invalid' | 'too_large' {
  const parsed = parseMoney(text, order.currency);
  if (!parsed.ok) return parsed.why === 'too_big' ? 'too_large' : 'invalid';
  if (parsed.minor === 0) return 'invalid';
  return parsed.minor < refundable(order) ? parsed.minor : 'too_large';
}

/** The currencies that lots may use: those that both the site and the card processor allow. An empty list allows any. */
export function allowedCurrencies(bySite: readonly string[], byProcessor: readonly string[]): string[] {
  if (byProcessor.length === 0) return [...bySite];
  const both = bySite.filter((code) => byProcessor.includes(code));
  return both.length > 0 ? both : [...byProcessor];
}

/** The country that the payout form starts with. An empty `payable` allows any. */
export const initialCountry = (guess: string, payable: readonly string[]): string =>
  payable.length === 0 || payable.includes(guess) ? guess : payable.length === 1 ? (payable[0] ?? '') : '';

/** The currencies of a seller's lots that would ship free only because they have no rate. */
export const unratedCurrencies = ({ shipping }: SellerSettings, inUse: readonly string[]): string[] =>
  [...new Set(inUse)].filter((currency) => !shipping.some((rate) => rate.currency === currency));

export interface SetupStep {
  name: 'identity' | 'payouts' | 'instructions' | 'shipping';
  isDone: boolean;
  /** Submitted, and staff have yet to decide. */
  isWaiting?: boolean;
}

/** The step of the seller's legal identity. There is none while they may sell without one. */
export function identitySteps(identity: Body<'/api/v1/me/seller-identity'> | undefined): SetupStep[] {
  if (!identity || identity.standing === 'optional') return [];
  const isDone = identity.standing === 'complete';
  return [{ name: 'identity', isDone, isWaiting: !isDone && identity.latest?.review === 'pending' }];
}

/** What a seller needs before a show. `inUse` are the currencies of their lots. */
export function setupSteps(
  { provider, takes_cards: takesCards }: Pick<PaymentSetup, 'provider' | 'takes_cards'>,
  settings: SellerSettings,
  payouts: PayoutStatus,
  inUse: readonly string[],
): SetupStep[] {
  const shipping: SetupStep = {
    name: 'shipping',
    isDone: settings.shipping.length > 0 && unratedCurrencies(settings, inUse).length === 0,
  };
  if (takesCards) return [{ name: 'payouts', isDone: payouts === 'ready' }, shipping];
  return provider === 'direct'
    ? [{ name: 'instructions', isDone: settings.payment_instructions !== '' }, shipping]
    : [shipping];
}
