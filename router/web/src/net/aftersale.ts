/** API calls for an order's messages, problems and rating. */
import type { AfterSale, OrderMessage, OrderRating, ProblemReason } from '../core/aftersale';
import type { components } from '../core/openapi';
import type { OrderRef } from '../core/order';
import { ask, call } from './api';
import { type Etag, ifMatch } from './precondition';
import type { Hat } from './session';

type Schemas = components['schemas'];
export type ChargebackDetails = Schemas['ChargebackDetails'];

const PHOTO_TIMEOUT_MS = 60_000;

const target = ({ auction: id, offer }: OrderRef, hat: Hat) => ({ at: { id }, query: { offer }, hat });

export const getAfterSale = (order: OrderRef, hat: Hat, signal?: AbortSignal): Promise<AfterSale> =>
  ask('get', '/api/v1/orders/{id}/after-sale', { ...target(order, hat), signal, once: true });

/** The page of messages below a number, or the newest page. Oldest first. */
export async function listMessages(order: OrderRef, hat: Hat, before?: number): Promise<OrderMessage[]> {
  const { items } = await ask('get', '/api/v1/orders/{id}/messages', {
    ...target(order, hat),
    query: { offer: order.offer, ...(before && { cursor: String(before) }) },
  });
  return items.toReversed();
}

const withPhotos = <B>(body: B, photos: string[], key: string) => ({
  body: { ...body, photos: photos as NonNullable<Schemas['NewOrderMessage']['photos']> },
  headers: { 'Idempotency-Key': key },
  ...(photos.length > 0 && { ms: PHOTO_TIMEOUT_MS }),
});

export const sendMessage = (
  order: OrderRef,
  hat: Hat,
  text: string,
  photos: string[],
  key: string,
): Promise<OrderMessage> =>
  ask('post', '/api/v1/orders/{id}/messages', { ...target(order, hat), ...withPhotos({ text }, photos, key) });
export const reportProblem = (
  order: OrderRef,
  hat: Hat,
  body: { reason: ProblemReason; description: string; lots?: string[] },
  photos: string[],
  key: string,
): Promise<OrderMessage> =>
  ask('post', '/api/v1/orders/{id}/problems', { ...target(order, hat), ...withPhotos(body, photos, key) });
export async function getPhoto({ auction, offer }: OrderRef, hat: Hat, number: number): Promise<Blob> {
  const path = `/api/v1/orders/${auction}/photos/${number}?offer=${offer}`;
  return (await call(path, { hat, headers: { Accept: '*/*' }, ms: PHOTO_TIMEOUT_MS })).blob();
}
export const markMessagesRead = (order: OrderRef, hat: Hat, upTo: number): Promise<unknown> =>
  ask('put', '/api/v1/orders/{id}/messages/read', { ...target(order, hat), body: { up_to: upTo } });
export const listUnreadOrders = async (hat: Hat, signal: AbortSignal): Promise<Schemas['UnreadOrder'][]> =>
  (await ask('get', '/api/v1/me/unread-orders', { hat, signal, once: true })).items;
export const rateOrder = (
  order: OrderRef,
  hat: Hat,
  body: { stars: number; comment: string },
  etag: Etag,
): Promise<OrderRating> => ask('put', '/api/v1/orders/{id}/rating', { ...target(order, hat), body, ...ifMatch(etag) });
export const removeRating = (order: OrderRef, etag: Etag): Promise<unknown> =>
  ask('delete', '/api/v1/admin/orders/{id}/rating', { ...target(order, 'bidder'), ...ifMatch(etag) });
export const listSellerRatings = async (id: string, signal: AbortSignal): Promise<OrderRating[]> =>
  (await ask('get', '/api/v1/sellers/{id}/ratings', { at: { id }, signal, once: true })).items;
export const listDisputes = (cursor: string | undefined, signal: AbortSignal): Promise<Schemas['DisputeQueue']> =>
  ask('get', '/api/v1/admin/disputes', { query: cursor ? { cursor } : {}, hat: 'bidder', signal });
export const listChargebacks = async (order: OrderRef, hat: Hat, signal?: AbortSignal): Promise<ChargebackDetails[]> =>
  (await ask('get', '/api/v1/orders/{id}/chargebacks', { ...target(order, hat), signal })).items;
export const saveChargebackStatement = (
  order: OrderRef,
  hat: Hat,
  { id: chargeback, etag }: ChargebackDetails,
  text: string,
): Promise<unknown> =>
  ask('put', '/api/v1/orders/{id}/chargebacks/statement', {
    ...target(order, hat),
    body: { chargeback, text },
    ...ifMatch(etag),
  });
