// A seller in each codec that Chromium encodes, seen in the other region: nothing on the way decodes, so each has its own traps.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { isWhole } from './lib/picture.mjs';
import { received, watchPeers } from './lib/peers.mjs';

let cluster;
let chrome;

before(async () => { [chrome, cluster] = await Promise.all([b.launch(), startCluster('codecs')]); }, { timeout: 90_000 });
afterEach((t) => b.wreckage(t));
after(async () => { await cluster?.stop(); await chrome?.close(); });

for (const codec of ['VP8', 'H264', 'VP9', 'AV1']) {
  test(`${codec} is seen as it was sent`, { timeout: 120_000 }, async (t) => {
    const seller = await b.person(chrome, { width: 800, height: 600 });
    const viewer = await b.person(chrome);
    // Also after a failure: a page that keeps encoding would starve the next test.
    t.after(() => Promise.all([seller, viewer].map((p) => p.context.close())));
    await watchPeers(seller, { codec });
    await watchPeers(viewer);
    const auction = await act.create(cluster, seller, { title: `Lamp in ${codec}`, seconds: 120 });
    await act.onAir(seller);
    await act.start(seller);
    await act.enter(cluster, viewer, act.node(cluster, 3), auction, 'Lea');
    await act.pictureMoves(viewer, codec);
    await isWhole(seller, viewer);
    const seen = await received(viewer.page);
    t.diagnostic(`${codec}: ${seen.frames} frames decoded`);
    assert.equal(seen.codec, `video/${codec}`);
    for (const { errors } of [seller, viewer]) assert.deepEqual(errors, []);
  });
}
