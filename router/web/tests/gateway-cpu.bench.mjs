// Measures the CPU time of the gateway and its child processes per stream. Run it with `make bench-gateway`.
//
// The stream is a test pattern in H.264 at 720p, 30 fps and 2.5 Mbit/s, with a tone in AAC.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encodeClip, sendClip } from './lib/clips.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { GATEWAY_SETTINGS, encoderStatus, startEncoderAuction, startGateway, untilLive } from './lib/gateway.mjs';
import { treeCpuMs } from './lib/process-tree.mjs';
import { withCleanup } from './links/processes.mjs';

const { values } = parseArgs({
  options: {
    streams: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '6' },
  },
});
for (const name of ['streams', 'rounds', 'seconds'])
  assert.match(values[name], /^[1-9]\d*$/, `--${name} must be a positive integer`);

const PORT = 2_000;
const WARM_UP_MS = 3_000;
const FORMAT = { size: '1280x720', fps: 30, seconds: 4, kbps: 2_500 };
const plainClip = encodeClip('bench', { ...FORMAT, x264: '-preset veryfast -bf 0 -g 60' });
const bFrameClip = encodeClip('bench-b-frames', { ...FORMAT, x264: '-preset veryfast -g 60' });

/** Starts a gateway, and waits until its streams are live. */
async function startLoad(node, defer, load) {
  const { protocol = 'rtmp', clip = plainClip, streams = 1, hasLowLayer = false } = load;
  const settings = {
    RUSHROOM_URL: node.base(node.nodes()[0]),
    MTX_RTMPADDRESS: `127.0.0.1:${PORT}`,
    MTX_SRTADDRESS: `127.0.0.1:${PORT}`,
    GATEWAY_METRICS_ADDRESS: undefined,
    GATEWAY_TRANSCODE_CORES: '1',
    GATEWAY_LOW_LAYER: String(hasLowLayer),
  };
  const gateway = await startGateway(settings);
  defer(() => gateway.stop());
  const encoders = new AbortController();
  defer(() => encoders.abort());
  const auctions = await Promise.all(
    Array.from({ length: streams }, () => startEncoderAuction(node, crypto.randomUUID())),
  );
  for (const auction of auctions) sendClip(encoders.signal, clip, auction[protocol].replace(/:\d+/, `:${PORT}`));
  await Promise.all(auctions.map((auction) => untilLive(node, auction)));
  return { gateway, auctions, hasLowLayer, isTranscoded: clip === bFrameClip };
}

/** A gateway that fell behind, or did other work than intended, would give a wrong figure. */
async function assertHealthy(node, { gateway, auctions, hasLowLayer, isTranscoded }) {
  const expected = {
    publishing: 1,
    'the encoder left': 0,
    'problem: overloaded': 0,
    'transcoding the video': Number(isTranscoded),
    'adding a low layer': Number(hasLowLayer),
    'dropping the low layer': 0,
  };
  for (const auction of auctions) {
    const status = await encoderStatus(node, auction);
    assert.ok(
      status.keyframe_interval_ms && !status.problem && !status.warnings.includes('source_lagging'),
      JSON.stringify(status),
    );
    for (const [text, count] of Object.entries(expected))
      assert.equal(gateway.countLogged(auction.id, text), count, `expected "${text}" ${count} times:\n${gateway.log}`);
  }
}

/** Returns each round's cost of a stream, in percent of a core. */
async function sample(node, running) {
  const { pid } = running.gateway.child;
  const percents = [];
  while (percents.length < Number(values.rounds)) {
    const startedMs = performance.now();
    const cpuBeforeMs = treeCpuMs(pid);
    await sleep(1_000 * Number(values.seconds));
    const cores = (treeCpuMs(pid) - cpuBeforeMs) / (performance.now() - startedMs);
    percents.push((100 * cores) / running.auctions.length);
    await assertHealthy(node, running);
  }
  return percents;
}

const measure = (node, load) =>
  withCleanup(async (defer) => {
    const running = await startLoad(node, defer, load);
    await sleep(WARM_UP_MS);
    return sample(node, running);
  });

function median(samples) {
  const sorted = samples.toSorted((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

const summary = (samples) =>
  `${median(samples).toFixed(2)} (${Math.min(...samples).toFixed(2)}–${Math.max(...samples).toFixed(2)})`;
const report = (name, percents) =>
  console.log(`${name}: ${summary(percents)}% of a core, ${(100 / median(percents)).toFixed(1)} streams per core`);

await withCleanup(async (defer) => {
  const node = await startEmptyNode('gateway-cpu', { ...GATEWAY_SETTINGS, RUSHROOM_CLUSTER_SHARDS: '2' });
  defer(() => node.stop());
  console.log(`720p, 30 fps, 2.5 Mbit/s and AAC; median and range of ${values.rounds} rounds of ${values.seconds} s`);
  const copied = {};
  for (const protocol of ['rtmp', 'srt']) {
    const current = await measure(node, { protocol, streams: Number(values.streams) });
    report(`copied by ${protocol}, low layer off`, current);
    copied[protocol] = median(current);
  }
  const layered = await measure(node, { hasLowLayer: true });
  report('copied by rtmp, with a low layer', layered);
  report(
    '  the low layer alone',
    layered.map((percent) => percent - copied.rtmp),
  );
  const transcoded = await measure(node, { clip: bFrameClip });
  report('transcoded by rtmp, low layer off', transcoded);
});
