// No video failure takes bidding with it, and a viewer has video while any path works. Every spectator is sent to HLS.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { SHOWN_COLOUR, createBroadcast } from './lib/broadcast.mjs';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { openPlayers } from './lib/hlsplayers.mjs';
import { startLifetimeProxy } from './lib/lifetimes.mjs';
import * as act from './lib/people.mjs';
import { HLS_VIDEO, WEBRTC_PLAYING, watchVideoRequests } from './lib/player.mjs';
import { CDN, startVarnish } from './lib/varnish.mjs';
import { inNamespace } from './lib/wall.mjs';
import { startWebKit } from './lib/webkit.mjs';

const OPTIONS = { timeout: 180_000 };
const HLS_PLAYING = '.video[data-transport=hls][data-picture=playing]';
const HLS_COLOUR = `document.querySelector('${HLS_PLAYING}') && ${SHOWN_COLOUR}(document.querySelector('${HLS_VIDEO}'))`;
let cluster;
let chrome;

const edge = () => act.node(cluster, 1);

before(
  async () => {
    inNamespace();
    chrome = await b.launch();
    cluster = await startEmptyNode('fallback', {
      RUSHROOM_AUTH_GUEST_SELLERS: 'true',
      RUSHROOM_CLUSTER_SHARDS: '2',
      RUSHROOM_MEDIA_HLS_BASE_URL: CDN,
      RUSHROOM_MEDIA_WEBRTC_RESERVE_PERCENT: '100',
    });
  },
  { timeout: 120_000 },
);
afterEach(async (t) => {
  await b.wreckage(t);
  await Promise.all(chrome?.contexts().map((context) => context.close()) ?? []);
});
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

async function liveShow(t) {
  const cdn = await startLifetimeProxy(cluster.base(edge()), Number(new URL(CDN).port));
  t.after(cdn.stop);
  const show = await createBroadcast(t, cluster, edge());
  await show.publish('red');
  return { show, cdn };
}

async function enter(show, initScript = '0') {
  const viewer = await b.person(chrome, { width: 390, height: 844 });
  await viewer.page.addInitScript(initScript);
  const requests = watchVideoRequests(viewer);
  await act.enterShow(cluster, viewer, edge(), show, 'Mina');
  return { ...viewer, requests };
}

const showsOnHls = (page, colour) =>
  eventually(
    `HLS shows ${colour}`,
    () => page.evaluate(HLS_COLOUR),
    (shown) => shown === colour,
    60_000,
  );

async function resumesWithATap(page, selector) {
  await page.$eval(selector, (video) => video.pause());
  await page.waitForSelector(b.at('video-resume'));
  assert.equal(await page.locator('.video-tools .badge').count(), 0, 'a paused video is not called live');
  await b.shot(page, 'video-paused-en-390');
  await page.click(`${b.at('video-resume')} .veil-status`);
  await page.waitForSelector('.video-tools .badge');
  assert.equal(await page.$eval(selector, (video) => video.paused), false);
}

