// The RTMP and SRT gateway as it ships (node/deploy/gateway), between real encoders and a real cluster.
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn } from 'node:child_process';
import { createHash, createHmac, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import * as b from './lib/browser.mjs';
import { ARTIFACTS, panics, startSmallCluster } from './lib/cluster.mjs';
import { GATEWAY_SETTINGS, post, startEncoderAuction, startGateway } from './lib/gateway.mjs';
import { TONE_HZ, plays, presentFrames } from './lib/playback.mjs';
import { descendants, readProc } from './lib/process-tree.mjs';

const SECRET = randomBytes(32).toString('hex');
const FPS = 10;
const FIXTURES = new URL('../../../sfu/gateway/fixtures', import.meta.url).pathname;
const RTMP_SEND = new URL('lib/rtmp-send.py', import.meta.url).pathname;
const OPTIONS = { timeout: 180_000 };
/** Ids of the nodes that the load balancer's health check would have removed. */
const unhealthy = new Set();
let cluster;
let balancer;
let gateway;
let chromium;

const balancedNode = () => cluster.nodes().find(({ id }) => !unhealthy.has(id));

function forward(incoming, response) {
  const { method, headers } = incoming;
  const upstream = request(cluster.base(balancedNode()) + incoming.url, { method, headers }, (reply) => {
    reply.pipe(response.writeHead(reply.statusCode, reply.headers));
  });
  upstream.on('error', () => response.destroy());
  incoming.pipe(upstream);
}

async function until(signal, isDone) {
  if (await isDone()) return;
  await sleep(200, undefined, { signal });
  await until(signal, isDone);
}

before(
  async () => {
    assert.equal(process.env.RUSHROOM_NETNS, '1', 'needs a network namespace: run `npm run test:browser`');
    cluster = await startSmallCluster('rtmp', { ...GATEWAY_SETTINGS, RUSHROOM_CLUSTER_SECRET: SECRET });
    balancer = createServer(forward).listen(0, '127.0.0.1');
    await once(balancer, 'listening');
    const [cert, key] = ['crt', 'key'].map((type) => join(ARTIFACTS, `rtmps.${type}`));
    const selfSigned = 'req -x509 -nodes -subj /CN=ingest -newkey ec -pkeyopt ec_paramgen_curve:P-256'.split(' ');
    execFileSync('openssl', [...selfSigned, '-out', cert, '-keyout', key], { stdio: 'ignore' });
    gateway = await startGateway({
      RUSHROOM_URL: `http://127.0.0.1:${balancer.address().port}`,
      GATEWAY_TRANSCODE_CORES: '1',
      MTX_RTMPENCRYPTION: 'optional',
      MTX_RTMPSERVERCERT: cert,
      MTX_RTMPSERVERKEY: key,
    });
    chromium = await b.launch();
  },
  { timeout: 120_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chromium?.close();
  const status = await gateway?.stop();
  balancer?.close().closeAllConnections();
  await cluster?.stop();
  writeFileSync(join(ARTIFACTS, 'rtmp-gateway.log'), gateway.log);
  assert.equal(status, 0);
  assert.deepEqual(panics(gateway.log), []);
});

/** Viewers and API calls use the last node, which no test kills. */
const lastNode = () => cluster.nodes().at(-1);

const startAuction = (id) => startEncoderAuction(cluster, id);

/** Runs Debian's ffmpeg, which has SRT, until the test ends. */
function ffmpeg(t, options, ...more) {
  const child = spawn('ffmpeg', ['-nostdin', ...options.trim().split(/\s+/), ...more], { stdio: 'ignore' });
  // An SRT listener would notice a killed encoder only after a timeout.
  t.after(() => child.kill(more.at(-1).startsWith('srt:') ? 'SIGINT' : 'SIGKILL'));
  return child;
}

/** Publishes H.264 and a mono AAC tone at 44.1 kHz, which the republisher must resample. */
const publish = (t, url, overrides = '') =>
  ffmpeg(
    t,
    `-re -f lavfi -i testsrc2=size=160x120:rate=${FPS} -re -f lavfi -i sine=frequency=${TONE_HZ}:sample_rate=44100
  -c:v libx264 -preset ultrafast -tune zerolatency -g ${FPS} -c:a aac ${overrides} -f ${url.startsWith('srt:') ? 'mpegts' : 'flv'}`,
    url,
  );

/** Sends a recorded stream tag by tag, without its audio between the two times in `mutedSeconds`. */
function sendFile(t, { settings }, name, ...mutedSeconds) {
  const file = join(FIXTURES, `rtmp-${name}.flv`);
  const args = [settings.rtmp_url, settings.rtmp_key, file, ...mutedSeconds];
  const child = spawn(RTMP_SEND, args, { stdio: 'inherit' });
  t.after(() => child.kill('SIGKILL'));
  return child;
}

async function openStudio(t, { id, seller }) {
  const { context, page } = await b.person(chromium);
  t.after(() => context.close());
  await page.addInitScript(
    (session) => localStorage.setItem('rushroom.session.seller', session),
    JSON.stringify(seller),
  );
  await page.goto(`${cluster.base(lastNode())}/studio/${id}`);
  await page.waitForSelector(b.at('console'));
  return page;
}

const exitCode = async (child) => (await once(child, 'exit'))[0];

async function watch(t, id) {
  const viewer = await b.person(chromium, { width: 800, height: 600 });
  t.after(() => viewer.context.close());
  await viewer.page.goto(`${cluster.base(lastNode())}/a/${id}`);
  return viewer;
}

const countLogged = (text) => gateway.log.split(text).length - 1;
const hasNoChildren = () => descendants(gateway.child.pid).length === 0;

for (const protocol of ['rtmp', 'rtmps', 'srt']) {
  test(
    `a viewer decodes the video and audio that ffmpeg publishes by ${protocol.toUpperCase()}`,
    OPTIONS,
    async (t) => {
      const auction = await startAuction(protocol);
      const encoder = publish(t, auction[protocol]);
      const { page, errors } = await watch(t, protocol);
      await plays(page);
      assert.equal(gateway.countLogged(protocol, 'publishing'), 1, 'one WHIP session');
      assert.equal(gateway.countLogged(protocol, 'transcoding'), 0);
      assert.deepEqual(errors, []);

      const commands = descendants(gateway.child.pid)
        .map((pid) => readProc(pid, 'cmdline'))
        .join('\n');
      assert.match(commands, /libopus/);
      assert.ok(!commands.includes(auction.key), 'the key is in no command line');
      encoder.kill('SIGINT');
      await until(t.signal, hasNoChildren);
      assert.ok(!gateway.log.includes(auction.key), 'the key is not logged');
    },
  );
}

// `one-keyframe` plays only if the gateway uses a stream's first keyframe.
for (const [id, reason, start] of [
  ['b-frames', 'b_frames', (t, auction) => sendFile(t, auction, 'b-frames')],
  ['hevc', 'unsupported_codec', (t, auction) => sendFile(t, auction, 'hevc')],
  ['srt-hevc', 'unsupported_codec', (t, auction) => publish(t, auction.srt, '-c:v libx265')],
  ['srt-one-keyframe', 'rare keyframes', (t, auction) => publish(t, auction.srt, '-g 100000')],
  ['one-keyframe', 'rare keyframes', (t, auction) => publish(t, auction.rtmp, '-g 100000')],
]) {
  test(`the gateway transcodes the stream ${id} in one session`, OPTIONS, async (t) => {
    const auction = await startAuction(id);
    const { page } = await watch(t, id);
    start(t, auction);
    await plays(page);
    assert.equal(gateway.countLogged(id, `transcoding the video (${reason})`), 1);
    assert.equal(gateway.countLogged(id, 'publishing'), 1);
    if (id === 'one-keyframe') await plays((await watch(t, id)).page);
  });
}

for (const [id, fromS, toS] of [
  ['starts-late', 0, 4],
  ['pauses', 1, 10],
  ['never-follows-its-header', 0.001, 60],
]) {
  test(`video continues when audio ${id.replaceAll('-', ' ')}`, OPTIONS, async (t) => {
    const auction = await startAuction(id);
    const { page } = await watch(t, id);
    const encoder = sendFile(t, auction, 'plain', fromS, toS);
    await page.evaluate(presentFrames, 3 * FPS);
    if (toS < 60) await plays(page);
    assert.deepEqual([gateway.countLogged(id, 'publishing'), encoder.exitCode], [1, null]);
  });
}

for (const codec of ['mp2', 'libopus', 'ac3']) {
  test(`a viewer hears ${codec} audio that is published by SRT`, OPTIONS, async (t) => {
    publish(t, (await startAuction(codec)).srt, `-c:a ${codec}`);
    await plays((await watch(t, codec)).page);
  });
}

test("an SRT stream's tone is whole on HLS", OPTIONS, async (t) => {
  const [rate, skippedS, checkedS] = [8_000, 8, 8];
  publish(t, (await startAuction('tone')).srt);
  const index = `${cluster.base(lastNode())}/hls/tone/index.m3u8`;
  await until(t.signal, async () => (await fetch(index)).ok);
  // ffmpeg starts in the 4 s of silence that pad a new playlist. Then the packager's audio encoder has to start.
  const args = `-nostdin -v error -i ${index} -ss ${skippedS} -t ${checkedS} -ac 1 -ar ${rate} -f s16le -`.split(' ');
  const { stdout } = await promisify(execFile)(process.env.WHIP_FFMPEG ?? 'ffmpeg', args, {
    encoding: 'buffer',
    signal: t.signal,
  });
  const samples = new Int16Array(Uint8Array.from(stdout).buffer);
  const peaks = Array.from({ length: checkedS * 100 }, (_, at) =>
    Math.max(...samples.subarray((at * rate) / 100, ((at + 1) * rate) / 100)),
  );
  assert.deepEqual(
    peaks.flatMap((peak, at) => (peak < 1_000 ? [at * 10] : [])),
    [],
    'the times in ms of silent windows',
  );
});

test('beyond the CPU budget, the studio names the setting until a transcoder is free', OPTIONS, async (t) => {
  const [first, second] = [await startAuction('within'), await startAuction('beyond')];
  const studio = await openStudio(t, second);
  const holder = publish(t, first.rtmp, '-bf 2');
  await until(t.signal, () => gateway.countLogged('within', 'transcoding'));
  publish(t, second.rtmp, '-bf 2');
  assert.match(await studio.textContent('[data-problem=b_frames]'), /Set B-frames to 0/);
  await b.shot(studio, 'studio-encoder-problem');
  assert.equal(gateway.countLogged('beyond', 'transcoding'), 0);
  holder.kill('SIGKILL');
  await studio.waitForSelector(`${b.at('console')}[data-stream=up]`);
  await studio.waitForSelector('[data-problem]', { state: 'detached' });
});

/** Makes a WHIP offer for one video codec, and never connects. */
function offerOnly({ id, settings }, codec) {
  const body = `v=0|o=- 1 1 IN IP4 127.0.0.1|s=-|t=0 0|a=group:BUNDLE 0|m=video 9 UDP/TLS/RTP/SAVPF 96|c=IN IP4 0.0.0.0
a=mid:0|a=ice-ufrag:abcd|a=ice-pwd:${'p'.repeat(24)}|a=fingerprint:sha-256 ${'AB:'.repeat(31)}AB|a=setup:actpass
a=sendonly|a=rtcp-mux|a=rtpmap:96 ${codec}/90000|`.replaceAll(/[|\n]/g, '\r\n');
  const headers = { Authorization: `Bearer ${settings.token}`, 'Content-Type': 'application/sdp' };
  return fetch(`${cluster.base(balancedNode())}/whip/${id}`, { method: 'POST', headers, body });
}

/** The auction's RTMP URL with a key as the cluster would have signed it 12 hours before `expiresMs`. */
function urlExpiringAt({ id, rtmp, key }, expiresMs) {
  const master = createHash('sha256').update(`rushroom token key 1\n${SECRET}`).digest();
  const signingKey = createHmac('sha256', master).update('rushroom seals 1').digest();
  const text = `${key.split('.')[0]}.${expiresMs}.9999999999999`;
  const signature = createHmac('sha256', signingKey).update(`gateway key ${id}\n${text}`).digest('base64url');
  return rtmp.replace(key, `${text}.${signature}`);
}

/** Reports as the gateway does. These sellers are guests, so they cannot revoke a key by signing out. */
function reportProblem({ id, key }, problem) {
  const poll = { action: 'publish', path: `live/${id}`, query: `key=${key}`, report: { problem } };
  return post(cluster, '/gateway/authorize', poll);
}

const BRIEF_VIDEO =
  '-re -f lavfi -i testsrc2=size=160x120:duration=1 -c:v libx264 -tune zerolatency -max_interleave_delta 1';

function publishByWhip(t, { settings }, video = '-vn') {
  const args = `-nostdin -re -f lavfi -i sine ${video} -ar 48000 -ac 2 -f whip -authorization ${settings.token} ${settings.url}`;
  const child = spawn(process.env.WHIP_FFMPEG ?? 'ffmpeg', args.split(' '), { stdio: 'ignore' });
  t.after(() => child.kill('SIGKILL'));
}

for (const [id, problem, advice, start] of [
  ['rtmp-audio-only', 'no_video', /Check its camera/, (t, auction) => publish(t, auction.rtmp, '-vn')],
  [
    'srt-no-keyframe',
    'no_keyframe',
    /keyframe interval/,
    (t, auction) => publish(t, auction.srt, '-bsf:v filter_units=remove_types=5-8'),
  ],
  ['srt-mpeg2', 'unsupported_codec', /codec to H.264/, (t, auction) => publish(t, auction.srt, '-c:v mpeg2video')],
  [
    'srt-latm',
    'undecodable_audio',
    /audio codec to AAC/,
    (t, auction) => publish(t, auction.srt, '-mpegts_flags latm'),
  ],
  ['rtmp-wrong-key', 'key_refused', /paste/, (t, auction) => publish(t, auction.rtmp.slice(0, -4))],
  ['srt-no-key', 'key_refused', /paste/, (t, auction) => publish(t, auction.srt.split(auction.key)[0])],
  ['rtmp-expired-key', 'key_expired', /paste/, (_, auction) => reportProblem(auction, 'key_expired')],
  [
    'whip-wrong-key',
    'key_refused',
    /paste/,
    (_, auction) => offerOnly({ ...auction, settings: { token: 'typo' } }, 'VP8'),
  ],
  ['whip-h265', 'unsupported_codec', /codec to H.264/, (_, auction) => offerOnly(auction, 'H265')],
  ['whip-no-udp', 'media_blocked', /UDP/, (_, auction) => offerOnly(auction, 'VP8')],
  ['whip-audio-only', 'no_video', /Check its camera/, publishByWhip],
  ['whip-video-stops', 'no_video', /Check its camera/, (t, auction) => publishByWhip(t, auction, BRIEF_VIDEO)],
]) {
  test(`the studio on another node explains the stream ${id}`, OPTIONS, async (t) => {
    const auction = await startAuction(id);
    const studio = await openStudio(t, auction);
    const began = Date.now();
    await start(t, auction);
    assert.match(await studio.textContent(`[data-problem=${problem}]`), advice);
    t.diagnostic(`shown ${Date.now() - began} ms after the encoder was started`);
  });
}

test('a reconnecting encoder replaces its old connection, and takes over its transcoder budget', OPTIONS, async (t) => {
  const auction = await startAuction('again');
  const oldExit = exitCode(publish(t, auction.rtmp, '-bf 2 -an'));
  await until(t.signal, () => gateway.countLogged('again', 'publishing'));
  publish(t, auction.rtmp, '-bf 2');
  assert.notEqual(await oldExit, 0);
  await plays((await watch(t, 'again')).page);
  assert.equal(gateway.countLogged('again', 'problem: b_frames'), 0);
});

test("only the auction's own key publishes", OPTIONS, async (t) => {
  const [auction, other] = [await startAuction('guarded'), await startAuction('other')];
  const extended = auction.key.replace(/\.(\d{13})\./, (_, expiryMs) => `.${Number(expiryMs) + 1}.`);
  const keys = ['', 'wrong', extended, other.key, auction.token];
  const urls = keys.flatMap((key) => [auction.rtmp, auction.srt].map((url) => url.replace(auction.key, key)));
  // An SRT stream ID is too short for an access token.
  urls.pop();
  const [refusals, unauthorized] = [countLogged('refused ('), countLogged('code 401')];
  const codes = await Promise.all(urls.map((url) => exitCode(publish(t, url))));
  assert.ok(
    codes.every((code) => code > 0),
    `exit codes: ${codes}`,
  );
  await until(t.signal, () => countLogged('refused (') >= refusals + urls.length);
  assert.equal(countLogged('code 401') - unauthorized, 4, 'only the altered key and the other key are well formed');
  assert.equal(gateway.countLogged('guarded'), 0);
  for (const secret of [extended, other.key, auction.token])
    assert.ok(!gateway.log.includes(secret), 'a refused key is not logged');
});

test('a garbled URL is refused, and its key is not logged', OPTIONS, async (t) => {
  const { rtmp, srt, key } = await startAuction('garbled');
  const signature = key.split('.').at(-1);
  const urls = [rtmp, srt].flatMap((url) => [url.replace('rr1.', ''), url.replace('garbled', signature)]);
  const refusals = countLogged('refused (');
  await Promise.all(urls.map((url) => exitCode(publish(t, url))));
  await until(t.signal, () => countLogged('refused (') >= refusals + urls.length);
  assert.equal(countLogged(signature), 0);
});

test('reading from the gateway is refused even with the key', OPTIONS, async (t) => {
  const auction = await startAuction('private');
  publish(t, auction.srt);
  await until(t.signal, () => gateway.countLogged('private', 'publishing'));
  const read = (url) => exitCode(ffmpeg(t, '-i', url, '-frames:v', '1', '-f', 'null', '-'));
  assert.deepEqual(
    await Promise.all([auction.rtmp, auction.srt.replace('streamid=', 'streamid=read:')].map(read)),
    [1, 1],
  );
});

for (const [name, urlOf] of Object.entries({
  'past-expiry': (auction) => urlExpiringAt(auction, Date.now() - 1_000),
  blackmagic: (auction) => auction.srt.replace('streamid=', 'streamid=%23!::bmd_uuid=1,bmd_name=Studio,u='),
})) {
  test(`the key ${name} publishes`, OPTIONS, async (t) => {
    publish(t, urlOf(await startAuction(name)));
    await until(t.signal, () => gateway.countLogged(name, 'publishing'));
  });
}

test('an encoder that was replaced cannot take the stream back, and the seller is told', OPTIONS, async (t) => {
  const auction = await startAuction('rivals');
  const studio = await openStudio(t, auction);
  const laptop = exitCode(publish(t, auction.rtmp));
  await until(t.signal, () => gateway.countLogged('rivals', 'publishing'));
  const phone = publish(t, auction.rtmp);
  await laptop;
  await until(t.signal, () => gateway.countLogged('rivals', 'publishing') > 1);
  assert.notEqual(await exitCode(publish(t, auction.rtmp)), 0);
  assert.match(await studio.textContent('[data-warning=second_encoder]'), /Stop the one/);
  assert.equal(phone.exitCode, null);
});

for (const protocol of ['rtmp', 'srt']) {
  test(`an ${protocol.toUpperCase()} encoder is disconnected when the auction is cancelled`, OPTIONS, async (t) => {
    const id = `cancelled-${protocol}`;
    const auction = await startAuction(id);
    const exit = exitCode(publish(t, auction[protocol]));
    await plays((await watch(t, id)).page);
    await post(cluster, `/auctions/${id}/cancel`, { reason: 'The lot is damaged' }, auction.token);
    await until(t.signal, () => gateway.countLogged(id, 'Rushroom refused the key'));
    assert.notEqual(await exit, 0);
    await until(t.signal, hasNoChildren);
  });
}

// A stopped process keeps its sockets open, so ffmpeg gets no error, as when a machine loses power.
for (const signal of ['SIGSTOP', 'SIGKILL']) {
  test(`the stream resumes after its origin gets ${signal}, and the encoder stays connected`, OPTIONS, async (t) => {
    const id = signal.toLowerCase();
    const encoder = publish(t, (await startAuction(id)).rtmp);
    const { page } = await watch(t, id);
    await plays(page);

    // An edge ingests the streams that it receives.
    const origin = balancedNode();
    unhealthy.add(origin.id);
    process.kill(origin.pid, signal);
    t.after(
      async () => {
        if (signal === 'SIGKILL') return;
        process.kill(origin.pid, 'SIGCONT');
        await until(undefined, async () => (await fetch(`${cluster.base(origin)}/readyz`)).ok);
        unhealthy.delete(origin.id);
      },
      { timeout: 60_000 },
    );
    await until(t.signal, () => gateway.countLogged(id, 'publishing') > 1);
    await plays(page);
    assert.equal(encoder.exitCode, null);
    assert.equal(gateway.countLogged(id, 'an encoder connected'), 1);
  });
}
