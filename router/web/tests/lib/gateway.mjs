// Runs the RTMP and SRT gateway (node/deploy/gateway), and creates auctions for encoders to publish to.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { eventually } from './eventually.mjs';

export const GATEWAY = new URL('../../../../node/deploy/gateway', import.meta.url).pathname;
/** The nodes' settings. The default ports need a network namespace. */
export const GATEWAY_SETTINGS = {
  RUSHROOM_MEDIA_RTMP_URL: 'rtmp://127.0.0.1:1935',
  RUSHROOM_MEDIA_SRT_URL: 'srt://127.0.0.1:8890',
  RUSHROOM_AUTH_GUEST_SELLERS: 'true',
};

export async function startGateway(settings) {
  assert.equal(process.env.RUSHROOM_NETNS, '1', 'needs a network namespace: run it with .ci/netns');
  const env = { ...process.env, ...settings };
  const child = spawn(join(GATEWAY, 'rushroom-gateway'), { env, stdio: ['ignore', 'inherit', 'pipe'] });
  const gateway = {
    child,
    log: '',
    /** Returns the exit code. */
    async stop() {
      if (child.kill('SIGINT')) await once(child, 'exit');
      return child.exitCode;
    },
  };
  child.stderr.on('data', (chunk) => (gateway.log += chunk));
  await eventually(
    'the gateway listens',
    () => gateway.log,
    (log) => log.includes('listening for SRT'),
    60_000,
  );
  return gateway;
}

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
  return {
    id,
    seller,
    settings,
    token,
    rtmps: `rtmps://127.0.0.1:1936/live/${settings.rtmp_key}`,
    rtmp: `${settings.rtmp_url}/${settings.rtmp_key}`,
    srt: settings.srt_url,
    key: settings.rtmp_key.split('?key=')[1],
  };
}
