// The RTMP and SRT gateway as it ships (node/deploy/gateway), between real encoders and a real cluster.
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as b from './lib/browser.mjs';
import { ARTIFACTS, runs, startCluster } from './lib/cluster.mjs';

const GATEWAY = new URL('../../../node/deploy/gateway', import.meta.url).pathname;
/** The encoders' address for the gateway. It is not loopback, from which the republisher reads. */
const ADDRESS = '192.0.2.7';
const [RTMP, SRT] = [`rtmp://${ADDRESS}:1935`, `srt://${ADDRESS}:8890`];
const FPS = 10;
const TONE_HZ = 440;
const OPTIONS = { timeout: 180_000 };
/** Ids of the nodes that the load balancer's health check would have removed. */
const unhealthy = new Set();
let cluster;
let balancer;
let gateway;
let gatewayLog = '';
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
  async (t) => {
    assert.equal(process.env.RUSHROOM_NETNS, '1', 'needs a network namespace: run `npm run test:browser`');
    cluster = await startCluster('rtmp', { RUSHROOM_MEDIA_RTMP_URL: RTMP, RUSHROOM_MEDIA_SRT_URL: SRT });
    execFileSync('ip', ['address', 'add', `${ADDRESS}/32`, 'dev', 'lo']);
    balancer = createServer(forward).listen(0, '127.0.0.1');
    await once(balancer, 'listening');
    const env = { ...process.env, RUSHROOM_URL: `http://127.0.0.1:${balancer.address().port}` };
    gateway = spawn(join(GATEWAY, 'rushroom-gateway'), { env, stdio: ['ignore', 'pipe', 'pipe'] });
    for (const output of [gateway.stdout, gateway.stderr]) output.on('data', (chunk) => (gatewayLog += chunk));
    await until(t.signal, () => {
      assert.equal(gateway.exitCode, null, gatewayLog);
      return gatewayLog.includes('[SRT] listener opened');
    });
    chromium = await b.launch();
  },
  { timeout: 120_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chromium?.close();
  if (gateway?.kill('SIGINT')) await once(gateway, 'exit');
  if (balancer) {
    writeFileSync(join(ARTIFACTS, 'rtmp-gateway.log'), gatewayLog);
    balancer.close().closeAllConnections();
    execFileSync('ip', ['address', 'delete', `${ADDRESS}/32`, 'dev', 'lo']);
  }
  await cluster?.stop();
});

/** Viewers and API calls use the last node, which no test kills. */
const lastNode = () => cluster.nodes().at(-1);

