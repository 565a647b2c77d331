/** Views of a show's list of lots. */
import type { components } from './openapi';
import type { Auction, ServerMessage } from './types';

export type Show = components['schemas']['Show'];
export type NextShow = components['schemas']['NextShow'];
export type Lot = components['schemas']['Lot'];

export type ShowDelta = Extract<ServerMessage, { t: 'show_delta' }>;

/** The show after a delta. `base` must be the result of the socket's previous `show` or `show_delta` frame. */
export function applyDelta(base: Show, { show, removed, placed }: ShowDelta): Show {
  const outdated = new Set([...removed, ...placed.map(({ lot }) => lot.auction)]);
  const lots = base.lots.filter((lot) => !outdated.has(lot.auction));
  for (const { index, lot } of placed) lots.splice(index, 0, lot);
  return { ...show, lots };
}

/** The lots still to run, in order. */
export const upcoming = (show: Show): Lot[] => show.lots.filter((lot) => lot.status === 'queued');

export const lastClosed = (show: Show): Lot | undefined => show.lots.findLast((lot) => lot.status === 'closed');

/** The seller's own label, or else the assigned number. */
export const shownNumber = (lot: Pick<Lot, 'label' | 'number'> | undefined): string =>
  String(lot?.label ?? lot?.number ?? '');

export const lotNumber = (show: Show, auction: string): string | undefined =>
  shownNumber(show.lots.find((lot) => lot.auction === auction)) || undefined;

/** Whether a show or a lot belongs to a rehearsal. The server reserves this prefix for them. */
export const isRehearsal = (id: string): boolean => id.startsWith('rehearsal-zq7x-');

/** The lots that shoppers see. */
export const listedLots = (show: Show): Lot[] => show.lots.filter((lot) => lot.status !== 'skipped');

/** An auction in the form of a lot, so that stand-alone auctions and shows share one result view. */
export function asLot(auction: Auction): Lot {
  const { id, title, currency, start_price, duration_ms, phase, outcome, price, leader } = auction;
  const lot = { auction: id, title, currency, start_price, duration_ms };
  if (phase !== 'closed') return { ...lot, status: phase === 'live' || phase === 'paused' ? 'live' : 'queued' };
  return {
    ...lot,
    status: 'closed',
    outcome: outcome ?? 'unsold',
    ...(outcome === 'sold' && { price, winner: leader ?? null }),
  };
}

/** The show with a lot's result, which can arrive on the lot's own feed before the show reports it. */
export function withResult(show: Show, auction: Auction | undefined): Show {
  if (auction?.phase !== 'closed') return show;
  const lots = show.lots.map((lot) =>
    lot.auction === auction.id && lot.status !== 'closed' ? { ...lot, ...asLot(auction) } : lot,
  );
  return { ...show, lots, ...(show.current === auction.id && { current: null }) };
}

/** A lot keeps the id of the guest who won it, but its order belongs to the account that has claimed that guest. */
export const withClaimedWinner = (
  lot: Lot,
  me: string | undefined,
  isClaimedBy: (account: string, guest: string) => boolean,
): Lot => (me && lot.winner && isClaimedBy(me, lot.winner) ? { ...lot, winner: me } : lot);

/** Has the form of an account's id, and belongs to nobody. */
const ERASED_ACCOUNT = `m-${'0'.repeat(32)}`;

/** A user who signs in again after deleting their account has its id, but must not be shown as the winner of its lots. */
export const withErasedWinner = (lot: Lot, erased: readonly string[]): Lot =>
  erased.includes(lot.auction) ? { ...lot, winner: ERASED_ACCOUNT } : lot;

export const wonBy = (lots: readonly Lot[], user: string | undefined): Lot[] =>
  lots.filter((lot) => user !== undefined && lot.winner === user);
