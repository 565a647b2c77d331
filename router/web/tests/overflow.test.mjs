// Spectators get HLS when the SFUs are nearly full or WebRTC cannot connect, and bidders get WebRTC. No CDN is configured,
// so the edge serves HLS itself.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startCluster } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import * as act from './lib/people.mjs';
import {
  HLS_VIDEO,
  WEBRTC_PLAYING,
  announcedDelay,
  hlsAdvances,
  hlsChimes,
  sellerCounter,
  watchVideoRequests,
} from './lib/player.mjs';
import { mediaPort, setting, wall } from './lib/wall.mjs';

/** Each SFU has room for one spectator and one bidder. Node 3 is the only SFU of its region. */
const CAPACITY = { RUSHROOM_LIMITS_VIEWERS: '2', RUSHROOM_MEDIA_WEBRTC_RESERVE_PERCENT: '50' };
/** The test source's mean brightness is about 180 of 255, and a black frame's is at most 16. */
const BRIGHTNESS_MIN = 32;
const OPTIONS = { timeout: 150_000 };
let cluster;
let chrome;
let seller;
let auction;

before(
  async () => {
    [chrome, cluster] = await Promise.all([b.launch(), startCluster('overflow', CAPACITY)]);
    seller = await b.person(chrome, { width: 800, height: 600 });
    auction = await act.create(cluster, seller, { title: 'Lantern for a full house', seconds: 600 });
    await act.onAir(seller);
    await act.start(seller);
  },
  { timeout: 120_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

/** Runs in the page: before each paint, records the transport, and the brightness of the darkest video that is visible. */
function recordPaints() {
  const stage = document.querySelector('.video');
  const pen = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
  // Without it, a single pixel is a sample of the centre instead of the mean.
  pen.imageSmoothingQuality = 'high';
  const brightness = (video) => {
    pen.clearRect(0, 0, 1, 1);
    pen.drawImage(video, 0, 0, 1, 1);
    return pen.getImageData(0, 0, 1, 1).data[1];
  };
  window.paints = [];
  const record = () => {
    const visible = [...stage.querySelectorAll('video')].filter((video) =>
      video.checkVisibility({ opacityProperty: true, visibilityProperty: true }),
    );
    window.paints.push({
      transport: stage.dataset.transport ?? 'webrtc',
      brightness: visible.length > 0 ? Math.min(...visible.map(brightness)) : 0,
      veil: stage.querySelector('.veil')?.textContent,
    });
    requestAnimationFrame(record);
  };
  record();
}

test('a spectator overflows to HLS, bids, and returns to WebRTC without a black frame', OPTIONS, async (t) => {
  const [first, late] = [
    await b.person(chrome, { width: 390, height: 844 }),
    await b.person(chrome, { width: 390, height: 844 }),
  ];
  t.after(() => Promise.all([first, late].map(({ context }) => context.close())));
  const [firstRequests, requests] = [first, late].map(watchVideoRequests);
  await act.enter(cluster, first, act.node(cluster, 3), auction, 'Mina');
  await act.pictureMoves(first, 'the first spectator');
  // A first frame that takes over 4 s starts the fallback, by design.
  await first.page.waitForSelector(WEBRTC_PLAYING);
  await first.page.waitForSelector(HLS_VIDEO, { state: 'detached' });
  const settled = firstRequests.all.length;
  await act.enter(cluster, late, act.node(cluster, 3), auction, 'Tom');
  await hlsAdvances(late, 'when the SFU is nearly full');
  const [offer, next] = requests.all;
  assert.deepEqual(
    [offer.kind, offer.status],
    ['offer', 503],
    `the player is loaded only after a refusal: ${JSON.stringify(requests.all.slice(0, 5))}`,
  );
  assert.equal(
    next.kind,
    'script',
    'the page recognizes the refusal by its detail, and loads the player instead of retrying',
  );
  t.diagnostic(`the page announces a delay of ${await announcedDelay(late)} s`);
  assert.match(await late.page.textContent(b.at('video-delay')), /Video delayed \d+/);
  await late.page.click(b.at('sound'));
  await b.shot(late.page, 'overflow-hls-en-390');

  await act.tap(first);
  await late.page.waitForSelector(`${b.at('room')}[data-bids="1"]`);
  // A bid needs a confirmation until the delayed video reaches the moment at which the bid controls appeared.
  await hlsAdvances(late, 'after a bid by someone else', await sellerCounter(seller));

  await late.page.evaluate(recordPaints);
  await act.everyoneSees([first, late], await act.tap(late));
  await late.page.waitForSelector(WEBRTC_PLAYING);
  await act.pictureMoves(late, 'after the bid');
  const readPaints = () => late.page.evaluate(() => window.paints);
  await eventually(
    'WebRTC has been painted 30 times',
    async () => (await readPaints()).filter(({ transport }) => transport === 'webrtc').length,
    (count) => count >= 30,
  );
  const paints = await readPaints();
  assert.deepEqual(
    paints.map(({ transport }) => transport).filter((transport, i, all) => transport !== all[i - 1]),
    ['hls', 'webrtc'],
  );
  assert.deepEqual(
    paints.filter(({ brightness, veil }) => brightness < BRIGHTNESS_MIN || veil !== undefined),
    [],
    `dark or covered paints among ${paints.length}`,
  );
  assert.equal(
    await late.page.locator(`${HLS_VIDEO}, ${b.at('video-delay')}`).count(),
    0,
    'the HLS player and its notice are gone',
  );
  assert.equal(await late.page.$eval(b.at('video'), (video) => video.muted), false, 'the sound stays on');
  await b.shot(late.page, 'overflow-webrtc-en-390');

  assert.deepEqual(
    firstRequests.all.slice(settled).filter(({ kind }) => kind === 'hls'),
    [],
    'a WebRTC viewer requests no HLS',
  );
  assert.deepEqual([late.loads(), first.errors, late.errors], [1, [], []]);
});

test('a viewer whose UDP and TCP media are blocked gets HLS', OPTIONS, async (t) => {
  wall(
    ...cluster
      .nodes()
      .flatMap((node) => [`udp dport ${mediaPort(node)} drop`, `tcp dport ${setting(node, 'tcp_port')} drop`]),
  );
  t.after(() => wall());
  const viewer = await b.person(chrome, { lang: 'ko' });
  const requests = watchVideoRequests(viewer);
  await viewer.page.goto(`${cluster.base(act.node(cluster, 2))}/a/${auction.id}`);
  await hlsAdvances(viewer, 'behind the firewall');
  assert.equal(requests.of('offer')[0]?.status, 201, 'the SFU had room, so the firewall is the cause');
  // The element's own count is of no use: Chromium paints a frame whenever a session's track ends.
  assert.equal(await viewer.page.getAttribute('.video', 'data-frames'), '0', 'no WebRTC frame passed the firewall');
  await viewer.page.click(b.at('sound'));
  await hlsChimes(viewer, 'behind the firewall');
  t.diagnostic(`the page announces a delay of ${await announcedDelay(viewer)} s`);
  await b.shot(viewer.page, 'overflow-blocked-ko-1280');
  assert.deepEqual([viewer.errors, seller.errors], [[], []]);
  await viewer.context.close();
});
