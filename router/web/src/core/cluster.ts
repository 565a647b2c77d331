/** The admin API's responses, and what the operator console derives from them. */

export interface Load { used: number; capacity: number }

export interface RosterEntry {
  id: number;
  roles: string[];
  zone: string;
  region: string;
  http: string;
  grpc: string;
  draining: boolean;
  sockets: Load | null;
  viewers: Load | null;
  /** Typical round trips in ms, to each shard node beyond the LAN, by id. Absent from release 0.2.0. */
  round_trips?: Record<string, number>;
}

export interface MapNode {
  id: number;
  zone: string;
  region: string;
  http: string;
  weight: number;
  alive: boolean;
  standing: 'active' | 'draining' | 'lost' | 'decommissioned';
}

/** `goal` is the planned placement, while it differs from `replicas`. */
export interface Shard { id: number; leader: number | null; replicas: number[]; goal: number[] | null; home_region?: string | null }

/** The failure that every shard must survive. */
export type Survival = 'zone' | 'region';

/** Either `leader_region` is set, or `markets` is not empty. */
export interface RegionPolicy { leader_region: string | null; markets: string[]; survive: Survival }

export interface PlannedMove { shard: number; from: number | null; to: number | null }

export const MOVE_STEPS = ['planned', 'learner', 'caught up', 'joint', 'handed over', 'removed'];

/** `back`: the move is being rolled back. */
export interface Move extends PlannedMove { id: number; step: string; back: boolean; reason: string; began_ms: number; ended_ms?: number }

export interface Override { shard: number; wish: 'pin' | 'exclude' | 'prefer-leader'; node: number; owner: string; until_ms: number }

export interface AuditEntry { at_ms: number; who: string; what: string; why?: string | null }

/** Continuous backup. The cluster can be restored to any time in the window, which is `null` until it has one. */
export interface BackupHealth {
  enabled: boolean;
  encrypted: boolean;
  cluster: string | null;
  restorable_from_ms: number | null;
  restorable_until_ms: number | null;
  age_ms: number | null;
  stale: boolean;
  error: string | null;
}

export type BackupState = 'off' | 'starting' | 'current' | 'stale' | 'failing';

export function backupState(backup: BackupHealth): BackupState {
  if (!backup.enabled) return 'off';
  if (backup.error !== null) return 'failing';
  if (backup.stale) return 'stale';
  return backup.restorable_until_ms === null ? 'starting' : 'current';
}

export interface Overview {
  node: number;
  version: number;
  paused: boolean;
  may_be_old: boolean;
  warnings: string[];
  nodes: MapNode[];
  roster: RosterEntry[];
  shards: Shard[];
  moves: Move[];
  waits: { shard: number; why: string }[];
  sealed: { shard: number }[];
  overrides: Override[];
  history: Move[];
  audit: AuditEntry[];
  /** Absent while the admin API is disabled, and from release 0.2.0. */
  backup?: BackupHealth;
  /** Absent from release 0.2.0. */
  region_policy?: RegionPolicy | null;
}

export interface Sample {
  at_ms: number;
  accepted: number;
  rejected: number;
  failed: number;
  p50_ms: number | null;
  p99_ms: number | null;
  sockets: number;
  viewers: number;
  stall_ms: number;
}

export interface ShardTraffic { id: number; bids_per_s: number; stall_ms: number; auctions_live: number }
export interface Relay { id: number; origin: boolean; parent: number | null; viewers: number; packets: number; lost: number }
export interface Stream { id: string; viewers: number; nodes: Relay[] }

export interface Activity {
  samples: Sample[];
  nodes: { id: number; bids_per_s: number }[];
  shards: ShardTraffic[];
  streams: Stream[];
}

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
  if (node.standing === 'draining') return held.some((shard) => shard.leader === node.id || shard.goal?.includes(node.id) === false) ? 'draining' : 'drained';
  return 'up';
}

/** All nodes, by id. */
export function nodesOf(overview: Overview): NodeView[] {
  const views = new Map<number, NodeView>();
  for (const entry of overview.roster) {
    views.set(entry.id, { ...entry, status: entry.draining ? 'draining' : 'up', alive: true, isStateless: true, replicas: 0, leaders: 0 });
  }
  const shards = overview.shards.filter((shard) => shard.id !== 0);
  for (const node of overview.nodes) {
    const replicas = shards.filter((shard) => shard.replicas.includes(node.id)).length;
    const leaders = shards.filter((shard) => shard.leader === node.id).length;
    const entry = views.get(node.id) ?? { roles: ['shard'], grpc: '', draining: false, sockets: null, viewers: null };
    views.set(node.id, { ...entry, ...node, status: statusOf(node, overview.shards), isStateless: false, replicas, leaders });
  }
  return [...views.values()].toSorted((a, b) => a.id - b.id);
}

export type ShardHealth = 'healthy' | 'degraded' | 'unavailable';

/** A shard is unavailable without a live leader or a majority, and degraded if any replica is down. */
export function shardHealth(shard: Shard, overview: Overview): ShardHealth {
  const isAlive = (id: number | null): boolean => overview.nodes.some((node) => node.id === id && node.alive);
  const up = shard.replicas.filter(isAlive).length;
  const isFenced = overview.sealed.some((fence) => fence.shard === shard.id);
  if (isFenced || !isAlive(shard.leader) || up * 2 <= shard.replicas.length) return 'unavailable';
  return up < shard.replicas.length ? 'degraded' : 'healthy';
}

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
  return overview.shards.filter((shard) => shard.goal !== null || moving.has(shard.id) || (shard.leader !== null && leaving.has(shard.leader)));
}

/** Whether `next` contains no move that the operator has not seen in `reviewed`. */
export function isCoveredBy(next: PlannedMove[], reviewed: PlannedMove[]): boolean {
  return next.every((move) => reviewed.some((seen) => seen.shard === move.shard && seen.to === move.to)
    && reviewed.some((seen) => seen.shard === move.shard && seen.from === move.from));
}

/** Keeps the last `spanMs` of samples. Newer reports of a second replace older ones. */
export function mergeSamples(known: Sample[], fresh: Sample[], spanMs: number): Sample[] {
  const [first, last] = [fresh[0], fresh.at(-1)];
  if (!first || !last) return known;
  return [...known.filter((sample) => sample.at_ms < first.at_ms && sample.at_ms >= last.at_ms - spanMs), ...fresh];
}

export interface RelayTree { relay: Relay; children: RelayTree[] }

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
