/**
 * One auction as this page knows it: a fold over what the edge sends.
 *
 * ```text
 *   join ──> snap (forget, start here) ─┐
 *       └──> resumed (what I have holds)┴─> event, event, event … each the next `seq`
 *                                            │ one is missing?  ──> rejoin from the last good offset
 * ```
 *
 * Pure: `reduce(feed, message)` gives the next feed and what the shell must do. The promise behind it is that no gap
 * goes unseen: an event is shown only if it follows the last one, and a page never quietly skips.
 *
 * In state mode the edge skips bids on purpose, and each `state` says what they led to. The log shows those gaps.
 *
 * Deliberately absent: the clock (`countdown.ts`), our own bids (`bids.ts`), sockets.
 */
import { leastNext } from './terms';
import type { Auction, AuctionEvent, ChatLine, Felt, House, ServerMessage } from './types';

/** How many events and chat lines a page keeps for display. */
export const EVENTS_KEPT = 200;
export const CHAT_KEPT = 200;

export interface Feed {
  readonly id: string;
  /** Where we are; absent before the first snapshot. */
  readonly epoch?: number;
  readonly offset: number;
  readonly auction?: Auction;
  /** Oldest first. */
  readonly events: readonly AuctionEvent[];
  readonly chat: readonly ChatLine[];
  /** The leader of the chat changed: its last second may be lost, and the page says so. */
  readonly chatBreaks: readonly string[];
  /** The latest deleted messages, as `chat_epoch/cseq`, for those that the page loaded from the archive. */
  readonly deleted?: readonly string[];
  /** The latest users whose messages or names were removed, for the same purpose. */
  readonly redacted?: RedactedUsers;
  /** The show of which the auction is a lot. */
  readonly show?: { id: string; title: string } | undefined;
  /** The chat's rules. */
  readonly house?: House;
  readonly viewers: number;
  /** From the latest `counts`. A change to false means a removal, whose event may arrive later. */
  readonly reportedReserveMet?: boolean;
  /** An estimate of everyone who has visited. */
  readonly uniqueViewers?: number;
  /** What all viewers felt so far. */
  readonly felt?: Felt;
  /** A join was sent and not yet answered: what comes meanwhile can't be placed. */
  readonly joining: boolean;
}

/** What the shell must do after a message. */
export type Effect =
  | { do: 'join'; epoch?: number; offset?: number }
  /** Events that happened now (not history), for animation and announcements. */
  | { do: 'show'; event: AuctionEvent; before: Auction };

export interface Step { feed: Feed; effects: Effect[] }

export function newFeed(id: string): Feed {
  return { id, offset: 0, events: [], chat: [], chatBreaks: [], viewers: 0, joining: false };
}

/** The join to send: a resume if there is anything to resume from. */
export function join(feed: Feed): Step {
  const effect: Effect = feed.epoch === undefined || !feed.auction
    ? { do: 'join' }
    : { do: 'join', epoch: feed.epoch, offset: feed.offset };
  return { feed: { ...feed, joining: true }, effects: [effect] };
}

/** The events that the bid history lists: no clock stalls, and no one else's raise of a hidden maximum. */
export const logRows = (events: readonly AuctionEvent[], me: string | undefined): AuctionEvent[] =>
  events.filter(({ ty, actor }) => ty !== 'held' && (ty !== 'raise' || actor === me));

/** The time for which clock stalls held the countdown. */
export const heldMs = (events: readonly AuctionEvent[]): number =>
  events.reduce((sum, { ty, dms }) => sum + (ty === 'held' ? (dms ?? 0) : 0), 0);

/** History for display (older events, fetched aside): never beyond where the feed is, never over what it has. */
export function prefill(feed: Feed, older: readonly AuctionEvent[]): Feed {
  const first = feed.events[0]?.seq ?? feed.offset + 1;
  const fresh = older.filter((event) => event.seq < first);
  return fresh.length === 0 ? feed : { ...feed, events: [...fresh, ...feed.events].slice(-EVENTS_KEPT) };
}

