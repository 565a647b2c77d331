// The operator console against a real demo cluster, while people bid: killing a node, adding one, every operation on the
// cluster map, backups and API tokens. The last test shows it a made-up cluster of 128 shards and 26 nodes.
import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { runs, startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as ops from './lib/console.mjs';
import { eventually } from './lib/eventually.mjs';
import { showLargeCluster } from './lib/large-cluster.mjs';
import * as act from './lib/people.mjs';

let cluster;
let chrome;

before(async () => {
  cluster = await startCluster('cluster');
  chrome = await b.launch();
}, { timeout: 90_000 });
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});
afterEach((t) => b.wreckage(t));

const node = (id) => act.node(cluster, id);
const card = (id, alive) => `[data-node="${id}"][data-alive=${alive}]`;

async function stop(page, id) {
  await ops.nodeAction(page, id, 'kill');
  await page.click(b.at('yes'));
  await page.waitForSelector('[role=alertdialog]', { state: 'detached' });
}

const real = { timeout: 300_000 };
const overview = () => cluster.api(node(1), '/api/v1/admin/overview');

/** Opens a shard's panel from the list of shards. */
async function openShard(page, id) {
  await ops.openTab(page, 'shards');
  await page.click(`tr[data-shard="${id}"] button`);
}

/** The demo's own auctions close all the time, so the tests override the guard rail that protects them. */
async function confirmDespiteCloses(page) {
  await page.waitForSelector('[data-code=closes_soon], [data-step=plan]');
  if (await page.isVisible('[data-code=closes_soon]')) {
    await page.fill('#force-reason', 'a test');
    await page.click(b.at('replan'));
  } else if (await page.isVisible(b.at('hurry'))) {
    await page.click(b.at('hurry'));
    await page.fill('#force-reason', 'a test');
  }
  return ops.confirmAndWait(page);
}

test('a node is stopped from the cluster page, and bidding goes on', real, async (t) => {
  const leader = 2;
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const bidder = await b.person(chrome);
  const operator = await b.person(chrome, { width: 1280, height: 800 });
  const { page } = operator;
  const auction = await act.createLedBy(cluster, seller, leader, { title: 'Tea bowl', seconds: 300 });
  await act.start(seller);
  await act.enter(cluster, bidder, node(3), auction, 'Mina');
  await act.everyoneSees([bidder, seller], await act.tap(bidder));
  await page.goto(`${cluster.base(node(1))}/cluster`);
  for (const id of [1, 2, 3]) await page.waitForSelector(card(id, true));
  await page.waitForSelector(`[data-shard="${auction.shard}"][data-leader="${leader}"]`);
  await page.waitForSelector(`[data-hot-shard="${auction.shard}"]`);
  await page.click('.ops .segmented button:last-child');
  await page.waitForSelector('[data-chart=bids]:not([data-peak="0"])');

  // Asked first; 'no' stops nothing.
  const { pid } = node(leader);
  await ops.nodeAction(page, leader, 'kill');
  await b.shot(page, 'cluster-ask-en-1280');
  await page.keyboard.press('Escape');
  await page.waitForSelector('[role=alertdialog]', { state: 'detached' });
  assert.ok(runs(pid), 'nothing was stopped by asking');

  await stop(page, leader);
  const stopped = performance.now();
  const since = () => `${(performance.now() - stopped).toFixed(0)} ms`;
  await page.waitForSelector(card(leader, false));
  t.diagnostic(`shown as down after ${since()}`);
  assert.ok(!runs(pid), 'its process is gone');
  await page.waitForSelector(`[data-shard="${auction.shard}"]:not([data-leader="${leader}"]):not([data-leader=""])`);
  t.diagnostic(`another leader shown after ${since()}`);
  await page.waitForSelector('[data-chart=stalls]:not([data-peak="0"])');
  await b.shot(page, 'cluster-down-en-1280', { fullPage: true });
  const rival = await b.person(chrome, { lang: 'ko', width: 390, height: 844 });
  await act.enter(cluster, rival, node(1), auction, 'Tom');
  for (const who of [rival, bidder]) await act.everyoneSees([bidder, rival, seller], await act.tap(who));
  t.diagnostic(`two more bids after ${since()}`);

  // The demo starts it again; the page shows it without a reload.
  await page.waitForSelector(card(leader, true), { timeout: 60_000 });
  t.diagnostic(`back after ${since()}`);
  // The page hears of the node from its peers, which may be before the demo has written down the process.
  const again = await cluster.restarted(leader, pid);
  assert.ok(again !== pid && runs(again), 'as another process');

  // The page that stops the node it came from goes on at another.
  const own = node(1).pid;
  await stop(page, 1);
  await page.waitForSelector(card(1, false));
  assert.ok(!runs(own));
  await act.everyoneSees([bidder, rival, seller], await act.tap(rival));
  await page.waitForSelector(card(1, true), { timeout: 60_000 });
  await cluster.restarted(1, own);
  assert.equal(operator.loads(), 1, 'the page was not loaded again');
  for (const p of [seller, bidder, rival, operator]) assert.deepEqual(p.errors, []);
  await Promise.all([seller, bidder, rival, operator].map((p) => p.context.close()));
});

