// Low-Latency HLS from a real cluster through Varnish, played by hls.js in the room page and by gohlslib.
// HLS_VIEWERS is the size of the synthetic crowd: 200 by default, 2000 for the benchmark.
//
// The ratio of origin requests compares that crowd with 20 viewers, in steady playback of the lowest rendition. Joining
// is counted separately, because a viewer's first media playlist is not cached. A machine that is too slow for the
// crowd fails the run, because its viewers fall behind the playlist.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startCluster } from './lib/cluster.mjs';
import { measureCrowd } from './lib/crowd.mjs';
import { eventually } from './lib/eventually.mjs';
import { startGohlslib } from './lib/gohlslib.mjs';
import * as act from './lib/people.mjs';
import { HLS_VIDEO, announcedDelay, hlsAdvances, hlsChimes, sellerCounter, watchVideoRequests } from './lib/player.mjs';
import * as studio from './lib/studio.mjs';
import { CDN, startVarnish } from './lib/varnish.mjs';

const [FEW_VIEWERS, MANY_VIEWERS] = [20, Number(process.env.HLS_VIEWERS ?? 200)];
const CROWD_PARTS = 10;
const ORIGIN_RATIO_MAX = 1.1;
/** The notice shows whole seconds, and is read after the frames were measured. */
const NOTICE_TOLERANCE_MS = 1_500;
/** Serves the room page and Varnish. Sellers publish to node 1, so every file crosses gRPC. */
const EDGE = 3;
const OPTIONS = { timeout: 240_000 };
let cluster;
let chrome;
let varnish;

const edge = () => act.node(cluster, EDGE);
const playlistOf = (id, base = CDN) => `${base}/hls/${id}/index.m3u8`;

before(
  async () => {
    chrome = await b.launch();
    // With all capacity reserved for bidders, every spectator gets HLS.
    cluster = await startCluster('hls', {
      RUSHROOM_MEDIA_HLS_BASE_URL: CDN,
      RUSHROOM_MEDIA_WEBRTC_RESERVE_PERCENT: '100',
    });
    varnish = await startVarnish(cluster.base(edge()));
  },
  { timeout: 150_000 },
);
afterEach(async (t) => {
  await b.wreckage(t);
  await Promise.all(chrome?.contexts().map((context) => context.close()) ?? []);
});
after(async () => {
  await chrome?.close();
  await varnish?.stop();
  await cluster?.stop();
});

async function fetchText(url, headers = {}) {
  const response = await fetch(url, { headers });
  return { status: response.status, cacheControl: response.headers.get('cache-control'), body: await response.text() };
}

const playlistIsServed = (id) =>
  eventually(
    'Varnish serves the playlist',
    () => fetchText(playlistOf(id)),
    ({ status }) => status === 200,
  );

async function streamOf(resource, headers) {
  const read = () => cluster.api(edge(), `/api/v1/${resource}`, { headers });
  return (await eventually(`${resource} has a stream`, read, ({ stream }) => Boolean(stream))).stream;
}

async function draftOnAir(title) {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const { id } = await act.create(cluster, seller, { title, seconds: 600 });
  await act.onAir(seller);
  return { seller, id };
}

