// The image under podman, with its own entry point and configuration, and the security options of compose.yaml.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Api, sellAndBid } from '../api.mjs';
import { DEPLOY, SEGMENT_BYTES, eventually, run, stopAll } from '../hosts.mjs';
import { Guest } from './guest.mjs';
import { convertVideo } from './video.mjs';

const BACKUP = 'file:///var/backups/rushroom';
const api = new Api('http://127.0.0.1:8080');
const compose = ['docker-compose', `--file=${DEPLOY}/compose/compose.yaml`, 'config', '--format=json'];
const service = JSON.parse(run(compose, { env: { PATH: process.env.PATH } })).services.node1;

let guest;
before(async () => {
  guest = await Guest.boot('image');
  guest.forward(8080);
});
after(stopAll);

/** @type {(...args: string[]) => Promise<string>} */
const podman = (...args) => guest.run(['podman', ...args]);

/** Starts a container on the same volumes as all earlier ones, and waits until it is healthy. @type {(name: string) => Promise<void>} */
async function startNode(name) {
  await podman(
    'run',
    '--detach',
    '--log-driver=journald',
    `--name=${name}`,
    '--pull=never',
    // The image's configuration listens on loopback.
    '--network=host',
    `--ulimit=nofile=${service.ulimits.nofile}`,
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
  await eventually(() => api.call('/readyz'));
  await podman('exec', name, ...service.healthcheck.test.slice(1));
}

test('a container trades, converts a video in the sandbox, backs up, stops cleanly and keeps its data', async () => {
  await startNode('first');
  assert.match(
    await podman('exec', 'first', 'cat', '/proc/1/status'),
    /^Uid:\t10001\t[^]*^CapBnd:\t0+$[^]*^NoNewPrivs:\t1$/m,
  );
  await sellAndBid(api, api);

  const assertConverted = await convertVideo(api);
  assert.match(await podman('exec', 'first', 'find', '/var/backups/rushroom/media'), /\.ts\.\d+\.plain$/m);
  await eventually(async () =>
    assert.match(await podman('exec', 'first', 'rushroom', 'admin', 'backup', 'verify', BACKUP), /verified from/),
  );

  await podman('stop', `--time=${parseInt(service.stop_grace_period)}`, 'first');
  assert.equal(await podman('wait', 'first'), '0\n');
  await startNode('second');
  await assertConverted();
});
