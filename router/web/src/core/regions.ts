/** What the operator console derives about regions: their shares of the shards, and the round trips between them. */
import type { NodeView, RegionPolicy, Shard } from './cluster';

/** The longest round trip to which the cluster adapts its timeouts. */
export const ROUND_TRIP_MAX_MS = 300;

export interface RegionSummary {
  region: string;
  shardNodes: number;
  /** The zones that have a shard node. */
  zones: number;
  leaders: number;
  homeShards: number;
  /** The home shards whose leader is in the region. */
  ledFromHome: number;
}

/** The home regions that a policy names. */
export const homeRegions = (policy: RegionPolicy): string[] =>
  policy.leader_region === null ? policy.markets : [policy.leader_region];

const isPresent = (node: NodeView): boolean => node.status !== 'removed';
const distinct = (names: string[]): string[] => [...new Set(names)].toSorted();

/** Every region that has a shard node or is a shard's home, by name. The counts leave out shard 0. */
export function summarizeRegions(nodes: NodeView[], shards: Shard[]): RegionSummary[] {
  const shardNodes = nodes.filter((node) => isPresent(node) && !node.isStateless);
  const regions = distinct([
    ...shardNodes.map((node) => node.region),
    ...shards.flatMap((shard) => shard.home_region ?? []),
  ]);
  return regions.map((region) => {
    const local = shardNodes.filter((node) => node.region === region);
    const homed = shards.filter((shard) => shard.home_region === region);
    return {
      region,
      shardNodes: local.length,
      zones: distinct(local.map((node) => node.zone)).length,
      leaders: local.reduce((sum, node) => sum + node.leaders, 0),
      homeShards: homed.length,
      ledFromHome: homed.filter((shard) => local.some((node) => node.id === shard.leader)).length,
    };
  });
}

/** A node reports only the shard nodes that are beyond its LAN. */
const roundTripMs = (from: NodeView, to: NodeView): number | undefined =>
  from.id === to.id || !from.round_trips ? undefined : (from.round_trips[to.id] ?? 0);

/** `ms` has, per column, the longest round trip between the two groups, 0 on a LAN, or `undefined` if none is known. */
export interface RoundTripMatrix {
  columns: string[];
  rows: { name: string; ms: (number | undefined)[] }[];
}

/** Round trips from all live nodes to the shard nodes, grouped by `nameOf`. A dead node's last report is left out. */
export function roundTripMatrix(nodes: NodeView[], nameOf: (node: NodeView) => string): RoundTripMatrix {
  const present = nodes.filter(isPresent);
  const targets = present.filter((node) => !node.isStateless);
  const namesOf = (group: NodeView[]): string[] => [...new Set(group.map(nameOf))];
  const liveIn = (group: NodeView[], name: string): NodeView[] =>
    group.filter((node) => node.alive && nameOf(node) === name);
  const columns = namesOf(targets);
  const columnNodes = columns.map((name) => liveIn(targets, name));
  const rows = [...new Set([...columns, ...namesOf(present)])].map((name) => {
    const sources = liveIn(present, name);
    const measured = columnNodes.map((group) =>
      sources.flatMap((from) => group.flatMap((to) => roundTripMs(from, to) ?? [])),
    );
    return { name, ms: measured.map((values) => (values.length > 0 ? Math.max(...values) : undefined)) };
  });
  return { columns, rows };
}
