/** API calls for a seller's parcels. */
import { lotsIn, type ParcelDetails, type Shipment } from '../core/parcels';
import { hasShipment } from '../core/tracking';
import type { Problem } from '../core/types';
import { ask, call, problemOf, Refused } from './api';
import { actOnOrder, getOrderPage } from './orders';

const hat = 'seller';
const EXPORT_TIMEOUT_MS = 120_000;
const STALE: Problem = { code: 'stale', title: 'the parcel has changed', status: 409 };

/** Without either field, the current orders. */
export interface ParcelScope {
  show?: string;
  all?: boolean;
}
export interface LoadedParcels {
  parcels: ParcelDetails[];
  hasMore: boolean;
}

/** Reads pages until the list ends or has at least `wanted` parcels. */
export async function loadParcels(scope: ParcelScope, wanted: number, signal?: AbortSignal): Promise<LoadedParcels> {
  const parcels: ParcelDetails[] = [];
  let cursor: string | undefined;
  do {
    const query = { ...scope, ...(cursor && { cursor }) };
    const page = await ask('get', '/api/v1/me/parcels', { query, hat, signal });
    parcels.push(...page.items);
    cursor = page.next ?? undefined;
  } while (cursor && parcels.length < wanted);
  return { parcels, hasMore: cursor !== undefined };
}

/**
 * Ships the paid lots of `parcel`, or corrects the tracking of a shipped one. A lot that was paid since `parcel` was
 * read stays behind. Fails with `stale` if the address, the tracking or a packed lot has changed since.
 */
export async function shipParcel(parcel: ParcelDetails, shipment: Shipment): Promise<void> {
  const packed = lotsIn(parcel, 'paid');
  const [first] = [...packed, ...lotsIn(parcel, 'shipped')];
  const now = first && (await getOrderPage(first.auction, hat, { offer: first.offer }));
  if (now?.state === 'shipped' && hasShipment(now, shipment)) return;
  if (!now || now.state !== first?.state || JSON.stringify(now.address) !== JSON.stringify(parcel.address)) {
    throw new Refused(STALE);
  }
  const shown = { carrier: parcel.carrier ?? '', trackingNumber: parcel.tracking_number ?? '' };
  if (now.state === 'shipped' && !hasShipment(now, shown)) throw new Refused(STALE);
  await actOnOrder(
    now,
    hat,
    {
      action: 'ship',
      carrier: shipment.carrier,
      tracking_number: shipment.trackingNumber,
      ...(packed.length > 0 && { lots: packed.map(({ auction }) => auction) }),
    },
    { etag: now.etag },
  ).catch((caught: unknown) => {
    // The server names `lots` if one of the others has been canceled, disputed or shipped.
    throw problemOf(caught).field === 'lots' ? new Refused(STALE) : caught;
  });
}

export async function exportShippingList({ show }: ParcelScope): Promise<Blob> {
  const path = `/api/v1/me/parcels.xlsx${show ? `?${new URLSearchParams({ show })}` : ''}`;
  return (await call(path, { hat, headers: { Accept: '*/*' }, ms: EXPORT_TIMEOUT_MS })).blob();
}