test('the stream of a draft is served by neither the edge nor the cache', OPTIONS, async () => {
  const { seller, id } = await draftOnAir('Unannounced vase');
  const credentials = await act.asSeller(seller);
  await streamOf(`auctions/${id}`, credentials);
  // The seller's request goes first, so that a response to it would be in the cache for the anonymous one.
  for (const base of [cluster.base(edge()), CDN]) {
    for (const [who, headers] of [
      ['the seller', credentials],
      ['a stranger', {}],
    ]) {
      const { status, cacheControl, body } = await fetchText(playlistOf(id, base), headers);
      const seen = `${who} at ${base} received ${status} (${cacheControl}): ${body}`;
      assert.deepEqual([status, cacheControl], [409, 'no-store'], seen);
      assert.equal(JSON.parse(body).code, 'not_open', seen);
    }
  }
  await act.start(seller);
  assert.match((await playlistIsServed(id)).body, /^#EXT-X-STREAM-INF:/m);
});

test('origin requests do not grow with the audience', OPTIONS, async (t) => {
  assert.ok(
    Number.isInteger(MANY_VIEWERS) && MANY_VIEWERS > FEW_VIEWERS,
    `HLS_VIEWERS must be an integer above ${FEW_VIEWERS}`,
  );
  const { seller, id } = await draftOnAir('Popular vase');
  await act.start(seller);
  await playlistIsServed(id);
  const measure = async (viewers) => {
    const { joining, playing, requests, bytes } = await measureCrowd(varnish, playlistOf(id), {
      viewers,
      parts: CROWD_PARTS,
    });
    const seen = `${viewers} viewers made ${requests} requests each for ${bytes} bytes, which caused ${playing} origin requests`;
    t.diagnostic(`${seen}; joining caused ${joining} more`);
    assert.ok(bytes > 0 && playing >= CROWD_PARTS, seen);
    return playing / requests;
  };
  const [few, many] = [await measure(FEW_VIEWERS), await measure(MANY_VIEWERS)];
  const result = `origin requests with ${MANY_VIEWERS} viewers, relative to ${FEW_VIEWERS}: ${(many / few).toFixed(2)}`;
  t.diagnostic(result);
  assert.ok(many / few <= ORIGIN_RATIO_MAX, result);
});

/** Runs in the seller's page: records when each frame's counter is drawn, on the clock that all pages share. */
function recordDrawTimes() {
  window.drawTimes = {};
  const { fillText } = CanvasRenderingContext2D.prototype;
  CanvasRenderingContext2D.prototype.fillText = function (text, ...rest) {
    if (/^#\d{6}$/.test(text)) window.drawTimes[Number(text.slice(1))] = performance.timeOrigin + performance.now();
    return fillText.call(this, text, ...rest);
  };
}

/** The median time from drawing a frame to showing it, over some 25 frames. */
async function glassToGlassMs(seller, viewer) {
  const shown = await viewer.page.$eval(HLS_VIDEO, async (video) => {
    const frames = [];
    while (frames.length < 25) {
      const { expectedDisplayTime } = await new Promise((resolve) =>
        video.requestVideoFrameCallback((_, frame) => resolve(frame)),
      );
      const counter = window['__counterOf'](video);
      if (counter !== null) frames.push({ counter, at: performance.timeOrigin + expectedDisplayTime });
    }
    return frames;
  });
  const drawn = await seller.page.evaluate(() => window.drawTimes);
  return Math.round(shown.map(({ counter, at }) => at - drawn[counter]).toSorted((x, y) => x - y)[12]);
}

async function startLot(seller, viewer, title) {
  const lot = await seller.page.getAttribute(studio.row(title), 'data-lot');
  await act.start(seller, 'next-lot');
  await viewer.page.waitForSelector(`[data-lot="${lot}"][data-phase=live]`);
}

/** Waits until the page shows and plays what the seller sends from now on. */
async function pageCatchesUp(seller, viewer, what) {
  await hlsAdvances(viewer, what, await sellerCounter(seller));
  await hlsChimes(viewer, what);
}

/** Each start of the page's player requests the multivariant playlist. */
const startsOf = (requests) => requests.of('hls').filter(({ url }) => url.pathname.endsWith('/index.m3u8')).length;

// This test kills a node, so it is the last one.
test('hls.js and gohlslib play a show with audio, across lots and the death of its origin', OPTIONS, async (t) => {
  const [seller, viewer] = [await b.person(chrome), await b.person(chrome, { width: 390, height: 844 })];
  await seller.page.addInitScript(recordDrawTimes);
  const show = await studio.createShow(cluster, seller, 'Tea ware for everyone');
  await studio.quickAdd(seller, { title: 'Tea bowl', price: '5,000', seconds: 10 });
  await studio.quickAdd(seller, { title: 'Teapot', price: '9,000', seconds: 600 });
  await act.onAir(seller);
  const requests = watchVideoRequests(viewer);
  await viewer.page.goto(`${cluster.base(edge())}/s/${show}`);
  await hlsAdvances(viewer, 'before the first lot');
  await viewer.page.click(b.at('sound'));
  const gohlslib = startGohlslib(t, playlistOf(show));

  await startLot(seller, viewer, 'Tea bowl');
  const [session] = await Promise.all([
    gohlslib.advances('the first lot'),
    pageCatchesUp(seller, viewer, 'in the first lot'),
  ]);
  const starts = startsOf(requests);
  await seller.page.waitForSelector(`${b.at('outcome')}[data-outcome=unsold]`);
  await startLot(seller, viewer, 'Teapot');
  await Promise.all([gohlslib.advances('the second lot'), pageCatchesUp(seller, viewer, 'in the second lot')]);
  assert.equal(gohlslib.errorOf(session), undefined, 'one gohlslib session spans both lots');
  assert.equal(startsOf(requests), starts, 'the next lot does not restart the player');

  const [measuredMs, announced] = [await glassToGlassMs(seller, viewer), await announcedDelay(viewer)];
  t.diagnostic(`HLS delay in Chromium, from drawing to display: ${measuredMs} ms; the page announces ${announced} s`);
  assert.ok(
    Math.abs(announced * 1_000 - measuredMs) <= NOTICE_TOLERANCE_MS,
    `the page announces ${announced} s for a delay of ${measuredMs} ms`,
  );

  const origin = act.node(cluster, (await streamOf(`shows/${show}`)).node);
  assert.notEqual(origin.id, EDGE, 'the origin is not the edge behind Varnish');
  await cluster.kill(origin);
  const killedAt = performance.now();
  await pageCatchesUp(seller, viewer, 'after the kill');
  t.diagnostic(`the page had played new video and audio ${Math.round(performance.now() - killedAt)} ms after the kill`);
  assert.equal(await gohlslib.advances('after the kill'), session, 'one gohlslib session spans the kill');
  assert.equal(startsOf(requests), starts, 'the kill does not restart the player');

  const urls = requests.of('hls').map(({ url }) => url);
  assert.deepEqual([...new Set(urls.map((url) => url.origin))], [CDN], 'all HLS requests go to the CDN');
  assert.ok(
    urls.some((url) => url.searchParams.has('_HLS_part')),
    `no blocking reload among ${urls.slice(0, 10).join(' ')}`,
  );
  assert.deepEqual(
    requests.of('offer').filter(({ status }) => status === 201),
    [],
    'the spectator never used an SFU',
  );
  assert.deepEqual([viewer.loads(), viewer.errors, seller.errors], [1, [], []]);
  await Promise.all([gohlslib.stop(), seller.context.close(), viewer.context.close()]);
  t.diagnostic(`gohlslib: ${JSON.stringify(await gohlslib.verify(session))}`);
});
