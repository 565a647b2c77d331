/** The titles of auctions and shows that a page knows only by id. */
import { signal } from '@preact/signals';
import { getAuction } from '../net/api';
import { getShow } from '../net/staff';

const titles = signal<ReadonlyMap<string, string>>(new Map());
const requested = new Set<string>();
/** A list can name dozens, so they are read one at a time. */
let queue: Promise<unknown> = Promise.resolve();

async function load(id: string, isShow: boolean): Promise<void> {
  const { title } = await (isShow ? getShow(id) : getAuction(id, 'bidder'));
  titles.value = new Map(titles.peek()).set(id, title);
}

/** Asks once. If the request fails, as for a deleted draft, the title stays unknown. */
export function findTitle(id: string, isShow: boolean): void {
  if (requested.has(id)) return;
  requested.add(id);
  queue = queue.then(() => load(id, isShow)).catch(() => undefined);
}

export const knownTitle = (id: string): string | undefined => titles.value.get(id);
