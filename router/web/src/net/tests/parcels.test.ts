// Shipping from a packing slip that may be out of date, with stand-ins for the order API.
import { beforeEach, expect, it, vi } from 'vitest';
import type { OrderState } from '../../core/order';
import type { ParcelDetails, ParcelLot } from '../../core/parcels';
import { Refused } from '../client';
import { shipParcel } from '../parcels';

const { getOrderPage, actOnOrder } = vi.hoisted(() => ({ getOrderPage: vi.fn(), actOnOrder: vi.fn() }));
vi.mock('../orders', () => ({ getOrderPage, actOnOrder }));
vi.mock('../api', async () => ({
  Refused: (await import('../client')).Refused,
  problemOf: (error: Refused) => error.problem,
}));

const lot = (auction: string, state: OrderState): ParcelLot => ({
  auction,
  offer: 1,
  number: auction,
  title: auction,
  amount: 1_000,
  shipping_fee: 0,
  state,
  created_ms: 0,
});

const address = { name: 'Ann', phone: '5550100', country: 'KR', postal_code: '06236', line1: 'Street 1' };
const parcel: ParcelDetails = {
  reference: 'AAAA-0000-01-X7K',
  buyer: { id: 'ann', name: 'Ann' },
  currency: 'KRW',
  paid: 2_000,
  unpaid: 1_000,
  lots: [lot('jar', 'paid'), lot('pot', 'awaiting_payment'), lot('cup', 'paid')],
  address,
};
const order = { etag: 'read', auction: 'jar', offer: 1, state: 'paid', address };
const ship = (): Promise<void> => shipParcel(parcel, { carrier: 'UPS', trackingNumber: '12' });
const STALE = { problem: { code: 'stale' } };

beforeEach(() => {
  getOrderPage.mockReset().mockResolvedValue(order);
  actOnOrder.mockReset().mockResolvedValue(order);
});

it('ships only the lots that were packed', async () => {
  await ship();
  const request = { action: 'ship', carrier: 'UPS', tracking_number: '12', lots: ['jar', 'cup'] };
  expect(actOnOrder.mock.calls).toEqual([[order, 'seller', request, { etag: 'read' }]]);
});

it('succeeds without a change if an earlier attempt has shipped the parcel', async () => {
  getOrderPage.mockResolvedValue({ ...order, state: 'shipped', carrier: 'UPS', tracking_number: '12' });
  await ship();
  expect(actOnOrder).not.toHaveBeenCalled();
});

it.each([
  { address: { ...address, line1: 'Street 2' } },
  { state: 'refund_due' },
  { state: 'shipped', carrier: 'UPS', tracking_number: '34' },
])('refuses after the change %j', async (change) => {
  getOrderPage.mockResolvedValue({ ...order, ...change });
  await expect(ship()).rejects.toMatchObject(STALE);
  expect(actOnOrder).not.toHaveBeenCalled();
});

it('corrects only the tracking number that it showed', async () => {
  const shipped = { ...parcel, lots: [lot('jar', 'shipped')], carrier: 'UPS', tracking_number: '11' };
  const correct = (): Promise<void> => shipParcel(shipped, { carrier: 'DHL', trackingNumber: '11' });
  getOrderPage.mockResolvedValue({ ...order, state: 'shipped', carrier: 'UPS', tracking_number: '22' });
  await expect(correct()).rejects.toMatchObject(STALE);
  expect(actOnOrder).not.toHaveBeenCalled();
  getOrderPage.mockResolvedValue({ ...order, state: 'shipped', carrier: 'UPS', tracking_number: '11' });
  await correct();
  expect(actOnOrder).toHaveBeenCalledOnce();
});

it.each([
  ['lots', 'stale'],
  ['carrier', 'invalid'],
])('reports a refusal of "%s" as %s', async (field, code) => {
  actOnOrder.mockRejectedValue(new Refused({ code: 'invalid', title: '', status: 422, field }));
  await expect(ship()).rejects.toMatchObject({ problem: { code } });
});
