// Follows docs/operations/containers.md on a real API server with its controllers. Without a kubelet, pods are admitted
// and created, but never start.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { DEPLOY, WORK, attempt, eventually, run, shell, start, stopAll } from './hosts.mjs';

const GUIDE = readFileSync(`${DEPLOY}/../../docs/operations/containers.md`, 'utf8');
const CHART = 'node/deploy/helm/rushroom';
const REQUIRED = '--set image.repository=rushroom,url=https://auction.example';
const env = { PATH: process.env.PATH, HOME: WORK, KUBECONFIG: `${WORK}/kubeconfig` };

/** @type {(script: string, input?: string) => string} */
const sh = (script, input) => run(shell(script), { env, input });
/** @type {(query: string) => any[]} */
const list = (query) => JSON.parse(sh(`kubectl get ${query} -o json`)).items;
/** @type {(object: object) => string} */
const create = (object) => sh('kubectl create -f -', JSON.stringify(object));
/** Runs the first example under a heading of the guide. @type {(heading: string) => string} */
const follow = (heading) => sh(GUIDE.split(`### ${heading}\n`)[1].match(/```sh\n([^]*?)```/)[1]);
/** @type {(namespace: string) => string} */
const podRoles = (namespace) =>
  list(`pods -n ${namespace}`)
    .map((pod) => pod.metadata.labels['app.kubernetes.io/component'])
    .join(' ');

/** @type {(command: string) => void} */
function serve(command) {
  const words = command.split(/\s+/);
  start(words[0], ['env', `PATH=${env.PATH}`, ...words]);
}

/** Three volumes of an expandable default class, as a storage driver would provide. @returns {void} */
function createVolumes() {
  create({
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: 'ssd', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
    provisioner: 'ssd.example',
    allowVolumeExpansion: true,
  });
  for (const name of ['a', 'b', 'c'])
    create({
      apiVersion: 'v1',
      kind: 'PersistentVolume',
      metadata: { name },
      spec: {
        storageClassName: 'ssd',
        accessModes: ['ReadWriteOnce'],
        capacity: { storage: '50Gi' },
        csi: { driver: 'ssd.example', volumeHandle: name },
      },
    });
}

after(stopAll);
before(async () => {
  const token = randomUUID();
  symlinkSync(`${DEPLOY}/..`, `${WORK}/node`);
  writeFileSync(`${WORK}/tokens.csv`, `${token},admin,admin,system:masters\n`);
  sh(`openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt -subj /CN=api -addext subjectAltName=IP:127.0.0.1
      kubectl config set-cluster test --server=https://127.0.0.1:6443 --certificate-authority=api.crt
      kubectl config set-credentials admin --token=${token}
      kubectl config set-context test --cluster=test --user=admin
      kubectl config use-context test`);
  serve('etcd --data-dir=etcd');
  serve(`kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=127.0.0.1
    --endpoint-reconciler-type=none --service-cluster-ip-range=10.0.0.0/24 --token-auth-file=tokens.csv
    --authorization-mode=RBAC --tls-cert-file=api.crt --tls-private-key-file=api.key --service-account-issuer=test
    --service-account-key-file=api.key --service-account-signing-key-file=api.key`);
  await eventually(() => sh('kubectl get --raw /readyz'));
  serve(`kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0
    --flex-volume-plugin-dir=${WORK}/plugins`);
  createVolumes();
});

test('the chart installs, and every pod is admitted', async () => {
  follow('Install');
  await eventually(() => assert.equal(podRoles('rushroom'), 'edge edge sfu sfu shard shard shard'));
});

test('a disk grows without replacing a pod', async () => {
  const shards = () => list('pods -l app.kubernetes.io/component=shard').map((pod) => pod.metadata);
  await eventually(() =>
    assert.deepEqual(
      list('pvc').map((claim) => claim.status.phase),
      Array(3).fill('Bound'),
    ),
  );
  const uids = shards().map((pod) => pod.uid);
  const upgrade = `helm upgrade rushroom ${CHART} --reset-then-reuse-values --set shard.storage.size=100Gi`;
  assert.match(attempt(shell(upgrade), { env }).output, /updates to statefulset spec .* are forbidden/);

  follow('Grow a disk');
  await eventually(() => assert.equal(list('statefulsets')[0].status.updatedReplicas, 3));
  const [set] = list('statefulsets');
  assert.deepEqual(
    shards().map((pod) => [pod.uid, pod.ownerReferences[0].uid]),
    uids.map((uid) => [uid, set.metadata.uid]),
  );
  for (const claim of [...list('pvc'), ...set.spec.volumeClaimTemplates])
    assert.equal(claim.spec.resources.requests.storage, '100Gi');
});

test('shards and edges get backup settings that a node accepts', () => {
  sh('echo id >access_key_id; echo secret >secret_access_key; age-keygen -o backup.key');
  follow('Back up');
  sh(`helm upgrade rushroom ${CHART} --reset-then-reuse-values --set backup.endpoint=http://127.0.0.1:9000`);
  const workloads = list('statefulset/rushroom-shard deployment/rushroom-edge');
  assert.equal(workloads.length, 2);
  for (const {
    containers: [node],
    volumes,
  } of workloads.map((workload) => workload.spec.template.spec)) {
    const [{ secret }, { mountPath }] = [volumes, node.volumeMounts].map((all) =>
      all.find(({ name }) => name === 'backup-key'),
    );
    const { data } = JSON.parse(sh(`kubectl get secret ${secret.secretName} -o json`));
    sh(`mkdir -p ${mountPath}`);
    for (const { key, path } of secret.items) writeFileSync(`${mountPath}/${path}`, data[key], 'base64');
    const settings = node.env.filter(({ name }) => name.startsWith('RUSHROOM_BACKUP_'));
    assert.equal(settings.length, 6);
    run(['env', ...settings.map(({ name, value }) => `${name}=${value}`), 'rushroom', 'config', 'check'], { env });
  }
});

test('the optional objects pass strict validation', () => {
  const options =
    'ingress.enabled=true,ingress.tlsSecret=https,edge.autoscaling.enabled=true,sfu.autoscaling.enabled=true';
  const objects = sh(
    `helm template all ${CHART} ${REQUIRED},${options},backup.url=s3://bucket,backup.existingSecret=aws`,
  );
  assert.match(
    sh('kubectl apply --server-side --validate=strict --dry-run=server -f -', objects),
    /horizontalpodautoscaler/,
  );
});

test('without the sandbox, the restricted Pod Security level refuses only the SFUs', async () => {
  sh(`kubectl create namespace strict
      kubectl label namespace strict pod-security.kubernetes.io/enforce=restricted
      helm install rushroom ${CHART} -n strict ${REQUIRED},sandbox=false`);
  await eventually(() => assert.match(sh('kubectl get events -n strict'), /rushroom-sfu.*hostNetwork=true/));
  await eventually(() => assert.equal(podRoles('strict'), 'edge edge shard shard shard'));
});
