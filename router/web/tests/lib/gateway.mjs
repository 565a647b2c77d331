// Runs the RTMP and SRT gateway, and creates auctions for encoders to publish to.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ARTIFACTS, binary, panics, startEmptyNode } from './cluster.mjs';
import { eventually } from './eventually.mjs';

const LAUNCHER = new URL('../../../../node/deploy/gateway/rushroom-gateway', import.meta.url).pathname;
export const WAIT_MS = 90_000;
export const MEDIA_PORT = 7300;
const METRICS_ADDRESS = '127.0.0.1:9935';
/** The nodes' settings. The default ports need a network namespace. */
export const GATEWAY_SETTINGS = {
  RUSHROOM_MEDIA_RTMP_URL: 'rtmp://127.0.0.1:1935',
  RUSHROOM_MEDIA_SRT_URL: 'srt://127.0.0.1:8890',
  RUSHROOM_AUTH_GUEST_SELLERS: 'true',
};

/** `GATEWAY_COMMAND` selects another gateway, such as a release's. */
export async function startGateway(settings, command = process.env.GATEWAY_COMMAND ?? LAUNCHER) {
  assert.equal(process.env.RUSHROOM_NETNS, '1', 'needs a network namespace: run it with .ci/netns');
  const env = { ...process.env, RUSHROOM_BIN: binary(), GATEWAY_METRICS_ADDRESS: METRICS_ADDRESS, ...settings };
  const child = spawn(command, { env, stdio: ['ignore', 'inherit', 'pipe'] });
  const gateway = {
    child,
    log: '',
    /** Counts the log lines about a room whose message starts with `text`. Release 0.4.0 writes `republish ROOM:`. */
    countLogged(room, text = '') {
      const aboutRoom = new RegExp(`(room="?|republish )${room}(?![\\w-])`);
      return gateway.log.split('\n').filter((line) => aboutRoom.test(line) && line.includes(`: ${text}`)).length;
    },
    metric: (series) => gatewayMetric(`http://${METRICS_ADDRESS}`, series),
    /** Returns the exit code. */
    async stop() {
      if (child.kill('SIGINT')) await once(child, 'exit');
      return child.exitCode;
    },
  };
  child.stderr.on('data', (chunk) => (gateway.log += chunk));
  const readLog = () => {
    assert.equal(child.exitCode ?? child.signalCode, null, `the gateway exited: ${gateway.log}`);
    return gateway.log;
  };
  await eventually('the gateway listens', readLog, (log) => log.includes('listening for SRT'), 60_000).catch(
    (error) => {
      child.kill('SIGKILL');
      throw error;
    },
  );
  return gateway;
}

/** Reads one series, such as `stream_warnings{warning="packet_loss"}`. */
export async function gatewayMetric(baseUrl, series) {
  const page = await (await fetch(`${baseUrl}/metrics`)).text();
  const sample = page.split('\n').find((line) => line.startsWith(`rushroom_gateway_${series} `));
  assert.ok(sample, `no metric ${series}`);
  return Number(sample.split(' ').at(-1));
}

/** Starts a node that records its streams. */
export const startRecordingNode = (name, settings = {}) =>
  startEmptyNode(name, {
    ...GATEWAY_SETTINGS,
    RUSHROOM_CLUSTER_SHARDS: '2',
    RUSHROOM_MEDIA_UDP_PORT: String(MEDIA_PORT),
    RUSHROOM_MEDIA_RECORD: 'true',
    RUSHROOM_MEDIA_RECORD_FREE_BYTES: String(64 << 20),
    ...settings,
  });

/** Runs `body({ node, gateway })` with a node and a separate gateway, which must then exit cleanly. */
export async function withGateway(name, settings, body) {
  const node = await startRecordingNode(name);
  let gateway;
  try {
    gateway = await startGateway({ RUSHROOM_URL: node.base(node.nodes()[0]), ...settings });
    await body({ node, gateway });
  } finally {
    await gateway?.stop();
    writeFileSync(join(ARTIFACTS, `${name}-gateway.log`), gateway?.log ?? '');
    await node.stop();
  }
  assert.deepEqual(panics(gateway.log), []);
  assert.equal(gateway.child.exitCode, 0);
}

/** What the studio polls. */
export const encoderStatus = (cluster, { id, token }) =>
  cluster.api(cluster.nodes().at(-1), `/api/v1/auctions/${id}/encoder`, {
    headers: { Authorization: `Bearer ${token}` },
  });

export const untilLive = (cluster, auction) =>
  eventually(
    `${auction.id} is live`,
    () => encoderStatus(cluster, auction),
    (status) => status.keyframe_interval_ms && !status.problem,
    WAIT_MS,
  );

export const untilWarned = (cluster, auction, warning) =>
  eventually(
    `the seller is warned of ${warning}`,
    () => encoderStatus(cluster, auction),
    (status) => status.warnings.includes(warning),
    WAIT_MS,
  );

/** Calls the cluster's last node. */
export function post(cluster, path, body, token) {
  const headers = {
    'Content-Type': 'application/json',
    'Idempotency-Key': crypto.randomUUID(),
    ...(token && { Authorization: `Bearer ${token}` }),
  };
  return cluster.api(cluster.nodes().at(-1), `/api/v1${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
}

/** Starts an auction. Returns its seller's access token, the URLs for an encoder, and the secret in those URLs. */
export async function startEncoderAuction(cluster, id) {
  const seller = await post(cluster, '/auth/guest', { name: 'Sora', role: 'seller' });
  const { token } = seller;
  const lot = { id, title: 'Desk lamp', currency: 'USD', start_price: 10_000, duration_ms: 600_000, guests: true };
  await post(cluster, '/auctions', lot, token);
  await post(cluster, `/auctions/${id}/start`, {}, token);
  const settings = await post(cluster, `/auctions/${id}/stream-key`, {}, token);
  const key = settings.rtmp_key.slice(`rr1.${id}.`.length);
  return {
    id,
    seller,
    settings,
    token,
    rtmps: `rtmps://127.0.0.1:1936/live/${settings.rtmp_key}`,
    rtmp: `${settings.rtmp_url}/${settings.rtmp_key}`,
    srt: settings.srt_url,
    key,
  };
}
