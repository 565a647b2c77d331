// Made-up admin API responses for a cluster too large to start: 128 shards on 20 shard nodes, and 6 stateless nodes.
// Node 7 is down, and node 12 is being drained.
const REGIONS = ['seoul', 'tokyo', 'oregon'];
const [DOWN, DRAINING] = [7, 12];
const range = (length, make) => Array.from({ length }, (_, index) => make(index));
const place = (id) => ({
  id,
  region: REGIONS[id % 3],
  zone: `${REGIONS[id % 3][0]}${1 + (id % 2)}`,
  http: `https://n${id}.example`,
  grpc: `n${id}.example:8081`,
});

function shard(id) {
  const first = (id * id * 3 + id * 7 + (id >> 2)) % 20;
  const replicas = [0, 1 + (id % 7), 9 + (id % 11)].map((offset) => 1 + ((first + offset) % 20));
  const spare = range(20, (index) => 1 + ((index + id) % 20)).find((node) => ![...replicas, DOWN].includes(node));
  const goal = replicas.includes(DRAINING) ? replicas.map((node) => (node === DRAINING ? spare : node)) : null;
  const offline = replicas.filter((node) => node === DOWN);
  return { id, replicas, goal, offline, leader: replicas.find((node) => node !== DOWN && node !== DRAINING) };
}

const shards = range(129, shard);
const moves = shards
  .filter(({ goal }) => goal)
  .map(({ id, goal, replicas }) => ({
    id,
    shard: id,
    from: DRAINING,
    to: goal.find((node) => !replicas.includes(node)),
    step: id % 2 ? 'learner' : 'joint',
    back: false,
    reason: 'node 12 is draining',
    began_ms: 1e12,
  }));

function member(id) {
  const roles = id <= 20 ? ['shard', 'edge', 'sfu'] : [id % 2 ? 'edge' : 'sfu'];
  const load = (role, used, capacity) => (roles.includes(role) ? { used, capacity } : null);
  return {
    ...place(id),
    roles,
    draining: false,
    sockets: load('edge', (id * 3_571) % 14_000, 15_000),
    viewers: load('sfu', (id * 433) % 2_000, 2_000),
  };
}

const overview = {
  node: 1,
  version: 412,
  paused: false,
  may_be_old: false,
  warnings: [],
  sealed: [],
  audit: [],
  shards,
  nodes: range(20, (index) => ({
    ...place(index + 1),
    weight: 1,
    alive: index + 1 !== DOWN,
    standing: index + 1 === DRAINING ? 'draining' : 'active',
  })),
  roster: range(26, (index) => member(index + 1)),
  moves: moves.slice(0, 2),
  waits: moves.slice(2).map((move, index) => ({
    shard: move.shard,
    why: index % 5 ? 'node 12 is at its limit of concurrent moves' : 'a live auction closes soon',
  })),
  overrides: [{ shard: 41, constraint: 'pin', node: 3, owner: 'olga', until_ms: 2e12 }],
  history: moves.slice(0, 3).map((move) => ({ ...move, ended_ms: move.began_ms + 1_400 })),
};

function sample(second) {
  const wave = 1.3 + Math.sin(second / 9) * 0.4 + Math.sin(second * 1.7) * 0.1;
  const isOutage = second % 60 === 20;
  return {
    at_ms: second * 1_000,
    accepted: Math.round(900 * wave),
    rejected: Math.round(5_200 * wave),
    failed: isOutage ? 240 : 0,
    p50_ms: 3 * wave,
    p99_ms: isOutage ? 380 : 22 * wave,
    sockets: Math.round(150_000 + 9_000 * wave),
    viewers: Math.round(21_000 + 2_000 * wave),
    stall_ms: isOutage ? 420 : 0,
  };
}

/** Relay and parent. */
const CASCADE = [
  [3, null],
  [6, 3],
  [1, 3],
  [2, 3],
  [4, 1],
  [22, 1],
  [10, 22],
  [5, 2],
  [26, 2],
  [24, 6],
];

/** The first nodes' admission control. The others report none. */
const ADMISSION = [
  { scheduler_lag_ms: 0.4, refused_per_s: {} },
  { scheduler_lag_ms: 18, refused_per_s: { order: 12, read: 2_400, listing: 35 } },
  { scheduler_lag_ms: 11, refused_per_s: { read: 310 } },
];

function activity() {
  const now = Math.floor(Date.now() / 1_000);
  const relays = CASCADE.map(([id, parent]) => ({
    id,
    parent,
    origin: parent === null,
    viewers: 400 + id * 57,
    packets: 90_000,
    lost: id === 5 ? 2_000 : id,
  }));
  return {
    samples: range(600, (index) => sample(now - 600 + index)),
    nodes: range(26, (index) => ({ id: index + 1, bids_per_s: 300 + index * 7, ...ADMISSION[index] })),
    shards: range(60, (rank) => ({
      id: 1 + ((40 + rank * 37) % 128),
      bids_per_s: 1_900 / (rank + 1),
      stall_ms: rank === 2 ? 420 : 0,
      auctions_live: 1 + (rank % 4),
    })),
    streams: [10, 4, 1].map((count) => ({
      id: `stream-${count}`,
      nodes: relays.slice(0, count),
      viewers: relays.slice(0, count).reduce((sum, relay) => sum + relay.viewers, 0),
    })),
  };
}

/** Serves that cluster to `page`, as an auditor sees it. */
export async function showLargeCluster(page) {
  const access = {
    who: 'abe',
    scopes: ['cluster:read', 'audit:read'],
    manages_tokens: false,
    enabled: true,
    demo: false,
    starts_nodes: false,
  };
  await page.route('**/api/v1/admin/access', (route) => route.fulfill({ json: access }));
  await page.route('**/api/v1/admin/overview', (route) => route.fulfill({ json: overview }));
  await page.route('**/api/v1/cluster/activity?*', (route) => route.fulfill({ json: activity() }));
}
