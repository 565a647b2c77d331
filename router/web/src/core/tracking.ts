/** Matches the rows of a spreadsheet of tracking numbers to a seller's parcels. */
import { carrierName } from './carriers';
import { isReadyToShip, type ParcelDetails, type Shipment } from './parcels';
import { findHeader } from './table/header';

/** The server's limit for a carrier and for a tracking number. */
export const SHIPMENT_FIELD_MAX = 60;

const COLUMNS = {
  tracking: [
    'tracking number',
    'tracking no',
    'tracking code',
    'tracking id',
    'tracking',
    'waybill number',
    'waybill',
    'awb',
    '운송장번호',
    '송장번호',
    '등기번호',
    '운송장',
    '송장',
  ],
  carrier: [
    'carrier',
    'shipping carrier',
    'carrier name',
    'courier',
    '택배사',
    '택배사명',
    '택배회사',
    '배송사',
    '배송업체',
  ],
} as const;

/** An order number, and the check code that a parcel's reference adds. Carriers name this column in many ways. */
const REFERENCE = /^([0-9A-Z]{4}-[0-9A-Z]{4}-[0-9A-Z]{2})(-[0-9A-Z]{3})?$/;
/** A long number that a spreadsheet has rounded, such as `6.88912E+11`. */
const ROUNDED_NUMBER = /^\d(?:[.,]\d+)?E\+\d+$|^\d[.,]\d+E\d+$/i;
const TRACKING_NUMBER = /^[A-Z0-9][A-Z0-9 -]*$/i;

export type TrackingError =
  | 'no_reference'
  | 'unknown'
  | 'changed'
  | 'not_ready'
  | 'rounded'
  | 'malformed'
  | 'no_carrier'
  | 'long_carrier'
  | 'conflict'
  | 'shared';

/** `correct` replaces the tracking of a shipped parcel. */
export interface TrackingMatch extends Shipment {
  row: number;
  parcel: ParcelDetails;
  change: 'ship' | 'correct' | 'none';
}
export interface TrackingFailure {
  row: number;
  reference: string;
  error: TrackingError;
}

/** Rows are numbered as in the spreadsheet. Each parcel has at most one match. */
export interface TrackingPlan {
  matches: TrackingMatch[];
  failures: TrackingFailure[];
}

/** A row that has a tracking number. `references` are its cells that look like an order number. */
export interface TrackingRow extends Shipment {
  row: number;
  references: string[];
}

/** Removes the apostrophe or the `="…"` with which a file keeps a number as text. */
const cellText = (cell = ''): string =>
  cell
    .normalize('NFKC')
    .trim()
    .replace(/^'|^="(.*)"$/, '$1')
    .trim();

const compact = (trackingNumber: string): string => trackingNumber.replace(/[\s-]/g, '').toUpperCase();

/** `undefined` if the sheet has no column of tracking numbers. */
export function trackingRows(sheet: string[][]): TrackingRow[] | undefined {
  const best = findHeader(sheet, COLUMNS);
  // A carrier's file may name the carrier once, above the table.
  const header = best?.columns.tracking === undefined ? findHeader(sheet, { ...COLUMNS, carrier: [] }) : best;
  const trackingColumn = header?.columns.tracking;
  if (!header || trackingColumn === undefined) return undefined;
  const carrierColumn = header.columns.carrier;
  const rows = sheet.map((cells, index): TrackingRow => ({
    row: index + 1,
    trackingNumber: cellText(cells[trackingColumn]),
    carrier: carrierColumn === undefined ? '' : cellText(cells[carrierColumn]),
    references: cells
      .map((cell, column) => (column === trackingColumn ? '' : cellText(cell).toUpperCase()))
      .filter((cell) => REFERENCE.test(cell)),
  }));
  return rows.slice(header.row + 1).filter(({ trackingNumber }) => trackingNumber !== '');
}

/** The order number with which a reference starts. */
const numberOf = (reference: string): string => REFERENCE.exec(reference)?.[1] ?? '';

type ParcelIndex = Map<string, { parcel: ParcelDetails; state: string }>;

function matchRow(entry: TrackingRow, index: ParcelIndex, defaultCarrier: string): TrackingMatch | TrackingFailure {
  const { row, references, trackingNumber } = entry;
  const reference = references.find((text) => index.has(numberOf(text))) ?? references[0] ?? '';
  const fail = (error: TrackingError): TrackingFailure => ({ row, reference, error });
  const found = index.get(numberOf(reference));
  if (!found) return fail(reference ? 'unknown' : 'no_reference');
  const { parcel, state } = found;
  if (state !== (isReadyToShip(parcel) ? 'paid' : 'shipped')) return fail('not_ready');
  if (reference !== numberOf(reference) && reference !== parcel.reference) return fail('changed');
  if (ROUNDED_NUMBER.test(trackingNumber)) return fail('rounded');
  const isWellFormed = TRACKING_NUMBER.test(trackingNumber) && /\d/.test(trackingNumber);
  if (!isWellFormed || trackingNumber.length > SHIPMENT_FIELD_MAX) return fail('malformed');
  const carrier = carrierName(entry.carrier || parcel.carrier || defaultCarrier);
  if (!carrier) return fail('no_carrier');
  if (carrier.length > SHIPMENT_FIELD_MAX) return fail('long_carrier');
  const shipment = { row, parcel, carrier, trackingNumber };
  if (state === 'paid') return { ...shipment, change: 'ship' };
  return { ...shipment, change: hasShipment(parcel, shipment) ? 'none' : 'correct' };
}

const shipmentKey = ({ carrier, trackingNumber }: Shipment): string =>
  `${carrierName(carrier)}\n${compact(trackingNumber)}`;

/** Whether a parcel or an order already has this carrier and tracking number, however they are written. */
export const hasShipment = (shipped: Pick<ParcelDetails, 'carrier' | 'tracking_number'>, shipment: Shipment): boolean =>
  shipmentKey({ carrier: shipped.carrier ?? '', trackingNumber: shipped.tracking_number ?? '' }) ===
  shipmentKey(shipment);

/** The keys that occur with different values. */
function ambiguousKeys(pairs: [key: string, value: string][]): Set<string> {
  const last = new Map(pairs);
  return new Set(pairs.filter(([key, value]) => last.get(key) !== value).map(([key]) => key));
}

/**
 * A parcel may have a row for each of its lots, and one buyer's parcels may share a box. If rows contradict each other
 * in any other way, none of them is used.
 */
export function planTracking(rows: TrackingRow[], parcels: ParcelDetails[], defaultCarrier: string): TrackingPlan {
  const index: ParcelIndex = new Map();
  for (const parcel of parcels) for (const { number, state } of parcel.lots) index.set(number, { parcel, state });
  const results = rows.map((row) => matchRow(row, index, defaultCarrier));
  const found = results.filter((result) => 'parcel' in result);
  const failures = results.filter((result) => 'error' in result);
  const conflicting = ambiguousKeys(found.map((match) => [match.parcel.reference, shipmentKey(match)]));
  const shared = ambiguousKeys(found.map((match) => [shipmentKey(match), match.parcel.buyer.id]));
  const matches = new Map<string, TrackingMatch>();
  for (const match of found) {
    const {
      row,
      parcel: { reference },
    } = match;
    if (conflicting.has(reference)) failures.push({ row, reference, error: 'conflict' });
    else if (shared.has(shipmentKey(match))) failures.push({ row, reference, error: 'shared' });
    else if (!matches.has(reference)) matches.set(reference, match);
  }
  return { matches: [...matches.values()], failures: failures.toSorted((a, b) => a.row - b.row) };
}
