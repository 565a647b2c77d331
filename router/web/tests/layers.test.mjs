// A picture in three sizes, sent and seen by real Chromium: a page starts with the smallest and climbs, gets no more than its
// window shows, and its decoder goes on over every change.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { isWhole } from './lib/picture.mjs';

let cluster;
let chrome;

before(async () => { [chrome, cluster] = await Promise.all([b.launch(), startCluster('layers')]); }, { timeout: 90_000 });
afterEach((t) => b.wreckage(t));
after(async () => { await cluster?.stop(); await chrome?.close(); });

/** Keeps a page's peer connections, and every height that its picture has had. */
const watched = (person) => person.page.addInitScript(() => {
  window.__connections = [];
  window.__heights = [];
  window.RTCPeerConnection = class extends window.RTCPeerConnection {
    constructor(...given) {
      super(...given);
      window.__connections.push(this);
    }
  };
  const note = ({ target: { videoHeight } }) => {
    if (videoHeight && window.__heights.at(-1) !== videoHeight) window.__heights.push(videoHeight);
  };
  for (const event of ['loadedmetadata', 'resize']) document.addEventListener(event, note, true);
});

/** Rows of a page's stats about pictures of one direction. */
const rows = (person, type) => person.page.evaluate(async (wanted) => {
  const found = [];
  for (const pc of window.__connections) {
    if (pc.connectionState !== 'connected') continue;
    for (const row of (await pc.getStats()).values()) if (row.type === wanted && row.kind === 'video') found.push({ ...row });
  }
  return found;
}, type);

const height = (person, wanted) => person.page.waitForFunction((h) => document.querySelector('[data-testid=video]')?.videoHeight === h, wanted, { timeout: 60_000 });

test('a page gets the size that suits it, and goes on over every change', { timeout: 240_000 }, async (t) => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const viewer = await b.person(chrome, { width: 1280, height: 800 });
  await Promise.all([watched(seller), watched(viewer)]);
  const auction = await act.create(cluster, seller, { title: 'Paper lamp', seconds: 300 });
  await act.onAir(seller);
  await act.start(seller);
  await seller.page.waitForSelector(`${b.at('console')}[data-phase=live]`);
  await viewer.page.goto(`${cluster.base(act.node(cluster, 3))}/a/${auction.id}`);
  await viewer.page.waitForSelector(`${b.at('room')}[data-phase=live]`);
  await height(viewer, 540);
  const sent = await rows(seller, 'outbound-rtp');
  t.diagnostic(`sent: ${sent.map((r) => `${r.rid} ${r.frameWidth}x${r.frameHeight} ${r.framesEncoded} frames`).join(', ')}`);
  assert.deepEqual(sent.map((r) => r.rid).sort(), ['f', 'h', 'q']);
  // A phone's window: 390 pixels wide.
  await viewer.page.setViewportSize({ width: 390, height: 800 });
  await height(viewer, 270);
  await viewer.page.setViewportSize({ width: 1280, height: 800 });
  await height(viewer, 540);
  await isWhole(seller, viewer);
  const [received] = await rows(viewer, 'inbound-rtp');
  const heights = await viewer.page.evaluate(() => window.__heights);
  t.diagnostic(`heights ${heights.join(' ')}; ${received.framesDecoded} frames decoded, ${received.framesDropped} dropped, ${received.freezeCount} freezes of ${received.totalFreezesDuration} s, ${received.pliCount} keyframes asked for, ${received.packetsLost} packets lost`);
  // 540 / 4; where the codec is H.264, rows are even.
  assert.ok([134, 135].includes(heights[0]), `the smallest first: ${heights}`);
  assert.equal(received.packetsLost, 0, 'numbers are unbroken');
  assert.equal((await rows(viewer, 'inbound-rtp')).length, 1, 'one connection, one stream');
  for (const person of [seller, viewer]) assert.deepEqual(person.errors, []);
  await Promise.all([seller, viewer].map((p) => p.context.close()));
});
