// Third-party clients: ffmpeg as a WHIP publisher, and Firefox as seller and viewer. Each must keep its first session.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as b from './lib/browser.mjs';
import { ARTIFACTS, startCluster } from './lib/cluster.mjs';
import { launchFirefox } from './lib/firefox.mjs';

/** Firefox gathers ICE candidates only on the default route's interface. The test adds one whose peer drops everything. */
const ADDRESS = '192.0.2.1';
/** WHIP output needs ffmpeg 8 or later. */
const FFMPEG = process.env.WHIP_FFMPEG ?? 'ffmpeg';
const FPS = 10;
const OPTIONS = { timeout: 180_000 };
let cluster;

before(
  async () => {
    assert.equal(process.env.RUSHROOM_NETNS, '1', 'needs a network namespace: run `npm run test:browser`');
    execFileSync('sh', [
      '-ec',
      `ip link add media type veth peer nowhere; ip address add ${ADDRESS}/24 dev media; ip link set media up; ip link set nowhere up
    ip route add default dev media`,
    ]);
    cluster = await startCluster('clients', { RUSHROOM_MEDIA_IP: ADDRESS });
  },
  { timeout: 90_000 },
);
after(async () => {
  await cluster?.stop();
  execFileSync('ip', ['link', 'delete', 'media']);
});

const url = (path) => cluster.base(cluster.nodes()[0]) + path;

