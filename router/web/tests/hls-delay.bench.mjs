// Benchmark: HLS delay in Chromium, Rushroom beside MediaMTX. Run it with `make bench-hls`; it prints one line of JSON.
//
//   one canvas --WHIP--> Rushroom --HLS--> hls.js
//              --WHIP--> MediaMTX --HLS--> hls.js
//
// Both servers have 1 s parts. Two hls.js players with the room page's settings play at the same time, without a CDN.
// They use the full build of hls.js, because MediaMTX serves audio as a separate rendition. The delay runs from drawing
// a numbered frame to displaying it. A round starts new players, lets them settle, and takes the median.
//
// Rushroom holds back the three parts that Apple requires, and MediaMTX 2.5, so expect our delay to be longer.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { inNamespace } from './lib/wall.mjs';

/** @typedef {import('playwright-core').Page} Page */
/** @typedef {{ whip: string, headers?: Record<string, string>, playlist: string }} Endpoints */
/** @typedef {{ delayMs: number, stalls: number, partTarget: number, holdBack: number }} Round */

const { values: options } = parseArgs({
  options: {
    peers: { type: 'string', default: 'out/peers' },
    only: { type: 'string' },
    'part-ms': { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '5' },
  },
});
const [PART_MS, ROUNDS] = [Number(options['part-ms']), Number(options.rounds)];
const [SETTLE_MS, SAMPLE_MS] = [15_000, 10_000];
const MIN_SAMPLES = 25;
/** The settings of src/net/livehls.ts that affect the delay. */
const HLS_CONFIG = { enableWorker: false, backBufferLength: 10, maxLiveSyncPlaybackRate: 1.1 };
const HLS_JS = createRequire(import.meta.url).resolve('hls.js/dist/hls.min.js');

/** @type {(() => unknown)[]} */
const cleanups = [];

