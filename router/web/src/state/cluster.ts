/** The operator console's live data, polled while the page is visible, and which of its dialogs is open. */
import { batch, computed, signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { type Activity, mergeSamples, nodesOf, type Overview, pendingShards, type Sample } from '../core/cluster';
import {
  type Access,
  type AdminError,
  adminError,
  apiToken,
  getAccess,
  getActivity,
  getBasicOverview,
  getOverview,
  getVersions,
  type MapChange,
  type Versions,
} from '../net/admin';
import { getMissing } from '../net/admin';
import { learn } from '../net/origins';
import { users } from '../net/session';

const POLL_MS = 1_000;
const SLOW_POLL_MS = 5_000;
const STALE_AFTER_MS = 4_000;
const HISTORY_S = 600;
/** Seconds that are requested again, in case a node's sample was late. */
const OVERLAP_S = 3;

export const access = signal<Access | undefined>(undefined);
/** Why the caller has no access. */
export const denial = signal<AdminError | undefined>(undefined);
export const overview = signal<Overview | undefined>(undefined);
export const activity = signal<Activity | undefined>(undefined);
export const samples = signal<Sample[]>([]);
export const versions = signal<Versions | undefined>(undefined);
/** The warnings in the serving node's `/readyz`. */
export const nodeWarnings = signal<string[]>([]);
export const isStale = signal(false);
/** The most shards that were pending at once since the cluster was last settled. */
export const pendingPeak = signal(0);

export const nodes = computed(() => (overview.value ? nodesOf(overview.value) : []));
export const pending = computed(() => (overview.value ? pendingShards(overview.value) : []));
export const traffic = computed(() => new Map(activity.value?.shards.map((shard) => [shard.id, shard])));

export const hasScope = (scope: string): boolean => access.value?.scopes.includes(scope) ?? false;
export const canRead = computed(() => hasScope('cluster:read') || hasScope('cluster:write'));
export const canChange = computed(() => hasScope('cluster:write') && access.value?.enabled === true);

export type Operation = MapChange | { kind: 'transfer'; shard: number; to: number };
export type OpenDialog = { type: 'node' | 'shard' | 'kill'; id: number } | { type: 'operation'; operation: Operation };

export const dialog = signal<OpenDialog | undefined>(undefined);
export const closeDialog = (): void => void (dialog.value = undefined);
export const openDialog = (type: 'node' | 'shard' | 'kill', id: number): void => void (dialog.value = { type, id });
export const openOperation = (operation: Operation): void => void (dialog.value = { type: 'operation', operation });

/** Runs `load` now and `intervalMs` after each completion. `load` returns the function that publishes its result. */
function poll(intervalMs: number, stopped: AbortSignal, load: () => Promise<() => void>): void {
  const run = async (): Promise<void> => {
    if (stopped.aborted) return;
    const publish = document.hidden ? undefined : await load().catch(() => undefined);
    if (publish && !stopped.aborted) batch(publish);
    setTimeout(() => void run(), intervalMs);
  };
  void run();
}

function pollOverview({ enabled, demo }: Access, stopped: AbortSignal): void {
  let lastReplyAt = performance.now();
  poll(POLL_MS, stopped, async () => {
    const next = await (enabled ? getOverview() : getBasicOverview()).catch(() => undefined);
    return () => {
      if (next) {
        lastReplyAt = performance.now();
        if (demo) learn(next.nodes.filter((node) => node.standing !== 'decommissioned').map((node) => node.http));
        overview.value = next;
        const left = pendingShards(next).length;
        pendingPeak.value = left === 0 ? 0 : Math.max(pendingPeak.value, left);
      }
      isStale.value = performance.now() - lastReplyAt > STALE_AFTER_MS;
    };
  });
}

function pollActivity(stopped: AbortSignal): void {
  let lastReplyAt = -Infinity;
  poll(POLL_MS, stopped, async () => {
    const next = await getActivity(Math.min(HISTORY_S, Math.ceil((Date.now() - lastReplyAt) / 1_000) + OVERLAP_S));
    lastReplyAt = Date.now();
    return () => {
      activity.value = next;
      samples.value = mergeSamples(samples.value, next.samples, HISTORY_S * 1_000);
    };
  });
}

function pollCluster(granted: Access, stopped: AbortSignal): void {
  pollOverview(granted, stopped);
  pollActivity(stopped);
  poll(SLOW_POLL_MS, stopped, () => getMissing().then((next) => () => (nodeWarnings.value = next)));
  if (granted.enabled)
    poll(SLOW_POLL_MS * 3, stopped, () => getVersions().then((next) => () => (versions.value = next)));
}

function forget(): void {
  batch(() => {
    for (const state of [access, denial, overview, activity, versions, dialog]) state.value = undefined;
    samples.value = [];
    nodeWarnings.value = [];
    isStale.value = false;
  });
}

/** Polls the cluster while the calling component is mounted. Access is polled too, because it can be revoked. */
export function useClusterFeed(): void {
  useEffect(() => {
    const stop = new AbortController();
    poll(SLOW_POLL_MS, stop.signal, () =>
      getAccess().then(
        (granted) => () => {
          access.value = granted;
          denial.value = undefined;
        },
        (caught: unknown) => () => {
          const error = adminError(caught);
          if (error.status === 401 || error.status === 403) forget();
          if (!access.value) denial.value = error;
        },
      ),
    );
    return () => {
      stop.abort();
      forget();
    };
  }, [apiToken.value, users.bidder.value?.id]);
  const granted = canRead.value ? access.value : undefined;
  useEffect(() => {
    const stop = new AbortController();
    if (granted) pollCluster(granted, stop.signal);
    return () => stop.abort();
  }, [granted?.who, granted?.enabled]);
}
