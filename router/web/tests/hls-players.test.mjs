// The player matrix: one HLS address keeps playing in five players with default settings, behind Varnish and behind a proxy
// that raises browser lifetimes. HLS_PLAYERS selects players, as in `Shaka,ffmpeg`.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { createBroadcast } from './lib/broadcast.mjs';
import * as b from './lib/browser.mjs';
import { startSmallCluster } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { PLAYERS, openPlayers } from './lib/hlsplayers.mjs';
import { startLifetimeProxy } from './lib/lifetimes.mjs';
import * as act from './lib/people.mjs';
import { CDN, startVarnish } from './lib/varnish.mjs';

const NAMES = process.env.HLS_PLAYERS?.split(',') ?? PLAYERS;
const OPTIONS = { timeout: 420_000 };
/** Serves Varnish, and is never killed. */
const EDGE = 3;
let cluster;
let chrome;
let varnish;
let proxy;

const node = (id) => act.node(cluster, id);
const routes = () => Object.entries({ Varnish: CDN, 'raised lifetimes': proxy.url });

before(
  async () => {
    chrome = await b.launch();
    cluster = await startSmallCluster('hls-players', { RUSHROOM_AUTH_GUEST_SELLERS: 'true' });
    varnish = await startVarnish(cluster.base(node(EDGE)));
    proxy = await startLifetimeProxy(CDN);
  },
  { timeout: 150_000 },
);
after(async () => {
  await chrome?.close();
  proxy?.stop();
  await varnish?.stop();
  await cluster?.stop();
});

/** Starts every player on a route, each on the show that `nextShow` returns. */
async function watch(t, [route, base], nextShow) {
  const [start, players] = [await openPlayers(t, chrome, base), []];
  for (const name of NAMES) {
    const { id } = await nextShow();
    players.push({ report: await start(name, `/hls/${id}/index.m3u8`), label: `${name} behind ${route}` });
  }
  return players;
}

/** Reports one subtest for each player, and returns those that passed, so that one failure does not hide the others. */
async function expectAll(t, players, event, isDone) {
  const outcomes = await Promise.allSettled(
    players.map(async ({ report }) => {
      const first = await report();
      const last = await eventually(event, report, (now) => now.errors.length > 0 || isDone(now, first), 45_000);
      assert.deepEqual(last.errors, []);
    }),
  );
  for (const [i, { label }] of players.entries())
    await t.test(`${label}: ${event}`, () => assert.ifError(outcomes[i].reason));
  return players.filter((_, i) => outcomes[i].status === 'fulfilled');
}

const plays =
  (colour, seconds = 3) =>
  (now, first) =>
    now.seconds[colour] - (first.seconds[colour] ?? 0) >= seconds;

for (const index of [0, 1]) {
  test(`each player is the first viewer of a stream, on route ${index + 1}`, OPTIONS, async (t) => {
    const players = await watch(t, routes()[index], async () => {
      const show = await createBroadcast(t, cluster, node(EDGE));
      await show.publish('red', node(1));
      return show;
    });
    await expectAll(t, players, 'first viewer', plays('red', 6));
  });
}

// This test kills a node, so it is the last one.
test('one address plays through a whole show', OPTIONS, async (t) => {
  const show = await createBroadcast(t, cluster, node(EDGE));
  await show.publish('red', node(1));
  let players = [];
  for (const route of routes()) players.push(...(await watch(t, route, () => show)));
  players = await expectAll(t, players, 'joining', plays('red'));
  const { headers } = await fetch(`${CDN}/hls/${show.id}/live/r0.m3u8`);
  assert.equal(headers.get('content-encoding'), 'gzip');

  await show.startLot('Tea bowl', 10);
  await show.lotCloses();
  await show.startLot('Teapot', 10);
  players = await expectAll(t, players, 'a new lot', plays('red'));
  await show.lotCloses();

  await show.disconnect('SIGTERM');
  await show.publish('lime', node(1));
  players = await expectAll(t, players, 'a quick reconnection', plays('lime'));

  await show.disconnect();
  players = await expectAll(t, players, 'a seller without network', plays('black', 6));
  const origin = (await show.publish('blue', node(2))).node;
  players = await expectAll(t, players, 'a reconnection to another node', plays('blue'));

  assert.equal(origin, 2);
  await cluster.kill(node(origin));
  players = await expectAll(t, players, 'a killed origin', plays('black'));
  await show.publish('yellow', node(1));
  players = await expectAll(t, players, 'a reconnection after the kill', plays('yellow'));

  await show.end();
  await expectAll(t, players, 'the end', ({ hasEnded }) => hasEnded);
  assert.deepEqual(proxy.failures, []);
});