/** What came before, as somebody asked for it, and the newest events: only without a gap between them. */
export function withPast(past: readonly AuctionEvent[], events: readonly AuctionEvent[]): readonly AuctionEvent[] {
  const last = past.at(-1)?.seq;
  const first = events[0]?.seq;
  if (last === undefined || first === undefined || first > last + 1) return events;
  return [...past, ...events.filter((event) => event.seq > last)];
}

/** Inserts events that were fetched for the gaps between `events`. */
export function fillGaps(events: readonly AuctionEvent[], fetched: readonly AuctionEvent[]): readonly AuctionEvent[] {
  const known = new Set(events.map((event) => event.seq));
  const [first, last] = [events[0]?.seq ?? 0, events.at(-1)?.seq ?? 0];
  const fresh = fetched.filter(({ seq }) => seq > first && seq < last && !known.has(seq) && known.add(seq));
  return fresh.length === 0 ? events : [...events, ...fresh].sort((a, b) => a.seq - b.seq);
}

/** For each row of the log, by `seq`, how many of `events` are missing between it and the row before. */
export function gapsBefore(rows: readonly AuctionEvent[], events: readonly AuctionEvent[]): Map<number, number> {
  const skippedUpTo = new Map(events.map((event, index) => [event.seq, event.seq - index]));
  const gaps = new Map<number, number>();
  rows.forEach((row, index) => {
    const missing = (skippedUpTo.get(row.seq) ?? 0) - (skippedUpTo.get(rows[index - 1]?.seq ?? row.seq) ?? 0);
    if (missing > 0) gaps.set(row.seq, missing);
  });
  return gaps;
}

const same = (feed: Feed): Step => ({ feed, effects: [] });

type RedactedUsers = Extract<ServerMessage, { t: 'redacted' }>['users'];

/** Drops the users' removed messages and erased names. A bid's line has no time, and stays. */
export function redact<Line extends Pick<ChatLine, 'from' | 'name' | 'at_ms'>>(lines: readonly Line[], users: RedactedUsers = []): Line[] {
  return lines.flatMap((line) => {
    const covering = users.filter(({ from, until_ms }) => from === line.from && (line.at_ms ?? Infinity) <= until_ms);
    if (covering.length === 0) return [line];
    return covering.every(({ name_only }) => name_only) ? [{ ...line, name: '' }] : [];
  });
}

export function reduce(feed: Feed, message: ServerMessage): Step {
  if (!('a' in message) || message.a !== feed.id) return same(feed);
  switch (message.t) {
    case 'snap':
      return showRemoval(feed, {
        ...feed,
        epoch: message.epoch,
        offset: message.offset,
        auction: message.auction,
        events: (message.recent ?? []).slice(-EVENTS_KEPT),
        joining: false,
      });
    case 'resumed':
      // Another epoch than ours means a restore: what we hold may never have happened.
      if (!feed.auction || message.epoch !== feed.epoch || message.offset > feed.offset) return anew(feed);
      return same({ ...feed, joining: false });
    case 'event':
      return onEvent(feed, message.event);
    case 'changed':
      return same({ ...feed, auction: message.auction });
    case 'state':
      if (message.events) return onState(feed, message, message.events);
      // The newest value while we were too slow for events; the snapshot that follows sets the offset.
      if (!feed.auction || message.seq <= feed.auction.seq) return same(feed);
      return same({
        ...feed,
        joining: true,
        auction: { ...feed.auction, price: message.price, min_next_bid: message.least, leader: message.leader ?? null, ends_at: message.ends_at ?? null, seq: message.seq },
      });
    case 'counts':
      // The edge's report may be older than the snapshot, so a met reserve stays met unless a bid was removed.
      return same({
        ...feed,
        viewers: message.viewers,
        ...(message.reserve_met != null && { reportedReserveMet: message.reserve_met }),
        ...(message.unique_viewers != null && { uniqueViewers: message.unique_viewers }),
        ...(message.reserve_met != null && feed.auction && { auction: { ...feed.auction, reserve_met: (feed.auction.reserve_met && !feed.reportedReserveMet && !feed.events.some(({ ty }) => ty === 'remove')) || message.reserve_met } }),
      });
    case 'felt': {
      const { t: _, a: __, ...felt } = message;
      return same({ ...feed, felt });
    }
    case 'chat':
      return same(onChat(feed, message.chat));
    case 'gone':
      return same({
        ...feed,
        chat: feed.chat.filter((line) => line.chat_epoch !== message.chat_epoch || line.cseq !== message.cseq),
        deleted: [...(feed.deleted ?? []), `${message.chat_epoch}/${message.cseq}`].slice(-CHAT_KEPT),
      });
    case 'redacted':
      return same({ ...feed, chat: redact(feed.chat, message.users), redacted: message.users });
    case 'lot':
      return same({ ...feed, show: message.show ? { id: message.show, title: message.show_title ?? '' } : undefined });
    case 'house':
      return same({ ...feed, house: message.house });
    default:
      return same(feed);
  }
}