test('a node is added, receives shards, and is drained and decommissioned', real, async () => {
  const { page, context, errors } = await b.person(chrome, { width: 1280, height: 900 });
  await ops.openConsole(page, cluster.base(node(1)));

  await ops.nodeAction(page, 3, 'decommission');
  assert.match(await page.innerText('[data-code=too_few]'), /Too few nodes would remain/);
  await b.shot(page, 'cluster-refused-en-1280');
  await page.click(b.at('close-operation'));

  await ops.pauseMoves(page);
  await page.click('[data-action=add]');
  await ops.waitForNode(page, 4);
  await page.waitForSelector('[data-node="4"] .planned');
  await b.shot(page, 'cluster-joined-en-1280', { fullPage: true });
  await page.click('[data-action=rebalance]');
  await page.uncheck(`${b.at('operation')} input[type=checkbox]`);
  await page.click(b.at('confirm'));
  await ops.waitForStep(page, 'running');
  await b.shot(page, 'cluster-running-en-1280');
  await page.click(`${b.at('operation')} [data-action=cancel]`);
  await ops.confirmAndWait(page);
  await page.waitForSelector(b.at('progress'), { state: 'detached' });
  assert.equal(await ops.replicasOn(page, 4), 0);

  await page.click('[data-action=rebalance]');
  await ops.waitForStep(page, 'plan');
  await b.shot(page, 'cluster-plan-en-1280');
  const moves = await confirmDespiteCloses(page);
  assert.ok(moves > 0);
  assert.equal(await ops.replicasOn(page, 4), moves);

  const shard = (await overview()).shards.find(({ id, replicas, leader }) => id > 0 && replicas.includes(4) && leader !== 4);
  await openShard(page, shard.id);
  await b.shot(page, 'cluster-shard-en-1280');
  await page.click('[data-replica="4"] [data-action=transfer]');
  await confirmDespiteCloses(page);
  await page.waitForSelector(`tr[data-shard="${shard.id}"][data-leader="4"]`);
  await openShard(page, shard.id);
  await page.selectOption('select[name=from]', String(shard.leader));
  await page.click('[data-action=move]');
  assert.equal(await confirmDespiteCloses(page), 1);
  assert.ok(!(await overview()).shards[shard.id].replicas.includes(shard.leader));
  await ops.openTab(page, 'moves');
  await b.shot(page, 'cluster-moves-en-1280', { fullPage: true });

  await ops.openTab(page, 'overview');
  await ops.nodeAction(page, 4, 'drain');
  await confirmDespiteCloses(page);
  await page.waitForSelector('[data-node="4"][data-status=drained]');
  const { pid } = node(4);
  await stop(page, 4);
  await ops.waitForNode(page, 4, { alive: false });
  await ops.nodeAction(page, 4, 'restart');
  await cluster.restarted(4, pid);
  await ops.nodeAction(page, 4, 'resume');
  assert.ok(await confirmDespiteCloses(page) > 0);

  await ops.nodeAction(page, 4, 'decommission');
  await ops.waitForStep(page, 'plan');
  assert.ok(await page.isDisabled(b.at('confirm')), 'the id must be typed first');
  await page.fill('#confirm-id', '4');
  await confirmDespiteCloses(page);
  await page.waitForSelector('[data-node="4"]', { state: 'detached' });
  await ops.openTab(page, 'audit');
  await page.getByText('Node 4 was decommissioned').waitFor();
  assert.deepEqual(errors, []);
  await context.close();
});

