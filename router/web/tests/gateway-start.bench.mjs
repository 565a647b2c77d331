// Measures how long after an encoder connects its video is live, or its problem is reported. The targets are 2 s and 5
// s, and include SRT's latency.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ARTIFACTS, startEmptyNode } from './lib/cluster.mjs';
import { GATEWAY_SETTINGS, startEncoderAuction, startGateway } from './lib/gateway.mjs';

const { rounds } = parseArgs({ options: { rounds: { type: 'string', default: '3' } } }).values;
const [POLL_MS, TIMEOUT_MS] = [100, 10_000];
/** Each clip is encoded beforehand, so that the encoder takes no CPU from the gateway. */
const CLIPS = [
  ['copied', '-c:v libx264 -preset ultrafast', ['rtmp', 'srt']],
  ['b-frames', '-c:v libx264 -preset veryfast', ['rtmp', 'srt']],
  ['h265', '-c:v libx265 -preset ultrafast -x265-params log-level=error', ['srt']],
  ['mpeg2', '-c:v mpeg2video', ['srt']],
  ['audio-only', '-vn', ['rtmp', 'srt']],
];

function encode(name, options) {
  const file = join(ARTIFACTS, `gateway-${name}.mkv`);
  const source = '-v error -y -f lavfi -i testsrc2=size=1280x720:rate=30 -f lavfi -i sine -t 2 -b:v 2500k -c:a aac';
  execFileSync('ffmpeg', [...`${source} ${options}`.split(' '), file]);
  return file;
}

/** Polls as the studio does, until the origin has video or there is a problem. */
async function outcome(cluster, { id, token }) {
  const headers = { Authorization: `Bearer ${token}` };
  for (const deadline = Date.now() + TIMEOUT_MS; Date.now() < deadline; await sleep(POLL_MS)) {
    const status = await cluster.api(cluster.nodes()[0], `/api/v1/auctions/${id}/encoder`, { headers });
    if (status.problem || status.keyframe_interval_ms) return status.problem ?? 'live';
  }
  return 'timeout';
}

async function measure(cluster, gateway, file, protocol) {
  const auction = await startEncoderAuction(cluster, crypto.randomUUID());
  const output = ['-c', 'copy', '-f', protocol === 'srt' ? 'mpegts' : 'flv', auction[protocol]];
  const encoder = spawn('ffmpeg', ['-re', '-stream_loop', '-1', '-i', file, ...output], { stdio: 'ignore' });
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    while (!gateway.countLogged(auction.id, 'an encoder connected'))
      await once(gateway.child.stderr, 'data', { signal });
    const began = Date.now();
    return `${await outcome(cluster, auction)} after ${Date.now() - began} ms`;
  } finally {
    if (encoder.kill('SIGINT')) await once(encoder, 'exit');
  }
}

const node = await startEmptyNode('gateway-start', GATEWAY_SETTINGS);
let running;
try {
  running = await startGateway({ RUSHROOM_URL: node.base(node.nodes()[0]) });
  for (const [name, options, protocols] of CLIPS) {
    const file = encode(name, options);
    for (const protocol of protocols) {
      const results = [];
      while (results.length < Number(rounds)) results.push(await measure(node, running, file, protocol));
      console.log(`${name} by ${protocol}: ${results.join(', ')}`);
    }
  }
} finally {
  await running?.stop();
  await node.stop();
}
