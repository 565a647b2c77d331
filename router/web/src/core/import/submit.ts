/**
 * Creates planned lots and queues them in order. After a failure it resumes, and creates no lot twice.
 * A lot whose fields are refused is left out, and does not stop the others.
 */
import type { Body } from '../draft';
import { freshId } from '../names';
import type { PlannedLot } from './plan';

/** Half the server's limit, so that progress is visible. */
export const BATCH_LOTS = 25;
/** Concurrent requests, which leave one of a browser's six connections to the rest of the page. */
const CONCURRENT_DRAFTS = 5;

export interface QueuedLot {
  auction: string;
  media_of?: string;
  label?: string;
}

export interface SubmissionPorts<F> {
  /** Resolves to the draft's id. A repeat with the same idempotency key yields the same draft. */
  createDraft: (body: Body, key: string) => Promise<string>;
  /** Ignores lots that the show already has. */
  queue: (lots: QueuedLot[]) => Promise<void>;
  /** Whether `createDraft` failed because of a field of that lot. */
  isRefusal?: (caught: unknown) => boolean;
  upload: (auction: string, files: readonly F[]) => void;
}

export class LotSubmission<F> {
  /** How many lots are in the show. */
  added = 0;
  /** The errors of the lots that were left out, by their index in the plan. */
  readonly refusals = new Map<number, unknown>();
  /** The lots before this index are in the show, or refused. */
  #next = 0;
  readonly #lots: (PlannedLot<F> & { key: string; id?: string; isSent?: boolean })[];

  constructor(plan: readonly PlannedLot<F>[]) {
    this.#lots = plan.map((lot) => ({ ...lot, key: freshId() }));
  }

  get total(): number {
    return this.#lots.length;
  }

  /** The drafts that were created, but may not have reached the show. */
  get unqueued(): string[] {
    return this.#lots.slice(this.#next).flatMap(({ id }) => id ?? []);
  }

  /** Learns the ids of the drafts whose responses were lost, so that `unqueued` lists them. */
  async recoverDrafts(ports: SubmissionPorts<F>): Promise<void> {
    for (const lot of this.#lots.slice(this.#next).filter(({ isSent }) => isSent)) {
      try {
        lot.id ??= await ports.createDraft(lot.body, lot.key);
      } catch (caught) {
        if (!ports.isRefusal?.(caught)) throw caught;
      }
    }
  }

  /** Completes the current batch if the show has it although its request failed. A batch is queued whole or not at all. */
  acknowledge(queued: ReadonlySet<string>, ports: SubmissionPorts<F>): void {
    if (this.unqueued.some((id) => queued.has(id))) this.#completeBatch(ports);
  }

  #completeBatch(ports: SubmissionPorts<F>): void {
    const batch = this.#lots.slice(this.#next, this.#next + BATCH_LOTS);
    const created = batch.filter(({ id }) => id !== undefined);
    for (const { id = '', files } of created) if (files.length > 0) ports.upload(id, files);
    this.#next += batch.length;
    this.added += created.length;
  }

  /** Stops before the next batch once `signal` is aborted. */
  async run(ports: SubmissionPorts<F>, onProgress: (added: number) => void, signal?: AbortSignal): Promise<void> {
    while (this.#next < this.total) {
      if (signal?.aborted) return;
      const batch = this.#lots.slice(this.#next, this.#next + BATCH_LOTS);
      for (let start = 0; start < batch.length; start += CONCURRENT_DRAFTS) {
        const results = await Promise.allSettled(
          batch.slice(start, start + CONCURRENT_DRAFTS).map(async (lot) => {
            lot.isSent = true;
            lot.id ??= await ports.createDraft(lot.body, lot.key);
          }),
        );
        for (const [offset, result] of results.entries()) {
          if (result.status === 'fulfilled') this.refusals.delete(this.#next + start + offset);
          else if (ports.isRefusal?.(result.reason)) this.refusals.set(this.#next + start + offset, result.reason);
          else throw result.reason;
        }
      }
      const created = batch.filter(({ id }) => id !== undefined);
      const queued = created.map(({ id = '', label, mediaOf }) => {
        const source = typeof mediaOf === 'number' ? this.#lots[mediaOf]?.id : mediaOf;
        return { auction: id, ...(label && { label }), ...(source !== undefined && { media_of: source }) };
      });
      if (queued.length > 0) await ports.queue(queued);
      this.#completeBatch(ports);
      onProgress(this.added);
    }
  }
}