function post(path, body, token) {
  const headers = {
    'Content-Type': 'application/json',
    'Idempotency-Key': crypto.randomUUID(),
    ...(token && { Authorization: `Bearer ${token}` }),
  };
  return cluster.api(cluster.nodes()[0], `/api/v1${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
}

/** Creates and starts an auction. Returns its seller's guest session. */
async function startAuction(id) {
  const seller = await post('/auth/guest', { name: 'Sora', role: 'seller' });
  const rush = { cut_per_raise_ppm: 300_000, cut_ppm_max: 200_000, floor_ms: 10_000 };
  await post(
    '/auctions',
    { id, title: 'Desk lamp', currency: 'USD', start_price: 10_000, duration_ms: 600_000, guests: true, rush },
    seller.token,
  );
  await post(`/auctions/${id}/start`, {}, seller.token);
  return seller;
}

/** Init script: counts the page's peer connections, one for each WHIP or WHEP session. */
function countSessions() {
  window.sessions = 0;
  window.RTCPeerConnection = class extends window.RTCPeerConnection {
    constructor(...args) {
      super(...args);
      window.sessions += 1;
    }
  };
}

/** Init script: signs the seller in, and keeps the camera small so that encoding needs little CPU. */
function prepareSeller(session, frameRate) {
  if (location.protocol !== 'http:') return;
  localStorage.setItem('rushroom.session.seller', JSON.stringify(session));
  const { mediaDevices } = navigator;
  const getUserMedia = mediaDevices.getUserMedia.bind(mediaDevices);
  mediaDevices.getUserMedia = (constraints) =>
    getUserMedia({ ...constraints, video: { width: 320, height: 240, frameRate } });
}

const sessions = (page) => page.evaluate(() => window.sessions);

/** Waits until the viewer's first session is playing and has decoded `frames` frames. Calls `check` at each poll. */
async function play(t, viewer, frames, check) {
  for (;;) {
    await check();
    assert.ok((await sessions(viewer)) <= 1, 'the viewer keeps its first WHEP session');
    const state = await viewer.evaluate(() => ({ ...document.querySelector('[data-picture]')?.dataset }));
    if (state.picture === 'playing' && Number(state.frames) >= frames) return;
    await sleep(250, undefined, { signal: t.signal });
  }
}

test('ffmpeg publishes 20 s of video in one WHIP session', OPTIONS, async (t) => {
  assert.match(
    execFileSync(FFMPEG, ['-hide_banner', '-muxers'], { encoding: 'utf8' }),
    / whip /,
    'set WHIP_FFMPEG to ffmpeg 8 or later',
  );
  const chromium = await b.launch();
  t.after(() => chromium.close());
  const seller = await startAuction('ffmpeg');
  const key = await post('/auctions/ffmpeg/stream-key', {}, seller.token);
  const { page, errors } = await b.person(chromium, { width: 800, height: 600 });
  await page.addInitScript(countSessions);
  await page.goto(url('/a/ffmpeg'));

  const encode =
    `-nostdin -loglevel warning -re -f lavfi -i testsrc2=size=160x120:rate=${FPS} -re -f lavfi -i sine=sample_rate=48000
    -c:v libx264 -preset ultrafast -tune zerolatency -profile:v baseline -g ${FPS} -c:a libopus -ac 2 -f whip`.split(
      /\s+/,
    );
  const ffmpeg = spawn(FFMPEG, [...encode, '-authorization', key.token, key.url], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  t.after(() => ffmpeg.kill('SIGKILL'));
  // ffmpeg never reconnects, so every frame belongs to its first session.
  await play(t, page, 20 * FPS, () =>
    assert.equal(ffmpeg.exitCode ?? ffmpeg.signalCode, null, 'ffmpeg is still publishing'),
  );
  assert.deepEqual(errors, []);
});

/** Starts an auction whose publisher is ffmpeg with the given input and encoding. Returns a viewer's page, not yet in the room. */
async function publish(t, id, encode) {
  const chromium = await b.launch();
  t.after(() => chromium.close());
  const key = await post(`/auctions/${id}/stream-key`, {}, (await startAuction(id)).token);
  const args = `-nostdin -loglevel warning -re -f lavfi ${encode} -f whip`.split(/\s+/);
  const ffmpeg = spawn(FFMPEG, [...args, '-authorization', key.token, key.url], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  t.after(() => ffmpeg.kill('SIGKILL'));
  const { page } = await b.person(chromium, { width: 800, height: 600 });
  await page.addInitScript(countSessions);
  return page;
}

test('an audio-only stream plays in one WHEP session', OPTIONS, async (t) => {
  const page = await publish(t, 'radio', '-i sine=sample_rate=48000 -c:a libopus -ac 2');
  await page.goto(url('/a/radio'));
  await page.waitForFunction(() => document.querySelector('[data-picture=audio] video')?.currentTime > 13, null, {
    timeout: 60_000,
  });
  assert.equal(await sessions(page), 1);
});

test('a viewer waits for a keyframe interval of 10 s in one WHEP session', OPTIONS, async (t) => {
  const page = await publish(
    t,
    'gop',
    `-i testsrc2=size=160x120:rate=${FPS} -c:v libx264 -preset ultrafast -tune zerolatency -profile:v baseline -g ${10 * FPS}`,
  );
  // Joins once the first keyframe is too old for the node to replay. ffmpeg ignores keyframe requests.
  await sleep(3_000);
  await page.goto(url('/a/gop'));
  await play(t, page, FPS, () => undefined);
});

/** Runs ffmpeg to its end and returns its output. */
const run = (args, ...more) =>
  execFileSync(FFMPEG, [...`-nostdin -y -loglevel error ${args}`.split(/\s+/), ...more], { encoding: 'utf8' });

/** Encodes a file with these x264 options, and publishes it unchanged to the first node. Opens the studio on the last node. */
async function publishFile(t, id, { seconds, x264, lang }) {
  const file = join(ARTIFACTS, `${id}.mkv`);
  run(
    `-f lavfi -i testsrc2=size=160x120:rate=${FPS} -f lavfi -i sine=sample_rate=48000 -t ${seconds} -c:v libx264 -sc_threshold 0 ${x264} -c:a libopus -ac 2`,
    file,
  );
  const chromium = await b.launch();
  t.after(() => chromium.close());
  const seller = await startAuction(id);
  const { page: studio } = await b.person(chromium, { lang });
  await studio.addInitScript(
    (session) => localStorage.setItem('rushroom.session.seller', JSON.stringify(session)),
    seller,
  );
  await studio.goto(`${cluster.base(cluster.nodes().at(-1))}/studio/${id}`);
  await studio.waitForSelector(b.at('console'));

  const key = await post(`/auctions/${id}/stream-key`, {}, seller.token);
  // ffmpeg's WHIP muxer refuses B-frames if it finds them. Without probing it does not, but then needs decode timestamps,
  // and Annex B parameter sets to read the profile from.
  const copy =
    `-c copy -bsf:v h264_mp4toannexb,setts=pts=PTS:dts=STARTPTS+(N-2)/${FPS}/TB -f whip -authorization ${key.token} ${key.url}`.split(
      ' ',
    );
  const ffmpeg = spawn(FFMPEG, ['-nostdin', '-loglevel', 'error', '-re', '-nofind_stream_info', '-i', file, ...copy], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  t.after(() => ffmpeg.kill('SIGKILL'));
  const get = (path) =>
    cluster.api(cluster.nodes().at(-1), `/api/v1/auctions/${id}/${path}`, {
      headers: { Authorization: `Bearer ${seller.token}` },
    });
  return { file, studio, get, exit: once(ffmpeg, 'exit') };
}

const warnings = (studio) => studio.$$eval('[data-warning]', (all) => all.map((one) => one.dataset.warning));

/** Each decoded frame's presentation time, in frames since the first, and its checksum. */
function decodeFrames(file) {
  const lines = run('-xerror -i', file, '-an', '-fps_mode', 'passthrough', '-f', 'framemd5', '-').split('\n');
  const [, numerator, denominator] = /(\d+)\/(\d+)/.exec(lines.find((line) => line.startsWith('#tb')));
  const frames = lines.filter((line) => line.startsWith('0,')).map((line) => line.split(/,\s*/));
  return frames.map((frame) => [Math.round(((frame[2] - frames[0][2]) * numerator * FPS) / denominator), frame[5]]);
}

test('a file with the recommended settings is published to its end without a warning', OPTIONS, async (t) => {
  const { studio, get, exit } = await publishFile(t, 'plain', { seconds: 20, x264: `-profile:v baseline -g ${FPS}` });
  await studio.waitForSelector(`${b.at('console')}[data-stream=up]`);
  const [seen, intervals] = [new Set(), new Set()];
  while (!(await Promise.race([exit, sleep(500)]))) {
    const status = await get('encoder');
    [...status.warnings, ...(await warnings(studio))].forEach((warning) => seen.add(warning));
    intervals.add(status.keyframe_interval_ms);
  }
  assert.deepEqual([await exit, [...seen]], [[0, null], []]);
  assert.ok(Math.max(...intervals) > 0, 'the encoder was measured');
});

test('the studio on another node tells the seller to shorten the keyframe interval', OPTIONS, async (t) => {
  const { studio, get } = await publishFile(t, 'long-gop', { seconds: 60, x264: `-bf 0 -g ${10 * FPS}`, lang: 'ko' });
  assert.match(await studio.textContent('[data-warning]', { timeout: 50_000 }), /키프레임 간격을 1초로/);
  assert.deepEqual(await warnings(studio), ['long_keyframe_interval']);
  assert.equal((await get('encoder')).ignores_keyframe_requests, true);
  await b.shot(studio, 'studio-keyframe-warning-ko');
});

test('the studio warns about B-frames, and the recording has every frame', OPTIONS, async (t) => {
  const { file, studio, get, exit } = await publishFile(t, 'b-frames', {
    seconds: 12,
    x264: `-bf 3 -b_strategy 0 -g ${2 * FPS}`,
  });
  assert.match(await studio.textContent('[data-warning=b_frames]'), /Set B-frames to 0/);
  assert.deepEqual(await exit, [0, null]);
  let recording;
  while (recording?.state !== 'whole') {
    await sleep(250, undefined, { signal: t.signal });
    [recording] = (await get('recordings')).items;
  }
  const recorded = join(ARTIFACTS, 'b-frames-recorded.mp4');
  writeFileSync(recorded, Buffer.from(await (await fetch(url(recording.file))).arrayBuffer()));
  assert.deepEqual(decodeFrames(recorded), decodeFrames(file));
  assert.equal(recording.lossy, false);
});

test('Firefox sells and watches without reconnecting', OPTIONS, async (t) => {
  const firefox = await launchFirefox();
  t.after(() => firefox.close());
  const errors = [];
  const [seller, viewer] = [await firefox.newPage({ type: 'window' }), await firefox.newPage({ type: 'window' })];
  for (const page of [seller, viewer]) {
    page.on('pageerror', (error) => errors.push(error.message));
    await page.evaluateOnNewDocument(countSessions);
  }
  await seller.evaluateOnNewDocument(prepareSeller, await startAuction('firefox'), FPS);
  await viewer.goto(url('/a/firefox'));
  await seller.goto(url('/studio/firefox'));
  await seller.locator('[data-source=camera]').click();
  // Unlike Playwright, Puppeteer does not wait for an `aria-disabled` button, which ignores the click.
  await seller.locator(`${b.at('go-live')}:not([aria-disabled=true])`).click();

  // A page that sees no incoming bytes reconnects within 2 s.
  await play(t, viewer, 8 * FPS, async () =>
    assert.ok((await sessions(seller)) <= 1, 'the seller keeps its first WHIP session'),
  );
  await viewer.screenshot({ path: join(ARTIFACTS, 'firefox-viewer.png') });
  await seller.screenshot({ path: join(ARTIFACTS, 'firefox-seller.png') });
  assert.match(
    await seller.$eval('.air-state', (status) => status.textContent),
    /[1-9]\d*\s*×\s*[1-9]/,
    'the studio shows the size that it sends',
  );
  assert.deepEqual(errors, []);
});
