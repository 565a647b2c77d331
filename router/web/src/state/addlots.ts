/** Adds new lots to a show, on behalf of a form or an import. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Body } from '../core/draft';
import { type Item, itemIndexes, planLots } from '../core/import/plan';
import { BATCH_LOTS, LotSubmission, type SubmissionPorts } from '../core/import/submit';
import { isRehearsal } from '../core/show';
import { problemOf } from '../net/api';
import { createDraft, deleteAuction } from '../net/listings';
import { addLots, getOwnShow } from '../net/studio';
import { rememberCurrency } from './currency';
import type { ShowRoom } from './show';
import { enqueueUploads } from './uploads';

/** The quota of commands refills every second. */
const RATE_LIMIT_WAIT_MS = 1_000;
const RATE_LIMIT_WAITS_MAX = 10;

export async function withinRateLimit<T>(request: () => Promise<T>): Promise<T> {
  for (let waits = 0; ; waits += 1) {
    try {
      return await request();
    } catch (caught) {
      if (problemOf(caught).status !== 429 || waits === RATE_LIMIT_WAITS_MAX) throw caught;
      await new Promise((resolve) => window.setTimeout(resolve, RATE_LIMIT_WAIT_MS));
    }
  }
}

const portsOf = (room: ShowRoom): SubmissionPorts<File> => ({
  createDraft: async (body: Body, key: string) => {
    const draft = { ...body, ...(isRehearsal(room.id) && { rehearsal: room.id }) };
    return (await withinRateLimit(() => createDraft(draft, key))).id;
  },
  queue: async (lots) => room.changed(await withinRateLimit(() => addLots(room.id, lots))),
  isRefusal: (caught) => problemOf(caught).status === 422 && problemOf(caught).field != null,
  upload: enqueueUploads,
});

/** Appends existing drafts to the show's queue, in this order. */
export async function queueDrafts(room: ShowRoom, drafts: readonly { id: string }[]): Promise<void> {
  const lots = drafts.map(({ id }) => ({ auction: id }));
  for (let start = 0; start < lots.length; start += BATCH_LOTS) {
    await portsOf(room).queue(lots.slice(start, start + BATCH_LOTS));
  }
}

/** The server refuses to delete a draft that did reach the show. */
function discard(submission: LotSubmission<File> | undefined): void {
  for (const id of submission?.unqueued ?? []) void deleteAuction(id).catch(() => undefined);
}

export interface AddedLots {
  count: number;
  /** The errors of the items that were left out because of one of their fields, by index. */
  refusals: Map<number, unknown>;
}

/** The lots that a failed submission did add. */
export interface EarlierLots {
  title: string;
  count: number;
}

interface FailedSubmission {
  items: readonly Item<File>[];
  submission: LotSubmission<File>;
}

const termsOf = (items: readonly Item<File>[]): string =>
  JSON.stringify(items.map((item) => ({ ...item, files: item.files.map(({ name }) => name) })));

export interface LotAdder {
  /** How many lots of an unfinished submission are in the show. */
  added: number;
  /** After a failure, calling it with the same items resumes. */
  add: (items: readonly Item<File>[]) => Promise<AddedLots>;
  /** Ends a failed submission that `items` would not resume, and returns what it added, which `add` would add again. */
  settle: (items: readonly Item<File>[]) => Promise<EarlierLots | undefined>;
}

/**
 * Unmounting stops a submission after its current batch, and deletes the drafts that a failed one left. `onQueue` gets
 * each batch before its request, whose response may be lost.
 */
export function useLotAdder(room: ShowRoom, onQueue?: (lots: string[]) => void): LotAdder {
  const [added, setAdded] = useState(0);
  const [unmounted] = useState(() => new AbortController());
  const failed = useRef<FailedSubmission | undefined>(undefined);
  useEffect(
    () => () => {
      unmounted.abort();
      discard(failed.current?.submission);
    },
    [unmounted],
  );
  const settle: LotAdder['settle'] = async (items) => {
    if (!failed.current || termsOf(failed.current.items) === termsOf(items)) return undefined;
    const { items: earlier, submission } = failed.current;
    const ports = portsOf(room);
    await submission.recoverDrafts(ports);
    const show = await getOwnShow(room.id);
    room.changed(show);
    submission.acknowledge(new Set(show.lots.map(({ auction }) => auction)), ports);
    discard(submission);
    failed.current = undefined;
    return earlier[0] && submission.added > 0 ? { title: earlier[0].body.title, count: submission.added } : undefined;
  };
  const add = async (items: readonly Item<File>[]): Promise<AddedLots> => {
    if (failed.current) await settle(items);
    const submission = failed.current?.submission ?? new LotSubmission(planLots(items));
    failed.current = undefined;
    setAdded(submission.added);
    const ports = portsOf(room);
    const queue: typeof ports.queue = (lots) => {
      onQueue?.(lots.map(({ auction }) => auction));
      return ports.queue(lots);
    };
    try {
      await submission.run({ ...ports, queue }, setAdded, unmounted.signal);
    } catch (caught) {
      if (unmounted.signal.aborted) discard(submission);
      failed.current = { items, submission };
      throw caught;
    }
    setAdded(0);
    if (items[0] && submission.added > 0) rememberCurrency(items[0].body.currency);
    const itemOf = itemIndexes(items);
    const refusals = new Map([...submission.refusals].map(([lot, error]) => [itemOf[lot] ?? 0, error]));
    return { count: submission.added, refusals };
  };
  return { added, add, settle };
}