test('an operator downloads a backup, and a token gives read-only access until it is revoked', real, async () => {
  const operator = await b.person(chrome, { width: 1280, height: 900 });
  const { page } = operator;
  await ops.openConsole(page, cluster.base(node(1)));
  await ops.openTab(page, 'backups');
  await page.waitForSelector(`${b.at('backup-state')}[data-state=off]`);
  const remote = (await overview()).shards.find(({ id, leader }) => id > 0 && leader !== 1);
  await page.selectOption('#backup-shard', String(remote.id));
  const [download] = await Promise.all([page.waitForEvent('download'), page.click('[data-action=backup]')]);
  assert.ok(statSync(await download.path()).size > 0);
  await page.waitForSelector(b.at('backup'));
  await b.shot(page, 'cluster-backups-en-1280');

  await ops.openTab(page, 'tokens');
  await page.click('[data-action=new-token]');
  await page.fill('input[name=name]', 'wallboard');
  for (const scope of ['cluster:read', 'audit:read']) await page.check(`input[value="${scope}"]`);
  await b.shot(page, 'cluster-new-token-en-1280');
  await page.click(b.at('create-token'));
  const token = await page.innerText(b.at('new-token'));
  await page.click(b.at('token-saved'));
  await page.waitForSelector('[data-token=wallboard]');
  await b.shot(page, 'cluster-tokens-en-1280');

  // The demo lets everybody in, so only a rejected token leads to the sign-in form.
  const reader = await b.person(chrome, { lang: 'ko', width: 390, height: 844 });
  await reader.page.addInitScript(() => sessionStorage.setItem('rushroom.api-token', 'rushroom_wallboard_0'));
  await ops.openConsole(reader.page, cluster.base(node(3)), token);
  await reader.page.waitForSelector(b.at('read-only'));
  await reader.page.click('[data-node="2"] button');
  assert.equal(await reader.page.locator('[data-action]:not([data-action=sign-out])').count(), 0);
  await reader.page.keyboard.press('Escape');
  await b.fits(reader.page);
  await b.shot(reader.page, 'cluster-read-only-ko-390', { fullPage: true });
  await ops.openTab(reader.page, 'audit');
  await reader.page.getByText('created API token wallboard').waitFor();

  await page.click('[data-token=wallboard] [data-action=revoke]');
  await page.click(b.at('yes'));
  await reader.page.waitForSelector(b.at('console-login'));
  await b.shot(reader.page, 'cluster-login-ko-390');
  for (const person of [operator, reader]) assert.deepEqual(person.errors, []);
  await Promise.all([operator, reader].map((person) => person.context.close()));
});

test('a room fails over to a node that joined after it loaded', real, async () => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const bidder = await b.person(chrome);
  const auction = await act.create(cluster, seller, { title: 'Vase', seconds: 300 });
  await act.start(seller);
  await act.enter(cluster, bidder, node(1), auction, 'Mina');
  const added = Math.max(...cluster.nodes().map(({ id }) => id)) + 1;
  await ops.openConsole(seller.page, cluster.base(node(1)));
  await seller.page.click('[data-action=add]');
  await ops.waitForNode(seller.page, added);
  await seller.context.close();

  // The page hears of the new node at its next connection. It tries the nodes in turn, and the demo restarts each one.
  const link = b.at('link');
  const current = async () => Number(await bidder.page.getAttribute(link, 'data-node'));
  for (let stops = 0; stops < 3 && await current() !== added; stops += 1) {
    const { id, pid } = node(await current());
    await fetch(`${cluster.base(node(added))}/api/v1/admin/nodes/${id}/stop`, { method: 'POST' });
    await bidder.page.waitForSelector(`${link}[data-link=open]:not([data-node="${id}"])`, { state: 'attached', timeout: 60_000 });
    await cluster.restarted(id, pid);
    await eventually(`node ${id} is ready`, () => fetch(`${cluster.base(node(id))}/readyz`).then(({ ok }) => ok, () => false), Boolean);
  }
  assert.equal(await current(), added);
  await act.everyoneSees([bidder], await act.tap(bidder));
  assert.equal(bidder.loads(), 1, 'the page was not loaded again');
  await bidder.context.close();
});

test('the map stays readable with 128 shards and 20 nodes', { timeout: 120_000 }, async () => {
  const { page, context, errors } = await b.person(chrome, { width: 1280, height: 800 });
  await page.emulateMedia({ colorScheme: 'dark' });
  await showLargeCluster(page);
  await ops.openConsole(page, cluster.base(node(1)));
  const map = await page.locator(b.at('map')).boundingBox();
  assert.ok(map.x + map.width <= 1280 && map.height <= 600, `the whole map fits on a laptop: ${JSON.stringify(map)}`);
  assert.ok((await page.locator('.ops-track .leader').first().boundingBox()).width >= 5);
  assert.equal(await page.locator('.ops-track .leader').count(), 129);
  assert.equal(await page.locator('[data-node]').count(), 26);
  assert.equal(await page.locator('[data-action]').count(), 0, 'an auditor can change nothing');
  await page.waitForSelector('[data-hot-shard="41"]');
  const shed = await page.$$eval('[data-shedding]', (rows) => rows.map((row) => [...row.cells].map((cell) => cell.textContent).join('|')));
  assert.deepEqual(shed, ['Node 2|18 ms|–|–|12|2,400|–|35|–', 'Node 3|11 ms|–|–|–|310|–|–|–']);
  await b.shot(page, 'cluster-large-dark-en-1280', { fullPage: true });
  await page.click('a[href$="stream=stream-10"]');
  await page.waitForSelector('[data-relay="3"] [data-relay="1"].cross-region [data-relay="22"] [data-relay="10"]');
  await b.shot(page, 'cluster-cascade-dark-en-1280');
  assert.deepEqual(errors, []);
  await context.close();
});
