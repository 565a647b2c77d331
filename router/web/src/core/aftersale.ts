/** The types of an order's messages, dispute and rating, and the merging of message pages. */
import type { components } from './openapi';

type Schemas = components['schemas'];
export type AfterSale = Schemas['AfterSale'];
export type OrderMessage = Schemas['OrderMessage'];
export type OrderDispute = Schemas['OrderDispute'];
export type OrderRating = Schemas['OrderRating'];
export type ProblemReason = Schemas['OrderProblemReason'];

type Numbered = Pick<OrderMessage, 'number' | 'at_ms'>;

/**
 * Adds the newest page to the loaded messages. Both are oldest first. Loaded messages stay only if the page overlaps them:
 * otherwise there is a gap, or the thread was erased and its numbers have started again.
 */
export function mergeMessages<T extends Numbered>(loaded: T[], newest: T[]): T[] {
  const overlap = loaded.findIndex(
    ({ number, at_ms: atMs }) => number === newest[0]?.number && atMs === newest[0].at_ms,
  );
  return [...loaded.slice(0, Math.max(0, overlap)), ...newest];
}
