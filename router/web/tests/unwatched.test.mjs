// The studio stops uploading simulcast layers that nobody watches, and resumes them on demand.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startCluster } from './lib/cluster.mjs';
import { renditions } from './lib/crowd.mjs';
import { eventually } from './lib/eventually.mjs';
import { watchPeers } from './lib/peers.mjs';
import * as act from './lib/people.mjs';
import { isWhole } from './lib/picture.mjs';

/** The RIDs of the layers, which are 135, 270 and 540 pixels high. */
const ALL_LAYERS = ['q', 'h', 'f'];
const TIMEOUT_MS = 60_000;
let cluster;
let chrome;

before(
  async () => {
    // An origin that records needs every layer.
    [chrome, cluster] = await Promise.all([b.launch(), startCluster('unwatched', { RUSHROOM_MEDIA_RECORD: 'false' })]);
  },
  { timeout: 90_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

/** The video statistics of one type, from each peer connection that the page has had. */
const videoStats = ({ page }, wanted) =>
  page.evaluate(async (type) => {
    const reports = await Promise.all(window['__connections'].map((connection) => connection.getStats()));
    return reports.flatMap((report) => [...report.values()]).filter((row) => row.type === type && row.kind === 'video');
  }, wanted);

/** The layers that send a frame while the lowest layer sends 24. */
async function uploadedLayers(seller) {
  const framesSent = async () =>
    Object.fromEntries((await videoStats(seller, 'outbound-rtp')).map((row) => [row.rid, row.framesSent]));
  const start = await eventually('the lowest layer has sent a frame', framesSent, ({ q }) => q > 0);
  const end = await eventually('the lowest layer sends more frames', framesSent, ({ q }) => q >= start.q + 24);
  return ALL_LAYERS.filter((rid) => end[rid] > start[rid]);
}

const uploadsOnly = (seller, layers, why) =>
  eventually(
    `the seller uploads exactly ${layers} ${why}`,
    () => uploadedLayers(seller),
    (found) => found.join() === layers.join(),
    TIMEOUT_MS,
  );

const showsHeight = ({ page }, height) =>
  eventually(
    `the viewer's video is ${height} pixels high`,
    () => page.$eval(b.at('video'), (video) => video.videoHeight),
    (found) => found === height,
    TIMEOUT_MS,
  );

test('an unwatched layer stops, and returns for a WebRTC or an HLS viewer', { timeout: 300_000 }, async () => {
  const [seller, viewer] = [await b.person(chrome, { width: 800, height: 600 }), await b.person(chrome)];
  await Promise.all([watchPeers(seller), watchPeers(viewer)]);
  const auction = await act.create(cluster, seller, { title: 'Paper fan', seconds: 600 });
  await act.onAir(seller);
  await act.start(seller);
  // The notice tells a paused layer from one that the browser's bandwidth estimate has not started yet.
  await seller.page.waitForSelector(b.at('layers-paused'), { state: 'attached', timeout: TIMEOUT_MS });
  await uploadsOnly(seller, ['q'], 'without viewers');

  // The viewer is in the other region, so its demand crosses a relay.
  const edge = cluster.base(act.node(cluster, 3));
  await viewer.page.goto(`${edge}/a/${auction.id}`);
  await viewer.page.waitForSelector(b.at('video'));
  await showsHeight(viewer, 540);
  await isWhole(seller, viewer);

  await viewer.page.setViewportSize({ width: 390, height: 800 });
  await showsHeight(viewer, 270);
  await seller.page.waitForSelector(b.at('layers-paused'), { state: 'attached', timeout: TIMEOUT_MS });
  await uploadsOnly(seller, ['q', 'h'], 'for a phone');
  const received = await videoStats(viewer, 'inbound-rtp');
  assert.deepEqual(
    received.map(({ packetsLost }) => packetsLost),
    [0],
    'one connection, with unbroken sequence numbers',
  );

  const playlist = async () => (await fetch(`${edge}/hls/${auction.id}/index.m3u8`)).text();
  await eventually(
    'HLS has a rendition for each layer',
    playlist,
    (text) => renditions(text).length === ALL_LAYERS.length,
    TIMEOUT_MS,
  );
  await uploadsOnly(seller, ALL_LAYERS, 'for HLS');
  assert.deepEqual([seller.errors, viewer.errors], [[], []]);
});
