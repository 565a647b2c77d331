// A viewer's line gets narrow in the middle of a show, and wide again later. The picture gets smaller by itself and goes on moving,
// and comes back in its full size: over one connection, and nobody touches the page.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { narrowLine } from './lib/line.mjs';
import { watchPeers } from './lib/peers.mjs';
import { isWhole } from './lib/picture.mjs';

/** Rows of the studio's test picture. */
const FULL = 540;
/** While the line gets narrow the picture may stand for a moment, not for longer. */
const STANDS_MS = 4_000;
let cluster;
let chrome;

before(async () => { [chrome, cluster] = await Promise.all([b.launch(), startCluster('narrow')]); }, { timeout: 90_000 });
afterEach((t) => b.wreckage(t));
after(async () => { await cluster?.stop(); await chrome?.close(); });

/** In the viewer's page: when each frame is shown, and its rows. */
function writeDownFrames() {
  const video = document.querySelector('[data-testid=video]');
  window.__shown = [];
  const next = (at, { height }) => {
    window.__shown.push({ at, height });
    video.requestVideoFrameCallback(next);
  };
  video.requestVideoFrameCallback(next);
}

/** Waits for a picture of full size, or for a smaller one. */
const size = (viewer, isFull) => viewer.page.waitForFunction(([full, isFull]) => {
  const { videoHeight } = document.querySelector('[data-testid=video]');
  return videoHeight > 0 && (videoHeight === full) === isFull;
}, [FULL, isFull], { timeout: 60_000 });

/** Kilobits a second that come to a page while `work` goes on. */
async function rate(viewer, work) {
  const look = () => viewer.page.evaluate(async () => {
    const rows = [...(await window.__connections.at(-1).getStats()).values()];
    const { timestamp, bytesReceived } = rows.find(({ type }) => type === 'transport');
    return { timestamp, bytesReceived };
  });
  const first = await look();
  await work();
  const last = await look();
  return Math.round(((last.bytesReceived - first.bytesReceived) * 8) / (last.timestamp - first.timestamp));
}

test('over a line that gets narrow the picture is smaller and goes on, until the line is wide again', { timeout: 240_000 }, async (t) => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const viewer = await b.person(chrome);
  await watchPeers(viewer);
  const auction = await act.create(cluster, seller, { title: 'Paper lamp', seconds: 300 });
  await act.onAir(seller);
  await act.start(seller);
  const node = act.node(cluster, 3);
  await act.enter(cluster, viewer, node, auction, 'Lea');
  await size(viewer, true);
  const needed = await rate(viewer, () => isWhole(seller, viewer));
  // A busy machine draws fewer frames, and they need less. The smallest size and the sound need a third of it.
  const carried = Math.round((needed * 2) / 3);
  await viewer.page.evaluate(writeDownFrames);
  const widen = narrowLine(node, carried);
  let came;
  let until;
  try {
    await size(viewer, false);
    came = await rate(viewer, () => isWhole(seller, viewer));
    until = await viewer.page.evaluate(() => window.__shown.length);
  } finally {
    widen();
  }
  await size(viewer, true);
  const shown = await viewer.page.evaluate(() => window.__shown);
  await isWhole(seller, viewer);

  const when = ({ at }) => `${((at - shown[0].at) / 1_000).toFixed(1)} s`;
  const changes = shown.filter(({ height }, i) => height !== shown[i - 1]?.height).map((frame) => `${frame.height} after ${when(frame)}`);
  const stood = Math.max(...shown.slice(1).map(({ at }, i) => at - shown[i].at));
  t.diagnostic(`${needed} kbit/s, then ${came} over a line of ${carried}, wide again after ${when(shown[until - 1])}; rows: ${changes.join(', ')}; it stood for ${Math.round(stood)} ms at most`);
  const small = shown.slice(shown.findIndex(({ height }) => height < FULL), until);
  assert.ok(small.every(({ height }) => height < FULL), `no full size over a narrow line: ${changes}`);
  assert.ok(stood < STANDS_MS, `it stood for ${stood} ms`);
  assert.equal(await viewer.page.evaluate(() => window.__connections.length), 1, 'one connection');
  for (const { errors } of [seller, viewer]) assert.deepEqual(errors, []);
  await Promise.all([seller, viewer].map((p) => p.context.close()));
});
