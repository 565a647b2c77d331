/** Which tab shows each of the staff's queues, and how much work waits there. */
import { useRef } from 'preact/hooks';
import { staffQueues } from '../../state/inbox';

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

/** Counts how often work has arrived in an empty queue, whose view would otherwise contradict its badge. */
export function useArrivals(tab: string | undefined): number {
  const length = queueLength(tab);
  const { current: seen } = useRef({ tab, length, arrivals: 0 });
  if (seen.tab === tab && seen.length === 0 && length) seen.arrivals += 1;
  seen.tab = tab;
  seen.length = length;
  return seen.arrivals;
}
