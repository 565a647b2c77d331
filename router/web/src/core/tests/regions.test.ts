import { expect, it } from 'vitest';
import type { NodeView, Shard } from '../cluster';
import { roundTripMatrix, summarizeRegions } from '../regions';

const node = (id: number, region: string, more: Partial<NodeView> = {}): NodeView => ({
  id,
  region,
  zone: 'a',
  roles: [],
  http: '',
  grpc: '',
  draining: false,
  sockets: null,
  viewers: null,
  status: 'up',
  alive: true,
  isStateless: false,
  replicas: 0,
  leaders: 0,
  ...more,
});
const shard = (id: number, leader: number | null, home_region: string | null): Shard => ({
  id,
  leader,
  offline: [],
  home_region,
  replicas: [],
  goal: null,
});

const NODES = [
  node(1, 'eu', { leaders: 2, round_trips: { 3: 130, 5: 900 } }),
  node(2, 'eu', { zone: 'b', round_trips: { 3: 134 } }),
  node(3, 'us', { round_trips: { 1: 131, 2: 133 } }),
  node(4, 'ap', { isStateless: true, round_trips: { 1: 240, 2: 240, 3: 180 } }),
  node(5, 'sa', { status: 'removed' }),
];

it('shows the longest round trip from each region to each region that has shard nodes', () => {
  expect(roundTripMatrix(NODES, ({ region }) => region)).toEqual({
    columns: ['eu', 'us'],
    rows: [
      { name: 'eu', ms: [0, 134] },
      { name: 'us', ms: [133, undefined] },
      { name: 'ap', ms: [240, 180] },
    ],
  });
});

it('shows no round trip for a dead node, or from one that reports none', () => {
  const nodes = [
    node(1, 'eu', { round_trips: { 2: 50, 3: 70 } }),
    node(2, 'eu', { alive: false, round_trips: { 1: 50 } }),
    node(3, 'eu'),
  ];
  expect(roundTripMatrix(nodes, ({ id }) => String(id)).rows.map(({ ms }) => ms)).toEqual([
    [undefined, undefined, 70],
    [undefined, undefined, undefined],
    [undefined, undefined, undefined],
  ]);
});

it('counts the shards that are led from their home region, also for a region that has lost its nodes', () => {
  const shards = [shard(0, 3, null), shard(1, 1, 'eu'), shard(2, 1, 'us'), shard(3, null, 'sa')];
  expect(summarizeRegions(NODES, shards)).toEqual([
    { region: 'eu', shardNodes: 2, zones: 2, leaders: 2, homeShards: 1, ledFromHome: 1 },
    { region: 'sa', shardNodes: 0, zones: 0, leaders: 0, homeShards: 1, ledFromHome: 0 },
    { region: 'us', shardNodes: 1, zones: 1, leaders: 0, homeShards: 1, ledFromHome: 0 },
  ]);
});