/** @type {(values: number[]) => number} */
function median(values) {
  const sorted = values.toSorted((x, y) => x - y);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

/** @type {() => Promise<Endpoints>} */
async function startRushroom() {
  const cluster = await startEmptyNode('hls-delay', {
    RUSHROOM_AUTH_GUEST_SELLERS: 'true',
    RUSHROOM_CLUSTER_SHARDS: '2',
    RUSHROOM_MEDIA_HLS_PART_MS: String(PART_MS),
  });
  cleanups.push(() => cluster.stop());
  const [[node], headers] = [cluster.nodes(), {}];
  const post = (path, body) =>
    cluster.api(node, `/api/v1/${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body),
    });
  headers.authorization = `Bearer ${(await post('auth/guest', { name: 'Seller', role: 'seller' })).token}`;
  const [{ id }, base] = [await post('shows', { title: 'Benchmark' }), cluster.base(node)];
  return { whip: `${base}/whip/${id}`, headers, playlist: `${base}/hls/${id}/index.m3u8` };
}

/** @type {() => Promise<Endpoints>} */
async function startMediamtx() {
  const env = {
    ...process.env,
    MTX_HLS: 'true',
    MTX_HLSPARTDURATION: `${PART_MS}ms`,
    MTX_WEBRTCADDITIONALHOSTS: process.env.ADDRESS ?? '127.0.0.1',
  };
  const child = spawn(join(options.peers, 'bin/mediamtx'), [join(options.peers, 'mediamtx/mediamtx.yml')], {
    env,
    stdio: ['ignore', 2, 2],
  });
  await once(child, 'spawn');
  cleanups.push(() => child.kill());
  await eventually('MediaMTX listens', () => fetch('http://127.0.0.1:8889').catch(() => undefined));
  return { whip: 'http://127.0.0.1:8889/bench/whip', playlist: 'http://127.0.0.1:8888/bench/index.m3u8' };
}

/**
 * Runs in the publisher's page: draws numbered frames in the format of src/core/blocks.ts, and records when.
 * @returns {void}
 */
function startSource() {
  const canvas = Object.assign(document.createElement('canvas'), { width: 480, height: 270 });
  const pen = canvas.getContext('2d');
  const block = canvas.width / 24;
  window.drawTimes = [];
  setInterval(() => {
    const n = window.drawTimes.length;
    const bits = (0b1010 << 20) | (n << 4) | (((n >> 12) + (n >> 8) + (n >> 4) + n) & 15);
    for (let i = 0; i < 24; i += 1) {
      pen.fillStyle = (bits >> (23 - i)) & 1 ? 'white' : 'black';
      pen.fillRect(i * block, 0, block, canvas.height);
    }
    window.drawTimes.push(performance.timeOrigin + performance.now());
  }, 40);
  const audio = new AudioContext();
  const [tone, output] = [audio.createOscillator(), audio.createMediaStreamDestination()];
  tone.connect(output);
  tone.start();
  window.source = new MediaStream([...canvas.captureStream().getTracks(), ...output.stream.getTracks()]);
}

/** @type {(page: Page, endpoints: Endpoints) => Promise<void>} */
async function publish(page, { whip, headers }) {
  const connection = await page.evaluateHandle(async () => {
    const peer = new RTCPeerConnection();
    for (const track of window.source.getTracks()) {
      const transceiver = peer.addTransceiver(track, { direction: 'sendonly', streams: [window.source] });
      if (track.kind !== 'video') continue;
      // Without this hint a busy machine changes the resolution, which interrupts the HLS stream.
      track.contentHint = 'detail';
      transceiver.setCodecPreferences(
        RTCRtpReceiver.getCapabilities('video').codecs.filter(({ mimeType }) => mimeType === 'video/H264'),
      );
    }
    await peer.setLocalDescription();
    return peer;
  });
  const body = await connection.evaluate((peer) => peer.localDescription.sdp);
  const response = await fetch(whip, {
    method: 'POST',
    headers: { 'content-type': 'application/sdp', ...headers },
    body,
  });
  const answer = await response.text();
  assert.equal(response.status, 201, `${whip} refused the offer: ${answer}`);
  await connection.evaluate((peer, sdp) => peer.setRemoteDescription({ type: 'answer', sdp }), answer);
  await eventually(
    `the publisher is connected to ${whip}`,
    () => connection.evaluate((peer) => peer.connectionState),
    (state) => state === 'connected',
  );
}

/**
 * Runs in a viewer's page: plays the stream, and returns the frames shown after it has settled.
 * @param {{ playlist: string, config: object, settleMs: number, sampleMs: number }} settings
 * @returns {Promise<{ frames: { counter: number, at: number }[], stalls: number, errors: string[], partTarget?: number, holdBack?: number }>}
 */
async function play({ playlist, config, settleMs, sampleMs }) {
  const video = document.body.appendChild(document.createElement('video'));
  const hls = new window.Hls(config);
  const [frames, errors] = [[], []];
  let stalls = 0;
  hls.on(window.Hls.Events.ERROR, (_, { details }) => errors.push(details));
  hls.loadSource(playlist);
  hls.attachMedia(video);
  video.autoplay = true;
  video.addEventListener('playing', () => video.addEventListener('waiting', () => (stalls += 1)), { once: true });
  await new Promise((resolve) => setTimeout(resolve, settleMs));
  video.requestVideoFrameCallback(function record(_, { expectedDisplayTime }) {
    const counter = window['__counterOf'](video);
    if (counter !== null) frames.push({ counter, at: performance.timeOrigin + expectedDisplayTime });
    video.requestVideoFrameCallback(record);
  });
  await new Promise((resolve) => setTimeout(resolve, sampleMs));
  const details = hls.latestLevelDetails;
  return { frames, stalls, errors, partTarget: details?.partTarget, holdBack: details?.partHoldBack };
}

/** @type {(chrome: import('playwright-core').Browser, publisher: Page, playlist: string) => Promise<Round>} */
async function measure(chrome, publisher, playlist) {
  const { page, context } = await b.person(chrome, { width: 500, height: 300 });
  // An empty page on the server's origin, so that no request needs CORS.
  const blank = new URL('/blank', playlist).href;
  await page.route(blank, (route) => route.fulfill({ contentType: 'text/html', body: '<!doctype html><body>' }));
  await page.goto(blank);
  await page.unroute(blank);
  await page.addScriptTag({ path: HLS_JS });
  const { frames, errors, ...rest } = await page.evaluate(play, {
    playlist,
    config: HLS_CONFIG,
    settleMs: SETTLE_MS,
    sampleMs: SAMPLE_MS,
  });
  await context.close();
  assert.ok(frames.length >= MIN_SAMPLES, `${playlist} showed only ${frames.length} frames; player errors: ${errors}`);
  const drawn = await publisher.evaluate(() => window.drawTimes);
  return { delayMs: Math.round(median(frames.map(({ counter, at }) => at - drawn[counter]))), ...rest };
}

/** @type {() => Promise<Record<string, unknown>>} */
async function run() {
  const starters = Object.entries({ rushroom: startRushroom, mediamtx: startMediamtx }).filter(
    ([name]) => (options.only ?? name) === name,
  );
  assert.ok(starters.length > 0, `--only must be rushroom or mediamtx, not ${options.only}`);
  assert.ok(PART_MS > 0 && ROUNDS >= 1, '--part-ms and --rounds must be positive numbers');
  const chrome = await b.launch();
  cleanups.push(() => chrome.close());
  const servers = [];
  for (const [name, start] of starters) servers.push({ name, rounds: [], ...(await start()) });
  const { page: publisher } = await b.person(chrome, { width: 500, height: 300 });
  await publisher.evaluate(startSource);
  for (const server of servers) await publish(publisher, server);
  for (const { playlist } of servers)
    await eventually(
      `${playlist} is served`,
      async () => (await fetch(playlist)).status,
      (status) => status === 200,
      60_000,
    );
  for (let round = 0; round < ROUNDS; round += 1) {
    // The delay depends on when a player starts within a part, so the rounds must not keep in step with the parts.
    await sleep(Math.random() * PART_MS);
    await Promise.all(
      servers.map(async ({ playlist, rounds }) => rounds.push(await measure(chrome, publisher, playlist))),
    );
  }
  const result = { bench: 'hls-delay', part_ms: PART_MS };
  for (const { name, rounds } of servers) {
    const delays = rounds.map(({ delayMs }) => delayMs);
    const { partTarget, holdBack } = rounds.at(-1);
    const stalls = rounds.reduce((sum, round) => sum + round.stalls, 0);
    result[name] = {
      delay_ms: median(delays),
      rounds_ms: delays,
      stalls,
      part_target_s: partTarget,
      part_hold_back_s: holdBack,
    };
  }
  if (!options.only) result.ratio = Number((result.rushroom.delay_ms / result.mediamtx.delay_ms).toFixed(2));
  return result;
}

inNamespace();
try {
  console.log(JSON.stringify(await run()));
} finally {
  for (const cleanup of cleanups.toReversed()) await cleanup();
}
