// Delay, whole: what the room's overlay tells of a picture, against the moment at which that picture was drawn. The seller
// goes live with the studio's test picture, which draws a number into each frame; the test writes down when. The viewer
// watches from the other region, so the way leads over two nodes and a line that is long and loses some. At the close the
// page tells how old its picture was.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { longLine } from './lib/line.mjs';

/** One a second. A busy browser skips the callback of some frames: what it read no number of can't be judged. */
const SAMPLES = 40;
/** Tolerance of the clock synchronisation between seller, nodes and viewer. */
const NEAR_MS = 20;
const SHARE = 0.95;
/** Between the two regions: as from Seoul to Singapore. */
const LINE = { delayMs: 40, lostOf: 100 };
/** What makes it live: from the drawing to the viewer's screen. */
const LIVE_MS = 1_000;
let cluster;
let chrome;
let line;

before(async () => {
  chrome = await b.launch();
  cluster = await startCluster('delay');
  line = await longLine(cluster, act.node(cluster, 3), LINE);
}, { timeout: 90_000 });
after(async () => {
  await chrome?.close();
  line?.end();
  await cluster?.stop();
});
afterEach((t) => b.wreckage(t));

/** In the seller's page: when each frame's number was drawn, on the wall clock that pages of one machine share. */
function writeDownDrawings() {
  window.__drawn = {};
  const { fillText } = CanvasRenderingContext2D.prototype;
  CanvasRenderingContext2D.prototype.fillText = function (text, ...rest) {
    const number = /^#(\d{6})$/.exec(text)?.[1];
    if (number !== undefined) window.__drawn[Number(number) & 0xffff] = performance.timeOrigin + performance.now();
    return fillText.call(this, text, ...rest);
  };
}

/** In the viewer's page: the number in each frame, by its RTP time, and each sample of the overlay. */
function writeDownFrames() {
  const video = document.querySelector('[data-testid=video]');
  window.__frames = {};
  window.__samples = [];
  const next = (_, at) => {
    const drawn = window.__counterOf(video);
    if (drawn !== null) window.__frames[at.rtpTimestamp] = { drawn, shown: performance.timeOrigin + at.expectedDisplayTime };
    video.requestVideoFrameCallback(next);
  };
  video.requestVideoFrameCallback(next);
  const look = () => {
    const overlay = document.querySelector('[data-testid=delay]');
    const { rtp, sumMs, wholeMs } = overlay?.dataset ?? {};
    if (rtp === undefined || window.__samples.at(-1)?.rtp === rtp) return;
    const legs = Object.fromEntries([...overlay.querySelectorAll('[data-leg]')].map((leg) => [leg.dataset.leg, leg.textContent]));
    window.__samples.push({ rtp, sum: Number(sumMs), whole: Number(wholeMs), legs });
  };
  new MutationObserver(look).observe(document.querySelector('.video'), { subtree: true, childList: true, attributes: true, characterData: true });
}

test('the delay that is shown is the delay since the picture was drawn', { timeout: 240_000 }, async (t) => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const viewer = await b.person(chrome);
  await seller.page.addInitScript(writeDownDrawings);
  const told = [];
  viewer.page.on('websocket', (socket) => socket.on('framesent', ({ payload }) => {
    if (typeof payload === 'string' && payload.includes('"latency"')) told.push(JSON.parse(payload).legs);
  }));
  const auction = await act.create(cluster, seller, { title: 'Moon jar', seconds: 60 });
  await act.onAir(seller);
  await act.start(seller);
  await act.enter(cluster, viewer, act.node(cluster, 3), auction, 'Dana');
  await b.awaitCounterAbove(viewer.page, 0);
  assert.equal(await viewer.page.$(b.at('delay')), null, 'it is off until asked for');
  await viewer.page.evaluate(writeDownFrames);
  await viewer.page.evaluate(() => document.activeElement?.blur());
  await viewer.page.keyboard.press('d');
  await viewer.page.waitForSelector(`${b.at('delay')}[data-rtp]`);
  await b.shot(viewer.page, 'delay-en-1280');
  await viewer.page.waitForFunction((n) => window.__samples.filter(({ rtp }) => window.__frames[rtp]).length >= n, SAMPLES, { timeout: 120_000 });

  const drawings = await seller.page.evaluate(() => window.__drawn);
  const { frames, samples } = await viewer.page.evaluate(() => ({ frames: window.__frames, samples: window.__samples }));
  /** From a frame's drawing to the viewer's screen, if both are known. */
  const way = (frame) => (drawings[frame?.drawn] === undefined ? [] : [frame.shown - drawings[frame.drawn]]);
  // The overlay counts from capture. However busy the browser is, it captures a frame after drawing it and before drawing
  // the next one. The error is the distance from that interval.
  const errors = samples.flatMap(({ rtp, sum }) => way(frames[rtp]).map((most) => {
    const least = frames[rtp].shown - drawings[frames[rtp].drawn + 1];
    return sum - Math.min(Math.max(sum, least), most);
  }));
  const near = errors.filter((error) => Math.abs(error) <= NEAR_MS);
  const shares = (numbers, ...points) => {
    const sorted = numbers.toSorted((x, y) => x - y);
    return points.map((q) => sorted[Math.floor(q * (sorted.length - 1))]?.toFixed(1)).join(' / ');
  };
  t.diagnostic(`${errors.length} of ${samples.length} samples matched; error of the sum: ${shares(errors, 0, 0.05, 0.5, 0.95, 1)} ms`);
  const whole = Object.values(frames).flatMap((frame) => way(frame));
  t.diagnostic(`glass to glass, ${whole.length} pictures: p50 / p99 / max ${shares(whole, 0.5, 0.99, 1)} ms; the line: ${JSON.stringify(line.counts)}`);
  t.diagnostic(`the last one: ${JSON.stringify(samples.at(-1))}`);
  assert.ok(errors.length >= SAMPLES, `only ${errors.length} samples have a number that was drawn`);
  assert.ok(near.length >= errors.length * SHARE, `${near.length} of ${errors.length} samples are within ${NEAR_MS} ms: ${errors.map(Math.round)}`);
  for (const { sum, whole: told } of samples) assert.ok(Math.abs(sum - told) < 0.2, `the parts are the whole: ${sum}, ${told}`);
  assert.ok(whole.filter((ms) => ms < LIVE_MS).length >= whole.length * SHARE, 'it is live');
  assert.ok(line.counts.lost > SAMPLES, 'the way led over the line');

  await act.details(viewer);
  await viewer.page.click(`${b.at('technical')} summary`);
  await viewer.page.click(b.at('delay-show'));
  await viewer.page.waitForSelector(b.at('delay'), { state: 'detached' });
  const end = viewer.page.locator(b.at('outcome'));
  await end.waitFor({ timeout: 60_000 });
  assert.equal(await end.getAttribute('data-outcome'), 'unsold');
  const hammer = told.find((legs) => legs.hammer !== undefined)?.hammer;
  t.diagnostic(`when the hammer fell the picture on screen was ${hammer} ms older`);
  assert.ok(hammer > -1_000 && hammer < 5_000, `what was on screen at the hammer: ${hammer}`);
  assert.deepEqual([viewer.errors, seller.errors], [[], []]);
  await Promise.all([seller, viewer].map((p) => p.context.close()));
});
