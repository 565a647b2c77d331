// The Compose files: `docker-compose config` resolves them, and their services then run as processes, without an engine.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Api, sellAndBid } from './api.mjs';
import {
  DEPLOY,
  SEGMENT_BYTES,
  createHost,
  eventually,
  inContainer,
  joinNetwork,
  run,
  start,
  stopAll,
  volume,
} from './hosts.mjs';

const USER = 10001;
const IMAGE = {
  entrypoint: ['tini', '-s', '--', 'rushroom'],
  command: ['node', '--config', '/etc/rushroom/rushroom.toml'],
};

after(stopAll);

function services(...files) {
  const command = [
    'docker-compose',
    ...files.flatMap((file) => ['--file', `${DEPLOY}/compose/${file}.yaml`]),
    '--profile=tools',
    'config',
    '--format=json',
  ];
  return JSON.parse(run(command, { env: { PATH: process.env.PATH, S3_SECRET: 'not-a-secret' } })).services;
}

function container(host, service, command = service.command ?? IMAGE.command) {
  return inContainer(host, {
    command: [...(service.entrypoint ?? IMAGE.entrypoint), ...command].map((word) => word.replaceAll('$$', () => '$')),
    env: { RUSHROOM_LOG_SEGMENT_BYTES: SEGMENT_BYTES, ...service.environment },
    user: service.user === 'root' ? 0 : USER,
    mounts: service.volumes.map(({ source, target, read_only: readOnly }) => ({
      source: volume(`compose-${source}`, USER),
      target,
      readOnly,
    })),
  });
}

test('the services form a cluster that takes a bid, and accept the optional files', async () => {
  joinNetwork('172.28.0.1');
  const { init, admin, ...nodes } = services('compose', 'backup');
  const tools = await createHost('tools.compose.test', '172.28.0.128');
  assert.match(run(container(tools, init)), /Wrote a new cluster/);
  assert.equal(run(container(tools, init)), '', 'a second start keeps the cluster');

  const apis = [];
  for (const [name, service] of Object.entries(nodes)) {
    const host = await createHost(`${name}.compose.test`, service.networks.default.ipv4_address);
    start(`compose-${name}`, container(host, service));
    apis.push({
      api: new Api(`http://${host.ip}:${service.ports[0].target}`),
      healthcheck: host.command(service.healthcheck.test.slice(1)),
    });
  }
  assert.equal(apis.length, 3);
  for (const { healthcheck } of apis) await eventually(() => run(healthcheck));
  await sellAndBid(apis[0].api, apis[2].api);
  await eventually(() => assert.match(run(container(tools, admin)), /17 have all replicas up/));
  const windows = () =>
    JSON.parse(run(container(tools, admin, ['backup', 'list', nodes.node1.environment.RUSHROOM_BACKUP_URL, '--json'])))
      .continuous[0].windows;
  await eventually(() => assert.equal(windows().length, 1));

  const { node1 } = services('compose', 'redis', 'scylla', 's3', 'backup');
  assert.deepEqual(Object.keys(node1.depends_on), ['init', 'redis', 's3', 'scylla']);
  assert.equal(
    run(container(tools, node1, ['config', 'check', ...IMAGE.command.slice(1)])),
    'the configuration is valid\n',
  );
});
