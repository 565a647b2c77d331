// The Helm chart: `helm template` renders it, and its pods then run as processes, without Kubernetes.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { Api, sellAndBid } from './api.mjs';
import { DEPLOY, SEGMENT_BYTES, WORK, attempt, createHost, eventually, inContainer, joinNetwork, run, shell, start, stopAll, volume } from './hosts.mjs';

const CHART = `${DEPLOY}/helm/rushroom`;
const VALUES = {
  image: { repository: 'registry.example/rushroom' },
  url: 'https://auction.example',
  settings: { 'cluster.shards': 2, 'auth.guest_sellers': true, 'log.segment_bytes': SEGMENT_BYTES },
  secretSettings: ['auth.oidc_secret'],
  ingress: { enabled: true, tlsSecret: 'https' },
  edge: { autoscaling: { enabled: true } },
  sfu: { announceCommand: 'echo "$POD_IP"' },
};
const TO_JSON = 'import json, sys, yaml; json.dump(list(yaml.safe_load_all(sys.stdin)), sys.stdout)';

after(stopAll);
writeFileSync(`${WORK}/values.json`, JSON.stringify(VALUES));
const helm = (...args) => attempt(['helm', ...args, CHART, '--values=values.json', '--kube-version=1.33.0'], { env: { PATH: process.env.PATH, HOME: WORK } });

function render() {
  const { status, stdout, output } = helm('template', 'shop', '--namespace=live');
  assert.equal(status, 0, output);
  const objects = JSON.parse(run(['/usr/bin/python3', '-c', TO_JSON], { input: stdout }));
  return (kind, name) => objects.find((object) => object?.kind === kind && object.metadata.name === name);
}

/** Creates a pod's volume as the kubelet would. The Secret's keys are the files in WORK/secret. */
function createVolume(find, pod, { name, configMap, secret }, owner) {
  const dir = volume(`${pod}-${name}`, owner);
  for (const [file, content] of Object.entries(configMap ? find('ConfigMap', configMap.name).data : {})) writeFileSync(`${dir}/${file}`, content);
  for (const { key, path } of secret?.items ?? []) run(['install', `--group=${owner}`, `--mode=${secret.defaultMode.toString(8)}`, `secret/${key}`, `${dir}/${path}`]);
  return [name, dir];
}

async function startPod(find, workload, suffix, ip) {
  const { spec } = workload.spec.template;
  const [name, user] = [`${workload.metadata.name}-${suffix}`, spec.securityContext.runAsUser];
  const host = await createHost(`${name}.${workload.spec.serviceName ?? 'pod'}.live.svc.cluster.local`, ip);
  const claims = (workload.spec.volumeClaimTemplates ?? []).map((claim) => claim.metadata);
  const volumes = Object.fromEntries([...spec.volumes, ...claims].map((source) => createVolume(find, name, source, user)));
  const fields = { 'metadata.name': name, 'metadata.uid': randomUUID(), 'status.podIP': ip };
  const exec = (container, command = [...container.command, ...container.args]) => inContainer(host, {
    command,
    user,
    env: Object.fromEntries(container.env.map((entry) => [entry.name, entry.value?.replaceAll('$$', () => '$') ?? fields[entry.valueFrom.fieldRef.fieldPath]])),
    mounts: container.volumeMounts.map((mount) => ({ source: volumes[mount.name], target: mount.mountPath, readOnly: mount.readOnly })),
  });
  const [[sidecar], [node]] = [spec.initContainers, spec.containers];
  const sidecarProcess = start(`${name}-certificates`, exec(sidecar));
  await eventually(() => run(exec(sidecar, sidecar.startupProbe.exec.command)));
  const nodeProcess = start(name, exec(node));
  const port = (portName) => new Api(`http://${ip}:${node.ports.find((entry) => entry.name === portName).containerPort}`);
  const probe = ({ httpGet }) => eventually(() => port(httpGet.port).call(httpGet.path));
  return {
    api: port('http'),
    exec: (command) => exec(node, command),
    ready: () => Promise.all([node.startupProbe, node.livenessProbe, node.readinessProbe].map(probe)),
    terminate: async () => [await nodeProcess.stop(), await sidecarProcess.stop()],
  };
}

test('the chart passes lint and refuses values that cannot work', () => {
  const lint = helm('lint', '--strict');
  assert.equal(lint.status, 0, lint.output);
  for (const [value, error] of [['url=', /url/], ['shard.replicas=2', /at least shard.initialMembers/], ['edges.replicas=2', /edges/]]) {
    const { status, output } = helm('template', 'shop', `--set=${value}`);
    assert.ok(status !== 0 && error.test(output), `${value}: ${output}`);
  }
  const find = render();
  for (const role of ['shard', 'edge', 'sfu']) assert.equal(find('PodDisruptionBudget', `shop-rushroom-${role}`).spec.maxUnavailable, 1);
});

test('the pods form a cluster, scale out and drain on termination', async () => {
  joinNetwork('203.0.113.1');
  run(shell('rushroom node init-ca --out secret; openssl rand -hex 32 > secret/cluster.secret; echo x > secret/auth.oidc_secret'));
  run(shell('rushroom node cert --ca secret --operator admin --out operator'));
  const credentials = '--ca operator/ca.crt --cert operator/operator-admin.crt --key operator/operator-admin.key';
  const nodes = () => run(shell(`rushroom admin status --node 203.0.113.10:8081 ${credentials}`));
  const find = render();
  const [shard, edge, sfu] = [find('StatefulSet', 'shop-rushroom-shard'), find('Deployment', 'shop-rushroom-edge'), find('Deployment', 'shop-rushroom-sfu')];

  const pods = [];
  const add = async (workload, suffix) => pods[pods.push(await startPod(find, workload, suffix, `203.0.113.${10 + pods.length}`)) - 1];
  const edges = [];
  for (let ordinal = 0; ordinal < shard.spec.replicas; ordinal += 1) await add(shard, ordinal);
  for (const suffix of ['7c9f-abcde', '7c9f-fghij']) edges.push(await add(edge, suffix));
  const relay = await add(sfu, '5d4b-klmno');
  await Promise.all(pods.map((pod) => pod.ready()));
  await sellAndBid(edges[0].api, edges[1].api);

  const fourth = await add(shard, shard.spec.replicas);
  await fourth.ready();
  const report = run(fourth.exec(['sh', '/etc/rushroom/pod.sh', 'doctor']));
  assert.equal(report.match(/^(ok|warn) +peer /gm).length, 6, report);
  assert.match(report, /ok +config +node 4 with roles shard[^]*ok +sandbox +ffmpeg/);
  assert.notEqual(attempt(edges[0].exec(['test', '-e', '/run/rushroom/ca/ca.key'])).status, 0, 'an edge can read the CA key');

  assert.match(nodes(), /\bsfu\b/);
  assert.deepEqual([await relay.terminate(), await pods[1].terminate()], [[0, 0], [0, 0]]);
  await eventually(() => assert.doesNotMatch(nodes(), /\bsfu\b/));
  await sellAndBid(edges[1].api, edges[0].api);
});
