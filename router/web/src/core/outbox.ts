/**
 * The user's chat messages, from the tap until the room has them. A leader acknowledges a message from memory, so only
 * its echo or a `posted` frame confirms it. Until then it is sent again under the same id, which the edge deduplicates.
 *
 * Pure: time is an argument, and what must be sent is returned.
 */
import { busyDelayMs } from './backoff';
import type { Problem } from './types';

/** The delay before the first repeat. It doubles, because repeats count towards the sender's rate limit. */
const RESEND_MS = 2_000;
const GIVE_UP_MS = 20_000;
/** The edge accepts this many messages at once. */
const OUTBOX_MAX = 10;

export interface OutgoingLine {
  readonly id: string;
  readonly text: string;
  /** It was not confirmed in time, and waits for the user. */
  readonly isFailed: boolean;
  readonly sends: number;
  readonly sendAt: number;
  /** The end of the wait that the edge has asked for. */
  readonly notBefore: number;
  readonly until: number;
}

export type Outbox = readonly OutgoingLine[];

export const pending = (outbox: Outbox): Outbox => outbox.filter((line) => !line.isFailed);
export const isFull = (outbox: Outbox): boolean => pending(outbox).length >= OUTBOX_MAX;
export const remove = (outbox: Outbox, id: string): Outbox => outbox.filter((line) => line.id !== id);

/** Queues a message, or a failed one again. The oldest failed message makes room if necessary. */
export function add(outbox: Outbox, id: string, text: string, now: number): Outbox {
  const notBefore = outbox.find((line) => line.id === id)?.notBefore ?? now;
  const others = remove(outbox, id);
  const evicted = others.length >= OUTBOX_MAX ? others.find((line) => line.isFailed) : undefined;
  const line = {
    id,
    text,
    isFailed: false,
    sends: 0,
    sendAt: Math.max(now, notBefore),
    notBefore,
    until: now + GIVE_UP_MS,
  };
  return [...others.filter((other) => other !== evicted), line];
}

/** After a reconnect or a change of the chat's leader, everything is due as soon as the edge allows. */
export const resend = (outbox: Outbox, now: number): Outbox =>
  outbox.map((line) => ({ ...line, sendAt: Math.max(now, line.notBefore) }));

/** Applies the edge's problem with a message. Returns `undefined` if it is a final refusal. */
export function refuse(outbox: Outbox, id: string, problem: Problem, now: number, random: number): Outbox | undefined {
  if (problem.code === 'busy') {
    const at = now + busyDelayMs(problem, random);
    return outbox.map((line) => (line.id === id ? { ...line, sendAt: at, notBefore: at } : line));
  }
  // A repeat that exceeds the rate limit says nothing about the original.
  const isRepeated = outbox.some((line) => line.id === id && line.sends > 1);
  return ['timeout', 'unavailable'].includes(problem.code) || (problem.code === 'rate' && isRepeated)
    ? outbox
    : undefined;
}

/** Fails the messages that have run out of time, and returns those to send now. `wakeAt` is when to call again. */
export function due(
  before: Outbox,
  now: number,
  isConnected: boolean,
): { outbox: Outbox; send: OutgoingLine[]; wakeAt: number | undefined } {
  const send: OutgoingLine[] = [];
  const outbox = before.map((line) => {
    if (line.isFailed || line.until <= now) return { ...line, isFailed: true };
    if (!isConnected || line.sendAt > now) return line;
    send.push(line);
    return { ...line, sends: line.sends + 1, sendAt: now + RESEND_MS * 2 ** Math.min(line.sends, 2) };
  });
  const times = pending(outbox).map((line) => (isConnected ? Math.min(line.sendAt, line.until) : line.until));
  return { outbox, send, wakeAt: times.length > 0 ? Math.min(...times) : undefined };
}
