/** The lots of each show's latest import, so that it can be undone, also after a reload. */
import { signal } from '@preact/signals';
import type { Show } from '../core/show';
import { removeLots } from '../net/studio';
import { tabStore } from '../storage';
import type { ShowRoom } from './show';
import { removeUpload, uploads } from './uploads';

/** Keeps a request within the server's limit for a body. */
const REMOVAL_LOTS = 400;

const imports = signal<Record<string, readonly string[]>>({});
const storeKey = (show: string): string => `rushroom.import.${show}`;

export function rememberImport(show: string, lots: readonly string[]): void {
  imports.value = { ...imports.value, [show]: lots };
  tabStore.set(storeKey(show), lots.join(' '));
}

/** The imported lots that are still in the show and have not started. */
export function undoableLots(show: Show): string[] {
  const imported = new Set(imports.value[show.id] ?? tabStore.get(storeKey(show.id))?.split(' '));
  const waiting = show.lots.filter(({ status }) => status === 'queued' || status === 'skipped');
  return waiting.map(({ auction }) => auction).filter((auction) => imported.has(auction));
}

/** Removes the lots, deletes their drafts and cancels their uploads. */
export async function undoImport(room: ShowRoom, lots: readonly string[]): Promise<void> {
  // From the end, because numbered lots use the photos of an earlier one.
  for (let end = lots.length; end > 0; end -= REMOVAL_LOTS) {
    const batch = lots.slice(Math.max(0, end - REMOVAL_LOTS), end);
    room.changed(await removeLots(room.id, batch, true));
    for (const upload of uploads.peek()) if (batch.includes(upload.owner)) removeUpload(upload);
  }
}
