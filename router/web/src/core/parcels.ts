/** A seller's parcels: their filters, their grouping by buyer, and their totals. */
import { hasWord, namesLot } from './lotsearch';
import type { components } from './openapi';
import { type OrderState, STATUS_GROUPS } from './order';
import { openReturn } from './returns';

export type ParcelDetails = components['schemas']['ParcelDetails'];
export type ParcelLot = components['schemas']['ParcelLot'];
export type ParcelFilter = 'all' | keyof typeof STATUS_GROUPS;
export type CurrencyTotal = components['schemas']['RecapTotal'];

export interface Shipment {
  carrier: string;
  trackingNumber: string;
}
export interface BuyerParcels {
  buyer: ParcelDetails['buyer'];
  parcels: ParcelDetails[];
}

export const lotsIn = (parcel: ParcelDetails, state: OrderState): ParcelLot[] =>
  parcel.lots.filter((lot) => lot.state === state);

/** The lot's label or number in its show. Empty outside a show. */
const soldNumber = (lot: ParcelLot): string => String(lot.lot_label ?? lot.lot_number ?? '');

export const isReadyToShip = (parcel: ParcelDetails): boolean => lotsIn(parcel, 'paid').length > 0;

/** A parcel with paid and unpaid lots matches both filters. */
export function matchesFilter(parcel: ParcelDetails, filter: ParcelFilter): boolean {
  if (filter === 'all') return true;
  if (filter === 'refunds' && parcel.lots.some(openReturn)) return true;
  const states: OrderState[] = STATUS_GROUPS[filter];
  return parcel.lots.some(({ state }) => states.includes(state));
}

/** Ignores case, and the spaces and dashes with which people group digits. */
const fold = (text: string): string => text.normalize('NFKC').toLowerCase().replace(/[\s-]/g, '');

/** A lot number as sellers write it. Up to three bare digits count as one too. */
const LOT_NUMBER = /^(?:(?:#|lot)(\d+)|(\d+)번|([1-9]\d{0,2}))$/;

/** Up to three characters with a digit, which occur in most order and phone numbers by chance. */
const SHORT_NUMBER = /^(?=.*\d).{1,3}$/;

/**
 * Whether `search` is the number of one of the lots, or each of its words occurs in a name, a title, a phone number, or
 * an order or tracking number.
 */
export function matchesSearch(parcel: ParcelDetails, buyerName: string, search: string): boolean {
  const { reference, address, tracking_number: trackingNumber, lots } = parcel;
  const lotNumber = LOT_NUMBER.exec(fold(search))?.slice(1).find(Boolean);
  if (lots.some((lot) => namesLot(lotNumber ?? search, soldNumber(lot)))) return true;
  if (lotNumber && lots.some((lot) => lot.lot_number != null)) return false;
  const names = [buyerName, address?.name, ...lots.map(({ title }) => title)].join('\n');
  const codes = [
    reference,
    address?.phone,
    trackingNumber,
    ...lots.map(({ number }) => number),
    ...(parcel.reported_payments ?? []).map(({ note }) => note),
  ].map((code) => fold(code ?? ''));
  const isInCode = (word: string) => !SHORT_NUMBER.test(word) && codes.some((code) => code.includes(word));
  return search.split(/\s+/).every((word) => hasWord(names, word) || isInCode(fold(word)));
}

/** Buyers keep the position of their first parcel. */
export function groupByBuyer(parcels: readonly ParcelDetails[]): BuyerParcels[] {
  const groups = new Map<string, BuyerParcels>();
  for (const parcel of parcels) {
    const group = groups.get(parcel.buyer.id) ?? { buyer: parcel.buyer, parcels: [] };
    group.parcels.push(parcel);
    groups.set(parcel.buyer.id, group);
  }
  return [...groups.values()];
}

export interface PickedLot {
  lot: ParcelLot;
  parcel: ParcelDetails;
  /** The position of the parcel's packing slip, from 1. */
  slip: number;
}

/** The lots that are ready to ship, by show and then by number, which is how a seller shelves them. */
export function pickList(parcels: readonly ParcelDetails[]): Map<string | undefined, PickedLot[]> {
  const picks = parcels.flatMap((parcel, at) => lotsIn(parcel, 'paid').map((lot) => ({ lot, parcel, slip: at + 1 })));
  const { compare } = new Intl.Collator('en', { numeric: true });
  picks.sort((a, b) => compare(soldNumber(a.lot), soldNumber(b.lot)) || a.lot.created_ms - b.lot.created_ms);
  const shows = new Set(parcels.filter(isReadyToShip).map(({ show }) => show ?? undefined));
  return new Map([...shows].map((show) => [show, picks.filter(({ parcel }) => (parcel.show ?? undefined) === show)]));
}

export function totalsByCurrency(parcels: readonly CurrencyTotal[]): CurrencyTotal[] {
  const totals = new Map<string, CurrencyTotal>();
  for (const { currency, paid, unpaid } of parcels) {
    const sum = totals.get(currency) ?? { paid: 0, unpaid: 0 };
    totals.set(currency, { currency, paid: sum.paid + paid, unpaid: sum.unpaid + unpaid });
  }
  return [...totals.values()];
}
