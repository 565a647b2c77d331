import { expect, it } from 'vitest';
import {
  axisMax,
  type BackupHealth,
  backupState,
  isCoveredBy,
  isReplicaUp,
  type MapNode,
  mergeSamples,
  type Move,
  nodesOf,
  otherWarnings,
  type Overview,
  pendingShards,
  type Relay,
  type RelayTree,
  relayTrees,
  replicaState,
  type Sample,
  type Shard,
  shardHealth,
} from '../cluster';

const node = (id: number, more: Partial<MapNode> = {}): MapNode => ({
  id,
  zone: 'a',
  region: 'x',
  http: '',
  weight: 1,
  alive: true,
  standing: 'active',
  ...more,
});
const shard: Shard = { id: 1, leader: 1, replicas: [1, 2, 3], offline: [], goal: null };
const cluster = (nodes: MapNode[], more: Partial<Overview> = {}): Overview => ({
  node: 1,
  version: 1,
  paused: false,
  may_be_old: false,
  warnings: [],
  roster: [],
  moves: [],
  waits: [],
  sealed: [],
  overrides: [],
  history: [],
  audit: [],
  shards: [shard],
  nodes,
  ...more,
});
const relay = (id: number, parent: number | null): Relay => ({
  id,
  parent,
  origin: id === 1,
  viewers: 0,
  packets: 0,
  lost: 0,
});
const draw = (tree: RelayTree): string => `${tree.relay.id}(${tree.children.map(draw).join('')})`;
const sample = (second: number, accepted: number): Sample => ({
  at_ms: second * 1_000,
  accepted,
  rejected: 0,
  failed: 0,
  p50_ms: null,
  p99_ms: null,
  sockets: 0,
  viewers: 0,
  stall_ms: 0,
});

it.each([
  [1, [], 'healthy'],
  [1, [3], 'degraded'],
  [null, [], 'unavailable'],
  [null, [2, 3], 'unavailable'],
])('a shard with leader %o and offline replicas %o is %s', (leader: number | null, offline: number[], health) => {
  expect(shardHealth({ ...shard, leader, offline })).toBe(health);
});

it('shows a closed replica on a live node as offline', () => {
  const nodes = nodesOf(cluster([node(1), node(2), node(4, { alive: false })]));
  expect(nodes.map((one) => isReplicaUp({ ...shard, offline: [2] }, one))).toEqual([true, false, false]);
});

it('does not repeat a hold among the warnings', () => {
  const holds = [{ kind: 'paused', message: 'jobs are paused', exit: null }];
  expect(otherWarnings(['jobs are paused. To end this, resume', 'other'], holds)).toEqual(['other']);
});

it('tells nodes that still have shards to give up from those that are done', () => {
  const nodes = [
    node(1, { standing: 'draining' }),
    node(2, { standing: 'decommissioned' }),
    node(3, { standing: 'draining' }),
    node(5, { standing: 'decommissioned', alive: false }),
  ];
  expect(nodesOf(cluster(nodes)).map(({ status }) => status)).toEqual(['draining', 'leaving', 'drained', 'removed']);
});

it('shows a node without replicas as leaving until it has handed its data over', () => {
  const nodes = [node(5, { standing: 'draining', decommissioning: true })];
  expect(nodesOf(cluster(nodes)).map(({ status }) => status)).toEqual(['leaving']);
});

it('counts a shard as pending until a drained node has given up its leadership', () => {
  expect(pendingShards(cluster([node(1, { standing: 'draining' })]))).toEqual([shard]);
  expect(pendingShards(cluster([node(1), node(2, { standing: 'draining' })]))).toEqual([]);
});

it('shows both ends of a move', () => {
  const moving = { ...shard, goal: [1, 2, 4] };
  const move: Move = { id: 1, shard: 1, from: 3, to: 4, step: 'learner', back: false, reason: '', began_ms: 0 };
  expect([1, 2, 3, 4, 5].map((id) => replicaState(moving, id, undefined))).toEqual([
    'leader',
    'follower',
    'outgoing',
    'planned',
    undefined,
  ]);
  expect(replicaState(moving, 4, move)).toBe('incoming');
  expect([3, 4].map((id) => replicaState(shard, id, { ...move, back: true }))).toEqual(['follower', 'outgoing']);
});

it('accepts a plan that has only lost moves since it was reviewed', () => {
  const reviewed = [
    { shard: 1, from: 3, to: 4 },
    { shard: 2, from: 1, to: 4 },
  ];
  expect(isCoveredBy(reviewed.slice(1), reviewed)).toBe(true);
  expect(isCoveredBy([{ shard: 1, from: 3, to: 5 }], reviewed)).toBe(false);
  expect(isCoveredBy([{ shard: 3, from: 3, to: 4 }], reviewed)).toBe(false);
});

it('shows every relay once, even without a parent or in a cycle', () => {
  const relays = [relay(5, 6), relay(3, 2), relay(6, 5), relay(4, 9), relay(2, 1), relay(1, null)];
  expect(relayTrees(relays).map(draw)).toEqual(['1(2(3()))', '4()', '5(6())']);
});

it('replaces repeated samples and drops old ones', () => {
  expect(mergeSamples([sample(1, 1), sample(2, 1), sample(3, 1)], [sample(3, 2), sample(4, 2)], 2_000)).toEqual([
    sample(2, 1),
    sample(3, 2),
    sample(4, 2),
  ]);
});

it('rounds an axis up', () => expect([10, 11, 200, 4_300, 5_001].map(axisMax)).toEqual([10, 20, 200, 5_000, 10_000]));

it.each<[Partial<BackupHealth>, string]>([
  [{}, 'current'],
  [{ enabled: false }, 'off'],
  [{ restorable_until_ms: null }, 'starting'],
  [{ restorable_until_ms: null, stale: true }, 'stale'],
  [{ stale: true, error: 'node 2: access denied' }, 'failing'],
])('a continuous backup with %o is %s', (more, state) => {
  const backup = {
    enabled: true,
    encrypted: true,
    cluster: null,
    restorable_from_ms: 1,
    restorable_until_ms: 2,
    age_ms: 0,
    stale: false,
    error: null,
  };
  expect(backupState({ ...backup, ...more })).toBe(state);
});
