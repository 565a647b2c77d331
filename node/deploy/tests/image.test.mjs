// The image under podman, with its own entry point and configuration, and the security options of compose.yaml.
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { test } from 'node:test';
import { ARTIFACTS } from '../../../router/web/tests/lib/cluster.mjs';
import { Api, sellAndBid } from './api.mjs';
import { DEPLOY, SEGMENT_BYTES, WORK, eventually, run } from './hosts.mjs';

const BACKUP = 'file:///var/backups/rushroom';
// Neither systemd nor a writable cgroup tree is needed.
const PODMAN = [
  'env',
  `CONTAINERS_STORAGE_CONF=${process.env.CONTAINERS_STORAGE_CONF}`,
  'podman',
  '--runtime=crun',
  '--cgroup-manager=cgroupfs',
  '--events-backend=none',
  `--network-config-dir=${WORK}/networks`,
];
const api = new Api('http://127.0.0.1:8080');
const compose = ['docker-compose', `--file=${DEPLOY}/compose/compose.yaml`, 'config', '--format=json'];
const service = JSON.parse(run(compose, { env: { PATH: process.env.PATH } })).services.node1;

/** @type {(...args: string[]) => string} */
const podman = (...args) => run([...PODMAN, ...args]);

/** Starts a container on the same volumes as all earlier ones, and waits until it is healthy. @type {(name: string) => Promise<void>} */
async function startNode(name) {
  podman(
    'run',
    '--detach',
    '--log-driver=k8s-file',
    `--log-opt=path=${ARTIFACTS}/deploy-image-${name}.log`,
    `--name=${name}`,
    '--pull=never',
    '--cgroups=disabled',
    // The host's network is the namespace that run-containers has made.
    '--network=host',
    '--ulimit=host',
    `--read-only=${service.read_only}`,
    '--read-only-tmpfs=false',
    ...service.tmpfs.map((path) => `--tmpfs=${path}`),
    ...service.cap_drop.map((capability) => `--cap-drop=${capability}`),
    ...service.security_opt.map(
      (option) => `--security-opt=${option.replace('systempaths=unconfined', 'unmask=ALL').replace(':true', '')}`,
    ),
    '--volume=data:/var/lib/rushroom',
    '--volume=backup:/var/backups/rushroom',
    '--env=RUSHROOM_AUTH_GUEST_SELLERS=true',
    `--env=RUSHROOM_LOG_SEGMENT_BYTES=${SEGMENT_BYTES}`,
    `--env=RUSHROOM_BACKUP_URL=${BACKUP}`,
    'localhost/rushroom',
  );
  await eventually(() => podman('exec', name, ...service.healthcheck.test.slice(1)));
}

/** @type {(path: string, token: string, body: Buffer) => Promise<void>} */
async function upload(path, token, body) {
  const authorization = `Bearer ${token}`;
  const created = await fetch(api.base + path, {
    method: 'POST',
    headers: { authorization, 'upload-length': `${body.length}` },
  });
  assert.ok(created.ok, await created.text());
  const headers = { authorization, 'upload-offset': '0', 'content-type': 'application/offset+octet-stream' };
  const appended = await fetch(new URL(created.headers.get('location'), api.base), { method: 'PATCH', headers, body });
  assert.ok(appended.ok, await appended.text());
}

mkdirSync(ARTIFACTS, { recursive: true });

test('a container trades, converts a video in the sandbox, backs up, stops cleanly and keeps its data', async () => {
  await startNode('first');
  assert.match(
    podman('exec', 'first', 'cat', '/proc/1/status'),
    /^Uid:\t10001\t[^]*^CapBnd:\t0+$[^]*^NoNewPrivs:\t1$/m,
  );
  await sellAndBid(api, api);

  const token = await api.guest('seller');
  const auction = await api.createAuction(token, 'Desk lamp');
  const media = `/api/v1/auctions/${auction}/media`;
  const encode = 'ffmpeg -v error -f lavfi -i testsrc=d=1 -pix_fmt yuv420p /tmp/lamp.mp4; base64 /tmp/lamp.mp4';
  await upload(media, token, Buffer.from(podman('exec', 'first', 'sh', '-ec', encode), 'base64'));
  const assertConverted = async () => {
    const { items } = await api.call(media, { token });
    assert.equal(items[0]?.work, 'ready', JSON.stringify(items));
  };
  await eventually(assertConverted);
  assert.match(podman('exec', 'first', 'find', '/var/backups/rushroom/media'), /\.ts\.\d+\.plain$/m);
  await eventually(() =>
    assert.match(podman('exec', 'first', 'rushroom', 'admin', 'backup', 'verify', BACKUP), /verified from/),
  );

  podman('stop', `--time=${parseInt(service.stop_grace_period)}`, 'first');
  assert.equal(podman('wait', 'first'), '0\n');
  await startNode('second');
  await assertConverted();
});