/** In state mode, the removal of a bid arrives as a snapshot. */
function showRemoval({ auction: before, offset }: Feed, next: Feed): Step {
  const event = next.events.findLast(isChatEvent);
  if (!before || event?.ty !== 'remove' || event.seq <= offset) return same(next);
  return { feed: withLines(next, [bidLine(event, before)]), effects: [{ do: 'show', event, before }] };
}

/** Start again without a position. */
function anew(feed: Feed): Step {
  const { epoch: _, ...rest } = feed;
  return join({ ...rest, offset: 0 });
}

function onEvent(feed: Feed, event: AuctionEvent): Step {
  if (!feed.auction || event.seq <= feed.offset) return same(feed);
  if (event.seq !== feed.offset + 1) return feed.joining ? same(feed) : join(feed);
  const next: Feed = {
    ...feed,
    offset: event.seq,
    auction: applyEvent(feed.auction, event),
    events: [...feed.events, event].slice(-EVENTS_KEPT),
    ...(isChatEvent(event) && { chat: [...feed.chat, bidLine(event, feed.auction)].slice(-CHAT_KEPT) }),
  };
  return { feed: next, effects: [{ do: 'show', event, before: feed.auction }] };
}

/** A `state` of state mode. Its bids are shown as one, with the whole change of the deadline, also by skipped bids. */
function onState(feed: Feed, state: Extract<ServerMessage, { t: 'state' }>, events: readonly AuctionEvent[]): Step {
  if (!feed.auction || state.seq <= feed.offset) return same(feed);
  const fresh = events.filter((event) => event.seq > feed.offset);
  const bids = fresh.filter((event) => event.ty === 'bid');
  const effects: Effect[] = [];
  let auction = feed.auction;
  let moved = 0;
  for (const event of fresh) {
    if (event.ty !== 'bid') effects.push({ do: 'show', event, before: auction });
    else moved += event.seq === auction.seq + 1 ? (event.extended_ms ?? 0) - (event.cut_ms ?? 0) : event.ends_at - (auction.ends_at ?? event.ends_at);
    auction = applyEvent(auction, event);
  }
  const newest = bids.at(-1);
  if (newest) effects.push({ do: 'show', event: { ...newest, cut_ms: Math.max(0, -moved), extended_ms: Math.max(0, moved) }, before: feed.auction });
  const lines = fresh.filter(isChatEvent).map((event) => bidLine(event, auction));
  const next: Feed = {
    ...feed,
    offset: state.seq,
    auction: { ...auction, seq: state.seq, price: state.price, min_next_bid: state.least, leader: state.leader ?? null, ends_at: state.ends_at ?? null, bids: state.bids ?? auction.bids },
    events: [...feed.events, ...fresh].slice(-EVENTS_KEPT),
    ...(lines.length > 0 && { chat: [...feed.chat, ...lines].slice(-CHAT_KEPT) }),
  };
  return { feed: next, effects };
}

