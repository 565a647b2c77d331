// GStreamer at either end of a node: a WebRTC of another family (webrtcbin, libnice) that shares nothing with browsers or with us.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { watchPeers } from './lib/peers.mjs';

/** libnice takes no loopback address for a peer's. This one leads nowhere: its link leads nowhere. */
const ADDRESS = '192.0.2.1';
let cluster;
let chrome;

before(async () => {
  assert.equal(process.env.RUSHROOM_NETNS, '1', 'run it by `npm run test:browser`: it needs a network namespace');
  execFileSync('sh', ['-ec', `ip link add media type veth peer nowhere; ip address add ${ADDRESS}/24 dev media; ip link set media up; ip link set nowhere up`]);
  [chrome, cluster] = await Promise.all([b.launch(), startCluster('gstreamer', { RUSHROOM_MEDIA_IP: ADDRESS })]);
}, { timeout: 90_000 });
afterEach((t) => b.wreckage(t));
after(async () => {
  await cluster?.stop();
  await chrome?.close();
  execFileSync('ip', ['link', 'delete', 'media']);
});

/** Runs it (by Debian's Python, which has its bindings) until it has counted so many pictures; ends it with `stop()`. */
async function gstreamer(args, pictures) {
  const script = new URL('./lib/gstreamer.py', import.meta.url).pathname;
  const child = spawn('/usr/bin/python3', [script, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  for await (const line of createInterface({ input: child.stdout })) {
    if (Number(line.split(' ')[1]) >= pictures) return { stop: () => child.kill('SIGKILL') };
  }
  throw new Error('it ended before it had enough');
}

test('a page shows what GStreamer sends', { timeout: 60_000 }, async () => {
  const [seller, viewer] = [await b.person(chrome), await b.person(chrome)];
  const auction = await act.create(cluster, seller, { title: 'Lamp by GStreamer', seconds: 300 });
  await act.start(seller);
  const token = await seller.page.evaluate(() => Object.values(localStorage).map((kept) => /"token":"([^"]+)"/.exec(kept)?.[1]).find(Boolean));
  const publisher = await gstreamer(['publish', `${cluster.base(act.node(cluster, 1))}/whip/${auction.id}`, token], 30);
  await act.enter(cluster, viewer, act.node(cluster, 3), auction, 'Lea');
  await viewer.page.waitForFunction(() => document.querySelector('[data-testid=video]').getVideoPlaybackQuality().totalVideoFrames > 60);
  assert.deepEqual(viewer.errors, []);
  publisher.stop();
  await Promise.all([seller, viewer].map((p) => p.context.close()));
});

test('GStreamer decodes what a page sends', { timeout: 60_000 }, async () => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  await watchPeers(seller, { codec: 'VP8' });
  const auction = await act.create(cluster, seller, { title: 'Lamp for GStreamer', seconds: 300 });
  await act.onAir(seller);
  await act.start(seller);
  const viewer = await gstreamer(['watch', `${cluster.base(act.node(cluster, 3))}/whep/${auction.id}`], 90);
  viewer.stop();
  await seller.context.close();
});
