/** The admin API's responses, and what the operator console derives from them. */
import type { components } from './openapi';

type Schemas = components['schemas'];

// Some types leave out fields, because the console builds them from `GET /cluster` while the admin API is disabled.
export type Load = Schemas['NodeLoad'];
export type RosterEntry = Omit<Schemas['RosterEntry'], 'publishers'>;
export type MapNode = Pick<Schemas['MapNode'], keyof Schemas['NodeSummary'] | 'standing' | 'decommissioning'>;
export type Shard = Omit<Schemas['ShardPlacement'], 'replica_ids' | 'can_commit' | 'availability'>;
export type Survival = Schemas['SurvivalGoal'];
export type RegionPolicy = Schemas['RegionPolicy'];
export type PlannedMove = Omit<Schemas['PlannedMove'], 'reason'>;
export type Override = Schemas['PlacementOverride'];
export type AuditEntry = Pick<Schemas['MapAuditEntry'], 'at_ms' | 'who' | 'what'> &
  Partial<Pick<Schemas['MapAuditEntry'], 'why'>>;
export type Hold = Schemas['ClusterHold'];
export type BackupHealth = Schemas['BackupHealth'];

/** A move in progress, or with `ended_ms` a finished one. */
export type Move = Omit<Schemas['ReplicaMove'], 'from_replica' | 'to_replica' | 'forced'> &
  Partial<Pick<Schemas['FinishedMove'], 'ended_ms'>>;

export const MOVE_STEPS = ['planned', 'learner', 'caught up', 'joint', 'handed over', 'removed'];

export type BackupState = 'off' | 'starting' | 'current' | 'stale' | 'failing';

export function backupState(backup: BackupHealth): BackupState {
  if (!backup.enabled) return 'off';
  if (backup.error !== null) return 'failing';
  if (backup.stale) return 'stale';
  return backup.restorable_until_ms === null ? 'starting' : 'current';
}

interface OverviewLists {
  nodes: MapNode[];
  roster: RosterEntry[];
  shards: Shard[];
  moves: Move[];
  sealed: Pick<Schemas['RecoveryFence'], 'shard'>[];
  history: Move[];
  audit: AuditEntry[];
  /** These two are unknown while the admin API is disabled. */
  holds?: Hold[];
  backup?: BackupHealth;
}

export type Overview = Omit<Schemas['ClusterOverview'], keyof OverviewLists | 'epoch' | 'run_state'> & OverviewLists;

export type Activity = Schemas['ClusterActivity'];
export type Sample = Schemas['ActivitySample'];
export type ShardTraffic = Schemas['ShardActivity'];
export type Stream = Schemas['StreamActivity'];
export type Relay = Schemas['StreamRelay'];

export type NodeStatus = 'up' | 'down' | 'draining' | 'drained' | 'lost' | 'leaving' | 'removed';

/** A node of the map or the roster. The counts leave out shard 0. */
export interface NodeView extends RosterEntry {
  status: NodeStatus;
  alive: boolean;
  isStateless: boolean;
  weight?: number;
  replicas: number;
  leaders: number;
}

/** A drained node keeps the replicas that no other node can take. */
function statusOf(node: MapNode, shards: Shard[]): NodeStatus {
  const held = shards.filter((shard) => shard.replicas.includes(node.id));
  if (node.standing === 'decommissioned') return held.length > 0 ? 'leaving' : 'removed';
  if (node.standing === 'lost') return 'lost';
  if (!node.alive) return 'down';
  if (node.decommissioning) return 'leaving';
  if (node.standing === 'draining')
    return held.some((shard) => shard.leader === node.id || shard.goal?.includes(node.id) === false)
      ? 'draining'
      : 'drained';
  return 'up';
}

/** All nodes, by id. */
export function nodesOf(overview: Overview): NodeView[] {
  const views = new Map<number, NodeView>();
  for (const entry of overview.roster) {
    views.set(entry.id, {
      ...entry,
      status: entry.draining ? 'draining' : 'up',
      alive: true,
      isStateless: true,
      replicas: 0,
      leaders: 0,
    });
  }
  const shards = overview.shards.filter((shard) => shard.id !== 0);
  for (const node of overview.nodes) {
    const replicas = shards.filter((shard) => shard.replicas.includes(node.id)).length;
    const leaders = shards.filter((shard) => shard.leader === node.id).length;
    const entry = views.get(node.id) ?? { roles: ['shard'], grpc: '', draining: false, sockets: null, viewers: null };
    views.set(node.id, {
      ...entry,
      ...node,
      status: statusOf(node, overview.shards),
      isStateless: false,
      replicas,
      leaders,
    });
  }
  return [...views.values()].toSorted((a, b) => a.id - b.id);
}