test('without WebRTC, a viewer watches, resumes, and confirms a bid that is ahead of the video', OPTIONS, async (t) => {
  const { show } = await liveShow(t);
  const viewer = await enter(show, 'delete window.RTCPeerConnection; delete window.MediaStream');
  const { page } = viewer;
  await showsOnHls(page, 'red');
  await Promise.all([show.startLot('Teapot', 600), act.tap(viewer)]);
  assert.match(await page.textContent(b.at('early-bid')), /This bid is for “Teapot”/);
  await b.shot(page, 'video-early-bid-en-390');
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('bid-now')}[data-state=leading]`);
  await resumesWithATap(page, HLS_VIDEO);
  assert.deepEqual([viewer.errors, viewer.requests.of('offer')], [[], []]);
});

test('an exception in the player leaves bidding alone', OPTIONS, async (t) => {
  const { show } = await liveShow(t);
  await show.startLot('Teapot', 600);
  const viewer = await enter(
    show,
    `Object.defineProperty(HTMLVideoElement.prototype, 'srcObject', { configurable: true, set() { throw new Error('no player'); } })`,
  );
  const { page } = viewer;
  await page.waitForSelector('.video[data-picture=failed]');
  await act.tap(viewer);
  await page.waitForSelector(`${b.at('bid-now')}[data-state=leading]`);
  await page.evaluate('delete HTMLVideoElement.prototype.srcObject');
  await page.click(b.at('video-retry'));
  await page.waitForSelector(WEBRTC_PLAYING);
});

test('behind raised browser lifetimes, the page plays through a reconnection and to the end', OPTIONS, async (t) => {
  const { show } = await liveShow(t);
  const { page, requests } = await enter(show);
  await showsOnHls(page, 'red');
  await show.publish('blue');
  await showsOnHls(page, 'blue');
  await page.reload();
  await showsOnHls(page, 'blue');
  await page.$eval(HLS_VIDEO, (video) => video.addEventListener('ended', () => (window.hasEnded = true)));
  // The last take is shorter than the delay, so the page can show it only after the end.
  await show.publish('yellow');
  await page.waitForTimeout(1_500);
  await show.end();
  await showsOnHls(page, 'yellow');
  await page.getByText('The stream has ended').waitFor();
  await eventually('the player has reached the end', () => page.evaluate('window.hasEnded'));
  assert.deepEqual(
    requests.of('hls').filter(({ url, status }) => url.origin !== CDN || status !== 200),
    [],
  );
});

test('without the CDN a spectator uses the edge, and without any HLS the reserve', OPTIONS, async (t) => {
  const { show, cdn } = await liveShow(t);
  const { page, requests } = await enter(show);
  await showsOnHls(page, 'red');
  cdn.stop();
  await show.publish('blue');
  await showsOnHls(page, 'blue');
  assert.equal(requests.of('hls').at(-1).url.origin, cluster.base(edge()));
  await page.route('**/hls/**', (route) => route.fulfill({ status: 503, json: { code: 'busy' } }));
  await page.waitForSelector(WEBRTC_PLAYING, { timeout: 60_000 });
  await resumesWithATap(page, b.at('video'));
});

test('WebKitGTK watches and bids', OPTIONS, async (t) => {
  const { show } = await liveShow(t);
  await show.startLot('Teapot', 600);
  const page = await startWebKit(t);
  await page.goto(`${cluster.base(edge())}/s/${show.id}`);
  t.diagnostic(`RTCPeerConnection is ${await page.evaluate('typeof RTCPeerConnection')}`);
  await page.click(b.at('room-signin'));
  await page.type('#signin-bidder', 'Mina');
  await page.click('.signin button[type=submit]');
  await showsOnHls(page, 'red');
  await show.publish('lime');
  await showsOnHls(page, 'lime');
  await page.click(`${b.at('bid-now')}[data-state=ready]`);
  await page.find(`${b.at('bid-now')}[data-state=leading]`);
  await page.find(b.at('countdown'));
});

test('a playlist continues after a crash of the only node', OPTIONS, async (t) => {
  const varnish = await startVarnish(cluster.base(edge()));
  t.after(varnish.stop);
  const show = await createBroadcast(t, cluster, edge());
  await show.publish('red');
  const start = await openPlayers(t, chrome, CDN);
  const report = await start('video.js', `/hls/${show.id}/index.m3u8`);
  const plays = (colour) => eventually(`it plays ${colour}`, report, ({ seconds }) => seconds[colour] >= 2, 45_000);
  const read = async () => (await fetch(`${cluster.base(edge())}/hls/${show.id}/live/r0.m3u8`)).text();
  await plays('red');
  const hinted = (await read()).match(/PRELOAD-HINT.*"(.+)"/)[1];
  cluster = await cluster.restart();
  assert.equal((await fetch(`${cluster.base(edge())}/hls/${show.id}/live/${hinted}`)).status, 200);
  await show.publish('lime');
  assert.deepEqual((await plays('lime')).errors, []);
});
