/** The upload queue for item photos and videos. It outlives pages, so a form can close while its photos are still uploading. */
import { effect, signal } from '@preact/signals';
import type { Problem } from '../core/types';
import { problemOf } from '../net/api';
import { holdReload } from '../net/release';
import { upload } from '../net/upload';
import { guardUnload } from './unload';

export interface Upload {
  id: number;
  owner: string;
  file: File;
  sentBytes: number;
  problem?: Problem;
  abort: AbortController;
}

/** Waiting, running and failed uploads. `owner` is the id of an auction or show. */
export const uploads = signal<readonly Upload[]>([]);
let lastId = 0;

function update(id: number, change: Partial<Upload>): void {
  uploads.value = uploads.value.map((one) => (one.id === id ? { ...one, ...change } : one));
}

/** Cancels an upload, or dismisses a failed one. */
export function removeUpload({ id, abort }: Upload): void {
  abort.abort();
  uploads.value = uploads.value.filter((one) => one.id !== id);
}

/** Uploads the files one after another, which keeps their order. */
export async function startUploads(owner: string, files: readonly File[], after?: Promise<void>): Promise<void> {
  const added = files.map((file) => ({ id: (lastId += 1), owner, file, sentBytes: 0, abort: new AbortController() }));
  uploads.value = [...uploads.value, ...added];
  await after;
  for (const one of added) {
    try {
      await upload(owner, one.file, one.abort.signal, (sentBytes) => update(one.id, { sentBytes }));
      removeUpload(one);
    } catch (caught) {
      update(one.id, { problem: problemOf(caught) });
    }
  }
}

let lastEnqueued = Promise.resolve();

/** Uploads one lot's files after another's, so that an import does not open a hundred connections. */
export function enqueueUploads(owner: string, files: readonly File[]): void {
  lastEnqueued = startUploads(owner, files, lastEnqueued);
}

holdReload(() => uploads.peek().length > 0);

effect(() => (uploads.value.every((one) => one.problem) ? undefined : guardUnload()));