function post(path, body, token) {
  const headers = {
    'Content-Type': 'application/json',
    'Idempotency-Key': crypto.randomUUID(),
    ...(token && { Authorization: `Bearer ${token}` }),
  };
  return cluster.api(lastNode(), `/api/v1${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
}

/** Starts an auction. Returns its seller's access token, the URLs for an encoder, and the secret in those URLs. */
async function startAuction(id) {
  const { token } = await post('/auth/guest', { name: 'Sora', role: 'seller' });
  const rush = { cut_per_raise_ppm: 300_000, cut_ppm_max: 200_000, floor_ms: 10_000 };
  await post(
    '/auctions',
    { id, title: 'Desk lamp', currency: 'USD', start_price: 10_000, duration_ms: 600_000, guests: true, rush },
    token,
  );
  await post(`/auctions/${id}/start`, {}, token);
  const settings = await post(`/auctions/${id}/stream-key`, {}, token);
  return {
    token,
    rtmp: `${settings.rtmp_url}/${settings.rtmp_key}`,
    srt: settings.srt_url,
    key: settings.rtmp_key.split('?key=')[1],
  };
}

/** Runs Debian's ffmpeg, which has SRT, until the test ends. */
function ffmpeg(t, options, ...more) {
  const child = spawn('ffmpeg', ['-nostdin', ...options.trim().split(/\s+/), ...more], { stdio: 'ignore' });
  t.after(() => child.kill('SIGKILL'));
  return child;
}

/** Publishes H.264 and a mono AAC tone at 44.1 kHz, which the republisher must resample. */
const publish = (t, url) =>
  ffmpeg(
    t,
    `-re -f lavfi -i testsrc2=size=160x120:rate=${FPS} -re -f lavfi -i sine=frequency=${TONE_HZ}:sample_rate=44100
  -c:v libx264 -preset ultrafast -tune zerolatency -g ${FPS} -c:a aac -f ${url.startsWith('srt:') ? 'mpegts' : 'flv'}`,
    url,
  );

const exitCode = async (child) => (await once(child, 'exit'))[0];

async function watch(t, id) {
  const viewer = await b.person(chromium, { width: 800, height: 600 });
  t.after(() => viewer.context.close());
  await viewer.page.goto(`${cluster.base(lastNode())}/a/${id}`);
  return viewer;
}

/** Runs in the viewer's page: resolves once the video element has presented `frames` more frames. */
async function presentFrames(frames) {
  let [presented, previous] = [0, undefined];
  await new Promise((resolve) => {
    const timer = setInterval(() => {
      const total = document.querySelector('[data-testid=video]')?.getVideoPlaybackQuality().totalVideoFrames ?? 0;
      // A new session restarts the count.
      presented += Math.max(0, total - (previous ?? total));
      previous = total;
      if (presented >= frames) resolve(clearInterval(timer));
    }, 100);
  });
}

/** Runs in the viewer's page: resolves once the loudest frequency of the decoded audio is `toneHz`. */
async function hearTone(toneHz) {
  const context = new AudioContext();
  const analyser = new AnalyserNode(context, { fftSize: 4_096 });
  context.createMediaStreamSource(document.querySelector('[data-testid=video]').srcObject).connect(analyser);
  const levelsDb = new Float32Array(analyser.frequencyBinCount);
  await new Promise((resolve) => {
    const timer = setInterval(() => {
      analyser.getFloatFrequencyData(levelsDb);
      const peakDb = Math.max(...levelsDb);
      const peakHz = (levelsDb.indexOf(peakDb) * context.sampleRate) / analyser.fftSize;
      if (peakDb > -60 && Math.abs(peakHz - toneHz) < 15) resolve(clearInterval(timer));
    }, 100);
  });
  await context.close();
}

async function plays(page) {
  await page.evaluate(presentFrames, 3 * FPS);
  await page.evaluate(hearTone, TONE_HZ);
}

/** The command lines of a process's descendants. A process may exit during the walk. */
function descendants(pid) {
  try {
    const children = readdirSync(`/proc/${pid}/task`).flatMap(
      (task) => readFileSync(`/proc/${pid}/task/${task}/children`, 'utf8').match(/\d+/g) ?? [],
    );
    return children
      .filter(runs)
      .flatMap((child) => [readFileSync(`/proc/${child}/cmdline`, 'utf8')].concat(descendants(child)));
  } catch (error) {
    if (!['ENOENT', 'ESRCH'].includes(error.code)) throw error;
    return runs(pid) ? descendants(pid) : [];
  }
}

const countLogged = (text) => gatewayLog.split(text).length - 1;

for (const protocol of ['rtmp', 'srt']) {
  test(
    `a viewer decodes the video and audio that ffmpeg publishes by ${protocol.toUpperCase()}`,
    OPTIONS,
    async (t) => {
      const auction = await startAuction(protocol);
      const encoder = publish(t, auction[protocol]);
      const { page, errors } = await watch(t, protocol);
      await plays(page);
      assert.equal(countLogged(`republish ${protocol}: publishing`), 1, 'one WHIP session');
      assert.deepEqual(errors, []);

      const commands = descendants(gateway.pid).join('\n');
      assert.ok(commands.includes(`/whip/${protocol}`));
      assert.ok(!commands.includes(auction.key), 'the key is in no command line');
      encoder.kill('SIGINT');
      await until(t.signal, () => descendants(gateway.pid).length === 0);
      assert.ok(!gatewayLog.includes(auction.key), 'the key is not logged');
    },
  );
}

test("only the auction's own key publishes", OPTIONS, async (t) => {
  const [auction, other] = [await startAuction('guarded'), await startAuction('other')];
  const extended = auction.key.replace(/\.(\d{13})\./, (_, expiryMs) => `.${Number(expiryMs) + 1}.`);
  const keys = ['', 'wrong', extended, other.key, auction.token];
  const urls = keys.flatMap((key) => [auction.rtmp, auction.srt].map((url) => url.replace(auction.key, key)));
  // An SRT stream ID is too short for an access token.
  urls.pop();
  const refusals = countLogged('code 401');
  const codes = await Promise.all(urls.map((url) => exitCode(publish(t, url))));
  assert.ok(
    codes.every((code) => code > 0),
    `exit codes: ${codes}`,
  );
  await until(t.signal, () => countLogged('code 401') >= refusals + urls.length);
  assert.equal(countLogged('republish guarded'), 0);
  for (const secret of [extended, other.key, auction.token])
    assert.ok(!gatewayLog.includes(secret), 'a refused key is not logged');
});

test('reading from the gateway needs both the key and a loopback address', OPTIONS, async (t) => {
  const auction = await startAuction('private');
  publish(t, auction.rtmp);
  await until(t.signal, () => gatewayLog.includes("is reading from path 'live/private'"));
  const read = (url) => exitCode(ffmpeg(t, '-i', url, '-frames:v', '1', '-f', 'null', '-'));
  const local = auction.rtmp.replace(ADDRESS, '127.0.0.1');
  const refused = [auction.rtmp, auction.srt.replace('publish:', 'read:'), local.split('?')[0]];
  assert.deepEqual(await Promise.all([...refused, local].map(read)), [1, 1, 1, 0]);
});

test('the republisher rejects shell syntax in a path or a key', OPTIONS, () => {
  const marker = join(ARTIFACTS, `rtmp-marker-${process.pid}`);
  for (const code of [`$(touch ${marker})`, `';touch ${marker};'`, `\nfile '${marker}'`]) {
    for (const [path, query] of [
      [`live/a${code}`, 'key=a'],
      ['live/a', `key=a${code}`],
    ]) {
      const env = { PATH: process.env.PATH, MTX_PATH: path, MTX_QUERY: query };
      const { status, stderr } = spawnSync(join(GATEWAY, 'republish'), { env, encoding: 'utf8' });
      assert.deepEqual([status, stderr], [1, "republish: the stream's path or key is malformed\n"]);
    }
  }
  assert.ok(!existsSync(marker));
});

test('the republisher stops when the auction is cancelled', OPTIONS, async (t) => {
  const auction = await startAuction('cancelled');
  publish(t, auction.rtmp);
  await plays((await watch(t, 'cancelled')).page);
  await post('/auctions/cancelled/cancel', { reason: 'The lot is damaged' }, auction.token);
  await until(t.signal, () => gatewayLog.includes('republish cancelled: Rushroom refused the key'));
  await until(t.signal, () => descendants(gateway.pid).length === 0);
});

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
    await until(t.signal, () => countLogged(`republish ${id}: publishing`) > 1);
    await plays(page);
    assert.equal(encoder.exitCode, null);
    assert.equal(countLogged(`is publishing to path 'live/${id}'`), 1);
  });
}