const isChatEvent = ({ ty }: AuctionEvent): boolean => ty === 'bid' || ty === 'remove' || ty === 'close';

/** A bid, or the close that follows the last one, among the lines of chat. */
const bidLine = (bid: AuctionEvent, { id, currency }: Auction): ChatLine => ({ chat_epoch: -1, cseq: bid.seq, from: bid.actor ?? '', name: '', id, text: '', bid, currency });

/** The chat over the video, which has space for a few lines: the messages, and the newest bid while its lot runs. */
export function overlayLines(chat: readonly ChatLine[]): ChatLine[] {
  const newest = chat.findLast((line) => line.bid);
  return chat.filter((line) => !line.bid || (line === newest && line.bid.ty !== 'close'));
}

/** Appends a lot's bids to its show's chat. */
export const withLines = (feed: Feed, lines: readonly ChatLine[]): Feed => ({ ...feed, chat: [...feed.chat, ...lines].slice(-CHAT_KEPT) });

/** What an event makes of an auction, as far as a viewer can see it. */
export function applyEvent(auction: Auction, event: AuctionEvent): Auction {
  const base: Auction = {
    ...auction,
    seq: event.seq,
    ct: event.ct,
    h: event.h,
    price: event.price,
    leader: event.leader ?? null,
    ends_at: event.ends_at,
  };
  switch (event.ty) {
    case 'open': {
      const next: Auction = { ...base, phase: 'live', left_ms: null };
      return { ...next, min_next_bid: leastNext(next) };
    }
    case 'bid': {
      const next: Auction = { ...base, bids: auction.bids + 1 };
      return { ...next, min_next_bid: leastNext(next) };
    }
    case 'pause':
      // Rules pause without anybody; whoever else isn't the seller is an operator, and only operators resume it then.
      return { ...base, phase: 'paused', left_ms: event.left_ms ?? null, frozen: event.actor != null && event.actor !== auction.seller };
    case 'extend':
      // While paused the deadline is only what it was; what counts is the time left.
      return base.phase === 'paused' ? { ...base, left_ms: (auction.left_ms ?? 0) + (event.dms ?? 0) } : base;
    case 'close':
      return { ...base, phase: 'closed', outcome: event.outcome ?? 'unsold', left_ms: null };
    case 'stream':
      return { ...base, stream: event.node != null && event.stream != null ? { node: event.node, id: event.stream } : null };
    case 'raise':
      // It may have met the reserve.
      return { ...base, min_next_bid: leastNext(base) };
    case 'remove':
      return {
        ...base,
        min_next_bid: leastNext(base.leader ? base : { ...base, bids: 0 }),
        ...(base.phase === 'paused' && { left_ms: (auction.left_ms ?? 0) + (event.dms ?? 0) }),
      };
    case 'resume':
      return { ...base, phase: 'live', left_ms: null, frozen: false };
    case 'held':
      return base;
  }
}

function onChat(feed: Feed, line: ChatLine): Feed {
  const last = feed.chat.findLast((c) => !c.bid);
  // A new leader may number a repeated message again.
  const isRepeat = (c: ChatLine) => c.chat_epoch !== line.chat_epoch && c.from === line.from && c.id === line.id && c.text === line.text;
  const known = feed.chat.some((c) => (c.chat_epoch === line.chat_epoch && c.cseq === line.cseq) || isRepeat(c));
  if (known) return feed;
  const breaks = last && last.chat_epoch !== line.chat_epoch
    ? [...feed.chatBreaks, `${line.chat_epoch}/${line.cseq}`].slice(-CHAT_KEPT)
    : feed.chatBreaks;
  return { ...feed, chat: [...feed.chat, line].slice(-CHAT_KEPT), chatBreaks: breaks };
}
