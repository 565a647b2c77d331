// One broadcaster at a time: studios on different edges, WHIP and RTMP encoders, and Stop video.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { after, afterEach, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { FFMPEG } from './lib/broadcast.mjs';
import * as b from './lib/browser.mjs';
import { encodeClip, sendClip } from './lib/clips.mjs';
import { startSmallCluster } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { GATEWAY_SETTINGS, startEncoderAuction, startGateway } from './lib/gateway.mjs';
import * as act from './lib/people.mjs';
import { inNamespace } from './lib/wall.mjs';

const OPTIONS = { timeout: 180_000 };
const STOPPED_ENCODER = b.at('stopped-encoder');
const PHONE = { width: 375, height: 740 };
let cluster;
let chrome;
let clip;

before(
  async () => {
    inNamespace();
    clip = encodeClip('takeover', { seconds: 10 });
    [chrome, cluster] = await Promise.all([b.launch(), startSmallCluster('takeover', GATEWAY_SETTINGS)]);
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

const url = (node, path) => cluster.base(act.node(cluster, node)) + path;
const streamOf = async ({ id }, node = 3) =>
  (await cluster.api(act.node(cluster, node), `/api/v1/auctions/${id}`)).stream;
const untilStream = (auction, what, isDone, node = 3) =>
  eventually(what, () => streamOf(auction, node), isDone, 60_000);

/** Runs in a page. A small camera lets several studios fit on a small machine. */
function prepareStudio(seller) {
  localStorage.setItem('rushroom.session.seller', JSON.stringify(seller));
  const open = navigator.mediaDevices.getUserMedia.bind(navigator.mediaDevices);
  navigator.mediaDevices.getUserMedia = async () =>
    (window.camera = await open({ audio: true, video: { width: 160, height: 120, frameRate: 10 } }));
}

/** Returns the URL of a load balancer that connects to the node that `choose` names. */
async function startBalancer(t, choose) {
  const server = createServer((socket) => {
    const { port, hostname } = new URL(url(choose(), ''));
    pipeline(socket, connect(Number(port), hostname), socket, () => undefined);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

/** `edge` is a node's id, or a URL. */
async function openStudio(auction, edge, how = PHONE) {
  const studio = { ...(await b.person(chrome, how)), sessions: 0 };
  studio.page.setDefaultTimeout(30_000);
  studio.page.on('response', (response) => {
    if (response.url().includes('/whip/') && response.status() === 201) studio.sessions += 1;
  });
  await studio.page.addInitScript(prepareStudio, auction.seller);
  await studio.page.goto(`${typeof edge === 'string' ? edge : url(edge, '')}/studio/${auction.id}`);
  return studio;
}

async function assertTurnedOff({ page, errors }) {
  await page.waitForSelector(`${b.at('air')}[data-air=refused]`);
  assert.match(await page.textContent('.air-state'), /another tab, device or encoder|다른 탭이나 기기/);
  assert.deepEqual(await page.evaluate('camera.getTracks().map((track) => track.readyState)'), ['ended', 'ended']);
  assert.deepEqual(errors, []);
}

/** Starts `start()` again whenever it exits, as an encoder that reconnects. */
function keepRunning(t, start) {
  const encoder = { exits: 0 };
  let isOver = false;
  let child;
  const run = () => {
    if (isOver) return;
    child = start().once('exit', async () => {
      encoder.exits += 1;
      await sleep(1_000);
      run();
    });
  };
  run();
  t.after(() => {
    isOver = true;
    child.kill('SIGKILL');
  });
  return encoder;
}

function startWhipEncoder(t, { id, settings }, node) {
  const input = ['-nostdin', '-v', 'quiet', '-re', '-stream_loop', '-1', '-i', clip.file];
  const output = ['-c:v', 'copy', '-an', '-f', 'whip', '-authorization', settings.token, url(node, `/whip/${id}`)];
  return keepRunning(t, () => spawn(FFMPEG, [...input, ...output], { stdio: 'ignore' }));
}

const retries = (encoder, until = encoder.exits + 3) =>
  eventually(
    'the encoder has retried',
    () => encoder.exits,
    (exits) => exits >= until,
    60_000,
  );

test('a second studio replaces the first once, and Stop video ends WebRTC and HLS', OPTIONS, async (t) => {
  const auction = await startEncoderAuction(cluster, 'tabs');
  const first = await openStudio(auction, 1, { ...PHONE, lang: 'ko' });
  const second = await openStudio(auction, 2);
  await act.onAir(first, 'camera');
  await act.onAir(second, 'camera');
  await assertTurnedOff(first).finally(() => t.diagnostic(`${first.sessions + second.sessions - 1} takeovers`));
  assert.deepEqual([first.sessions, second.sessions], [1, 1]);
  await b.shot(first.page, 'studio-replaced-ko-375');

  await first.context.close();
  const viewers = [await b.person(chrome, PHONE), await b.person(chrome, PHONE)];
  await viewers[1].page.addInitScript('delete window.RTCPeerConnection');
  for (const { page } of viewers) await page.goto(url(3, `/a/${auction.id}`));
  for (const { page } of viewers) await page.waitForSelector('.video[data-picture=playing]', { timeout: 60_000 });
  await second.page.click(b.at('stop-video'));
  for (const { page } of viewers) await page.waitForSelector('.video[data-stopped=true]', { timeout: 60_000 });
  assert.equal((await streamOf(auction)) ?? undefined, undefined);
});

test('a studio that was offline stays off, although its successor has stopped', OPTIONS, async () => {
  const auction = await startEncoderAuction(cluster, 'offline');
  const [first, second] = [await openStudio(auction, 1), await openStudio(auction, 2)];
  await act.onAir(first, 'camera');
  await first.context.setOffline(true);
  await act.onAir(second, 'camera');
  await second.page.click(b.at('stop-video'));
  await untilStream(auction, 'the stream is down', (stream) => !stream);
  await first.context.setOffline(false);
  await assertTurnedOff(first);
  assert.equal(first.sessions, 1);

  await act.onAir(first, 'camera');
  await second.page.route('**/stream/stop', (route) => route.abort(), { times: 1 });
  const stopFirst = async () => {
    await second.page.click(b.at('stop-video'));
    await second.page.click(b.at('yes'));
  };
  await stopFirst();
  await second.page.getByText('Couldn’t confirm that the video has stopped').waitFor();
  await stopFirst();
  await assertTurnedOff(first);
  await untilStream(auction, 'the stream is down', (stream) => !stream);
});

test('a replaced WHIP encoder stays stopped until the seller allows it', OPTIONS, async (t) => {
  const auction = await startEncoderAuction(cluster, 'whip');
  const encoder = startWhipEncoder(t, auction, 1);
  await untilStream(auction, 'the encoder is live', Boolean);
  const studio = await openStudio(auction, 2);
  await act.onAir(studio, 'camera');
  await retries(encoder).finally(() => t.diagnostic(`the studio opened ${studio.sessions} sessions`));
  assert.equal(studio.sessions, 1);
  await studio.page.click(b.at('stop-video'));
  await retries(encoder);
  assert.equal((await streamOf(auction)) ?? undefined, undefined);
  await studio.page.waitForSelector(STOPPED_ENCODER);
  await b.shot(studio.page, 'studio-stopped-encoder-en-375');
  await studio.page.click(`${STOPPED_ENCODER} button`);
  await untilStream(auction, 'the encoder is live again', Boolean);
});

test('of two WHIP encoders with one key, the second keeps the stream', OPTIONS, async (t) => {
  const auction = await startEncoderAuction(cluster, 'rivals');
  const first = startWhipEncoder(t, auction, 1);
  await untilStream(auction, 'the first encoder is live', Boolean);
  const second = startWhipEncoder(t, auction, 2);
  await retries(first, 4);
  assert.equal(second.exits, 0);
});

test('a replaced RTMP encoder does not return when the camera stops', OPTIONS, async (t) => {
  const gateway = await startGateway({ RUSHROOM_URL: url(1, ''), GATEWAY_TRANSCODE_CORES: '0', WHIP_FFMPEG: 'ffmpeg' });
  t.after(() => gateway.stop());
  const auction = await startEncoderAuction(cluster, 'rtmp');
  const encoder = sendClip(t.signal, clip, auction.rtmp);
  await untilStream(auction, 'the encoder is live', Boolean);
  const studio = await openStudio(auction, 2);
  await act.onAir(studio, 'camera');
  await eventually('the gateway has given way', () => gateway.countLogged('rtmp', 'the WHIP session ended'));
  await studio.page.click(b.at('stop-video'));
  await studio.page.waitForSelector(STOPPED_ENCODER);
  // The gateway polls about once a second, and would publish at the next keyframe.
  await sleep(4_000);
  assert.equal(gateway.countLogged('rtmp', 'publishing'), 1);
  await studio.page.click(`${STOPPED_ENCODER} button`);
  await untilStream(auction, 'the encoder is live again', Boolean);
  assert.equal(encoder.child.exitCode, null);
});

// This test is last, because it kills a node.
test('after its SFU has failed, the current studio reconnects and the replaced one does not', OPTIONS, async (t) => {
  const auction = await startEncoderAuction(cluster, 'failure');
  let survivor;
  const first = await openStudio(auction, await startBalancer(t, () => survivor ?? 1));
  const second = await openStudio(auction, await startBalancer(t, () => survivor ?? 2));
  await act.onAir(first, 'camera');
  const replaced = await untilStream(auction, 'the first studio is live', Boolean);
  await first.context.setOffline(true);
  await act.onAir(second, 'camera');
  const lost = await untilStream(auction, 'the second is live', (stream) => stream && stream.id !== replaced.id);
  await cluster.kill(act.node(cluster, lost.node));
  survivor = lost.node === 3 ? 1 : 3;
  await untilStream(auction, 'it is live again', (stream) => stream && stream.node !== lost.node, survivor);
  await first.context.setOffline(false);
  await assertTurnedOff(first);
  await second.page.waitForSelector(`${b.at('air')}[data-air=live]`);
  assert.equal(first.sessions, 1);
});
