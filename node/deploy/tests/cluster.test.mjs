// From nothing to a cluster, as docs/operations/deploy.md describes: three hosts from `cluster init`, a show over HTTPS,
// and a fourth host that gets its shards from the operator console while bids arrive. The tests build on each other.
import assert from 'node:assert/strict';
import { X509Certificate, createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { after, afterEach, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as b from '../../../router/web/tests/lib/browser.mjs';
import { ARTIFACTS } from '../../../router/web/tests/lib/cluster.mjs';
import * as ops from '../../../router/web/tests/lib/console.mjs';
import { Api } from './api.mjs';
import {
  SEGMENT_BYTES,
  WORK,
  attempt,
  createHost,
  eventually,
  joinNetwork,
  run,
  shell,
  start,
  stopAll,
  volume,
} from './hosts.mjs';

const SHARDS = 16;
const FILES = `${WORK}/rushroom-cluster`;
const UNIT = readFileSync('/usr/lib/systemd/system/rushroom.service', 'utf8');
const unit = (key) => UNIT.match(new RegExp(`^${key}=(.*)$`, 'm'))[1];

const hosts = [];
const show = {};
let browser;
let viewer;

afterEach((t) => b.wreckage(t));
after(async () => {
  await browser?.close();
  stopAll();
});

const admin = (args) => run(shell(`. ${FILES}/operator/admin.env; rushroom admin ${args}`));

/** Runs a command with the user and capabilities of the unit. There is no systemd here to apply its other settings. */
function asService(host, command) {
  const capabilities = (key) => `-all,+${unit(key).replace('CAP_', '').toLowerCase()}`;
  const ambient = capabilities('AmbientCapabilities');
  return host.command([
    'setpriv',
    `--reuid=${unit('User')}`,
    `--regid=${unit('Group')}`,
    '--init-groups',
    '--no-new-privs',
    `--inh-caps=${ambient}`,
    `--ambient-caps=${ambient}`,
    `--bounding-set=${capabilities('CapabilityBoundingSet')}`,
    ...command,
  ]);
}

/** The exit code, and the findings as `STATUS CHECK: MESSAGE` lines. */
function doctor(host) {
  const { status, stdout, output } = attempt(asService(host, ['rushroom', 'doctor', '--json']));
  assert.match(stdout, /^{/, output);
  return {
    status,
    report: JSON.parse(stdout)
      .findings.map((found) => `${found.status} ${found.check}: ${found.message}`)
      .join('\n'),
  };
}

async function addMachine(name) {
  const host = await createHost(`${name}.auction.test`, `192.0.2.${11 + hosts.length}`);
  for (const [dir, owner] of [
    ['/etc/rushroom', 'root'],
    ['/var/lib/rushroom', 'rushroom'],
  ]) {
    run(host.command(['mount', '--bind', volume(`${name}-${owner}`, owner), dir]));
  }
  hosts.push(host);
  return host;
}

/** Opens only the ports that `instructions` lists, and installs the host's files with the command that it gives. */
function prepare(host, instructions) {
  const rules = [...instructions.matchAll(/^ +([\d-]+)\/(tcp|udp) /gm)].map(
    ([, ports, protocol]) => `${protocol} dport ${ports} accept;`,
  );
  const chain = `type filter hook input priority 0; policy drop; iif lo accept; ct state established,related accept; ${rules.join(' ')}`;
  run(host.command(['nft', `table inet firewall { chain input { ${chain} }; }`]));
  run(host.command(shell(`cd ${FILES}/hosts/${host.name}; ${instructions.match(/sudo (install .*)/)[1]}`)));
  host.api = new Api(`https://${host.name}`, readFileSync(`${FILES}/ca/ca.crt`));
}

const drop = (host, port) =>
  run(host.command(['nft', `table inet fault { chain input { type filter hook input priority -1; ${port} drop; }; }`]));
const startService = (host) => start(host.name, asService(host, unit('ExecStart').split(' ')));
const isReady = (host) => eventually(() => host.api.call('/readyz'));

function keyHash({ name, certificate = readFileSync(`${FILES}/hosts/${name}/https.crt`) }) {
  const { publicKey } = new X509Certificate(certificate);
  return createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest('base64');
}

/** A browser that trusts the keys of these hosts' HTTPS certificates. `Api` verifies their chain and names. */
function launchBrowser() {
  return b.launch([
    '--use-fake-device-for-media-stream',
    '--use-fake-ui-for-media-stream',
    `--ignore-certificate-errors-spki-list=${hosts.map(keyHash)}`,
  ]);
}

/** Runs in a page: publishes the camera over WHIP. Browsers offer a camera only in a secure context. */
async function publishCamera({ id, seller }) {
  const stream = await navigator.mediaDevices.getUserMedia({ video: { width: 320, height: 180, frameRate: 10 } });
  window.publisher = new RTCPeerConnection();
  window.publisher.addTransceiver(stream.getTracks()[0], { direction: 'sendonly' });
  await window.publisher.setLocalDescription();
  const headers = { authorization: `Bearer ${seller}`, 'content-type': 'application/sdp' };
  const response = await fetch(`/whip/${id}`, { method: 'POST', headers, body: window.publisher.localDescription.sdp });
  const sdp = await response.text();
  if (!response.ok) throw new Error(sdp);
  await window.publisher.setRemoteDescription({ type: 'answer', sdp });
}

async function videoPlays() {
  const before = await eventually(() => b.frames(viewer.page));
  await eventually(async () => assert.ok((await b.frames(viewer.page)) > before + 5, 'the viewer decodes no video'));
}

/** Two bidders outbid each other through the first three hosts in turn, until `signal` aborts. Returns the price. */
async function bidUntil(signal, auction, bidders) {
  let amount = 99;
  while (!signal.aborted) {
    amount += 1;
    await hosts[amount % 3].api.bid(auction, bidders[amount % 2], amount);
    await sleep(100);
  }
  return amount;
}

/** One live auction in every shard, so that each move happens under bids. The show's lot is one of them. */
async function auctionInEachShard() {
  const { api } = hosts[0];
  const auctions = new Map([[(await api.call(`/api/v1/auctions/${show.lot}`)).shard, show.lot]]);
  while (auctions.size < SHARDS) {
    const seller = await api.guest('seller');
    for (let drafts = 0; drafts < 8; drafts += 1) {
      const id = await api.createAuction(seller, 'Postcard');
      const { shard } = await api.call(`/api/v1/auctions/${id}`, { token: seller });
      if (auctions.has(shard)) continue;
      auctions.set(shard, id);
      await api.call(`/api/v1/auctions/${id}/start`, { token: seller, body: {} });
    }
  }
  return [...auctions.values()];
}

/** A joining node would get its shards by itself, so the operator pauses all moves first. */
async function addHostAndRebalance() {
  const token = admin('token create console --scope cluster:write,audit:read --expires-in 12h').trim();
  const { page, errors } = await b.person(browser);
  await ops.openConsole(page, hosts[2].api.base, token);
  await ops.pauseMoves(page);

  const host = await addMachine('d');
  prepare(host, run(['rushroom', 'cluster', 'add-host', host.name]));
  startService(host);
  await ops.waitForNode(page, 4, { timeout: 90_000 });
  assert.equal(await ops.replicasOn(page, 4), 0);
  const moves = await ops.rebalance(page, { timeout: 150_000 });
  assert.ok(moves >= SHARDS / 2, `only ${moves} replicas moved`);
  await eventually(async () => assert.ok((await ops.replicasOn(page, 4)) >= SHARDS / 2));
  await page.screenshot({ path: `${ARTIFACTS}/deploy-console.png`, fullPage: true });
  assert.match(admin('ops list'), /token-console/);
  assert.deepEqual(errors, []);
  await isReady(host);
}

test('three hosts form a cluster from the files and instructions of cluster init', async () => {
  joinNetwork('192.0.2.1');
  for (const name of ['a', 'b', 'c']) await addMachine(name);
  const instructions = run([
    'rushroom',
    'cluster',
    'init',
    `--hosts=${hosts.map((host) => host.name)}`,
    `--shards=${SHARDS}`,
    '--set=auth.guest_sellers=true',
    `--set=log.segment_bytes=${SEGMENT_BYTES}`,
  ]);
  for (const host of hosts) prepare(host, instructions);
  assert.match(readFileSync(`${FILES}/hosts/${hosts[0].name}/rushroom.toml`, 'utf8'), /grpc=c\.auction\.test:8081/);
  const { status, report } = doctor(hosts[0]);
  assert.equal(status, 0, report);
  assert.match(
    report,
    /^ok ports: http.listen: 0.0.0.0:443\/tcp is free[^]*^warning peer: node 3 .* refuses[^]*^ok sandbox: ffmpeg.*\nok sandbox: vips/m,
  );

  hosts.forEach(startService);
  await Promise.all(hosts.map(isReady));
  await eventually(() => assert.match(admin('status'), /17 of 17 can commit, 17 have all replicas up/));
});

test('the doctor passes a healthy host, and names a port that a firewall drops', () => {
  const healthy = doctor(hosts[1]);
  assert.equal(healthy.status, 0, healthy.report);
  for (const check of ['peer', 'clock', 'video relay']) {
    assert.equal(healthy.report.match(new RegExp(`^(ok|warning) ${check}:`, 'gm')).length, 2, healthy.report);
  }
  drop(hosts[0], 'udp dport 5001');
  drop(hosts[2], 'tcp dport 8081 ct state new');
  const blocked = doctor(hosts[1]);
  for (const host of [hosts[0], hosts[2]]) run(host.command(['nft', 'delete table inet fault']));
  assert.equal(blocked.status, 1, blocked.report);
  assert.match(
    blocked.report,
    /^failed video relay: node 1 does not respond at 192.0.2.11:5001\/udp[^]*^failed peer: node 3 .* is unreachable/m,
  );
});

test("the timer's command renews certificates only when they are due, and the hosts keep serving", async () => {
  const service = readFileSync('/usr/lib/systemd/user/rushroom-renew@.service', 'utf8');
  const renew = service
    .match(/^ExecStart=(.*)$/m)[1]
    .replace('%f', FILES)
    .split(' ');
  assert.doesNotMatch(run(renew), /renewed/);
  // The operator's, and both of each host.
  assert.equal(run([...renew, '--within=100d']).match(/: renewed, /g).length, 7);
  assert.match(admin('status'), /3 nodes: 3 up/);
  for (const host of hosts) {
    host.certificate = run(
      shell(
        `openssl s_client -connect ${host.name}:443 -CAfile ${FILES}/ca/ca.crt -verify_hostname ${host.name} -verify_return_error </dev/null`,
      ),
    );
    assert.notEqual(keyHash(host), keyHash({ name: host.name }));
  }
});

test('a show that is published to one host plays on another, over HTTPS', async () => {
  const { api } = hosts[0];
  show.seller = await api.guest('seller');
  const post = (path, body) => api.call(`/api/v1/shows${path}`, { token: show.seller, body });
  show.id = (await post('', { title: 'Friday vintage' })).id;
  show.lot = await api.createAuction(show.seller, 'Desk lamp');
  await post(`/${show.id}/lots`, { auction: show.lot });

  browser = await launchBrowser();
  const seller = await b.person(browser);
  await seller.page.goto(api.base);
  await seller.page.evaluate(publishCamera, show);
  await post(`/${show.id}/next`, {});
  viewer = await b.person(browser, { width: 390, height: 844 });
  await viewer.page.goto(`${hosts[1].api.base}/s/${show.id}`);
  await viewer.page.waitForSelector(`${b.at('room')}[data-lot="${show.lot}"][data-phase=live]`);
  await videoPlays();
});

test('the console moves shards to a fourth host, and no bid fails', async (t) => {
  const auctions = await auctionInEachShard();
  const bidding = new AbortController();
  t.after(() => bidding.abort());
  const pairs = await Promise.all(
    auctions.map(() => Promise.all([hosts[0].api.guest('bidder'), hosts[1].api.guest('bidder')])),
  );
  const prices = Promise.all(auctions.map((auction, index) => bidUntil(bidding.signal, auction, pairs[index])));
  await Promise.all([prices, addHostAndRebalance().finally(() => bidding.abort())]);

  for (const [index, price] of (await prices).entries()) {
    assert.ok(price > 100, `${auctions[index]} got only one bid`);
    assert.equal((await hosts[3].api.call(`/api/v1/auctions/${auctions[index]}`)).price, price);
  }
  t.diagnostic(`${(await prices).reduce((sum, price) => sum + price - 99, 0)} bids were accepted`);
  await b.awaitPrice(viewer.page, (await prices)[0]);
  await videoPlays();
  assert.deepEqual([viewer.errors, viewer.loads()], [[], 1]);
});