export type ShardHealth = 'healthy' | 'degraded' | 'unavailable';

/** The server names a leader only for a shard that can commit. */
export function shardHealth(shard: Shard): ShardHealth {
  if (shard.leader === null) return 'unavailable';
  return shard.offline.length ? 'degraded' : 'healthy';
}

/** Whether a node is up, and so is its replica of the shard if it has one. */
export const isReplicaUp = (shard: Shard, node: NodeView): boolean => node.alive && !shard.offline.includes(node.id);

/** Leaves out the holds, which a node's `/readyz` reports among its warnings. */
export const otherWarnings = (warnings: string[], holds: Hold[]): string[] =>
  warnings.filter((text) => !holds.some((hold) => text.startsWith(hold.message)));

export type ReplicaState = 'leader' | 'follower' | 'incoming' | 'planned' | 'outgoing';

/** The part that a node plays in a shard, if any. */
export function replicaState(shard: Shard, node: number, move: Move | undefined): ReplicaState | undefined {
  if (shard.leader === node) return 'leader';
  if (move?.to === node) return move.back ? 'outgoing' : 'incoming';
  const isWanted = shard.goal?.includes(node);
  if (!shard.replicas.includes(node)) return isWanted ? 'planned' : undefined;
  return isWanted === false || (move?.from === node && !move.back) ? 'outgoing' : 'follower';
}

/** The shards that have a move ahead of them, or are led by a node that is being drained or removed. */
export function pendingShards(overview: Overview): Shard[] {
  const leaving = new Set(overview.nodes.filter((node) => node.standing !== 'active').map((node) => node.id));
  const moving = new Set(overview.moves.map((move) => move.shard));
  return overview.shards.filter(
    (shard) => shard.goal !== null || moving.has(shard.id) || (shard.leader !== null && leaving.has(shard.leader)),
  );
}

/** Whether `next` contains no move that the operator has not seen in `reviewed`. */
export function isCoveredBy(next: PlannedMove[], reviewed: PlannedMove[]): boolean {
  return next.every(
    (move) =>
      reviewed.some((seen) => seen.shard === move.shard && seen.to === move.to) &&
      reviewed.some((seen) => seen.shard === move.shard && seen.from === move.from),
  );
}

/** Keeps the last `spanMs` of samples. Newer reports of a second replace older ones. */
export function mergeSamples(known: Sample[], fresh: Sample[], spanMs: number): Sample[] {
  const [first, last] = [fresh[0], fresh.at(-1)];
  if (!first || !last) return known;
  return [...known.filter((sample) => sample.at_ms < first.at_ms && sample.at_ms >= last.at_ms - spanMs), ...fresh];
}

export interface RelayTree {
  relay: Relay;
  children: RelayTree[];
}

/** A stream's relays as trees, the origin's first. A relay whose parent is unknown starts a tree of its own. */
export function relayTrees(relays: Relay[]): RelayTree[] {
  const placed = new Set<number>();
  const grow = (relay: Relay): RelayTree => {
    placed.add(relay.id);
    const children = relays.filter((child) => child.parent === relay.id && !child.origin && !placed.has(child.id));
    return { relay, children: children.map(grow) };
  };
  const rank = (relay: Relay): number => (relay.origin ? 0 : relays.some((other) => other.id === relay.parent) ? 2 : 1);
  // Reports are not simultaneous, so they can form a cycle during a failover.
  return relays.toSorted((a, b) => rank(a) - rank(b)).flatMap((relay) => (placed.has(relay.id) ? [] : [grow(relay)]));
}

/** The smallest of 1, 2 or 5 times a power of ten that is at least `value`. */
export function axisMax(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return ([1, 2, 5].find((step) => step * power >= value) ?? 10) * power;
}
