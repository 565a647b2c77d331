/** Which tab shows each of the staff's queues, and how much work waits there. */
import { useEffect, useRef } from 'preact/hooks';
import { staffQueues } from '../../state/inbox';
import type { Paged } from '../../state/paged';

/** The lists of the Users tab. Each is a value of the `tab` parameter, which notices and e-mail link to. */
export const USER_LISTS = ['sellers', 'identities', 'exposures', 'approved', 'rejected'] as const;
export type UserList = (typeof USER_LISTS)[number];

export function queueLength(tab: string | undefined): number | undefined {
  const queues = staffQueues.value;
  if (!queues) return undefined;
  const { applications, identities = 0, exposures = 0, reports, disputes } = queues;
  const users = applications + identities + exposures;
  const lengths: Record<string, number> = { sellers: applications, identities, exposures, users, reports, disputes };
  return lengths[tab ?? ''];
}

/**
 * Reads a queue's list again when its badge changes, so that the two agree. With `keyOf`, a row that is already shown
 * stays as it is, because the reader may be deciding on it.
 */
export function useCurrentQueue<T>(tab: string, list: Paged<T>, keyOf?: (item: T) => string): void {
  const length = queueLength(tab);
  const previous = useRef(length);
  const keepShown = (current: T[], shown: T[]): T[] =>
    current.map((item) => shown.find((one) => keyOf && keyOf(one) === keyOf(item)) ?? item);
  useEffect(() => {
    if (previous.current !== length && length !== undefined && (previous.current !== undefined || list.items))
      // The list stays as it is if this fails, and each decision is checked by the server.
      list.refresh(keepShown).catch(() => undefined);
    previous.current = length;
  }, [length]);
}
