// The README's "Try it", followed literally: each click uses the next label that the README prints in bold.
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { runs, startCluster, startEmptyNode } from './lib/cluster.mjs';
import { openTab as openConsoleTab } from './lib/console.mjs';
import { eventually } from './lib/eventually.mjs';
import { openMail } from './lib/mail.mjs';
import { ADDRESS, awaitStatus, step } from './lib/orders.mjs';
import * as act from './lib/people.mjs';
import { DESKTOP, PHONE, screenRecorder } from './lib/screens.mjs';

const hasEnded = ({ result, error }) => result || error;
const areLive = ({ shows }) => shows.filter((show) => show.has_video).length === 2;

const [, TRY_IT] = /## Try it(.*?)\n## /s.exec(readFileSync(new URL('../../../README.md', import.meta.url), 'utf8'));
const MAX_BID = Number(/₩([\d,]+)/.exec(TRY_IT)[1].replaceAll(',', ''));
/** A lot's countdown, and the pause before it. */
const LOT_MS = 120_000;
const EXPERIMENT_MS = 90_000;
const LABELS = [...TRY_IT.matchAll(/\*\*(.+?)\*\*/g)].map(([, label]) => label);
const FIRST_CONSOLE_STEP = LABELS.indexOf('Video');
const chooseNext = (page, labels) => page.getByText(labels.shift(), { exact: true }).click();
const consoleUrl = () => `${cluster.base(act.node(cluster, 1))}/cluster`;
let cluster;
let chrome;

before(
  async () => {
    [chrome, cluster] = await Promise.all([b.launch(), startCluster('readme', {}, 'stripe', { bots: true })]);
    // The demo's sellers sign up and add their lots after its nodes are ready.
    const home = () => cluster.api(act.node(cluster, 1), '/api/v1/home');
    await eventually('both shows are live', home, areLive, 60_000);
  },
  { timeout: 150_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

test('a visitor wins a lot in the demo, and follows the sale to its payout', { timeout: 300_000 }, async () => {
  const visitor = await b.person(chrome, PHONE);
  const { page, context } = visitor;
  const labels = LABELS.slice(0, FIRST_CONSOLE_STEP);
  const openTab = async (selector) => (await Promise.all([context.waitForEvent('page'), page.click(selector)]))[0];

  await page.goto(cluster.base(act.node(cluster, 1)));
  await page.waitForSelector('[data-layout=wall] .card-category');
  await page.waitForSelector(`${b.at('stream-frame')}[width]`);
  await b.shot(page, 'readme-home', { fullPage: true });
  await page.click('a:has-text("Korean ceramics")');
  await chooseNext(page, labels);
  await chooseNext(page, labels);
  await page.fill('input[name=name]', 'Ada');
  await page.keyboard.press('Enter');

  await page.waitForSelector(b.at('card-prompt'));
  await b.shot(page, 'readme-card-prompt');
  await chooseNext(page, labels);
  await page.selectOption('#address-country', 'KR');
  for (const [field, value] of Object.entries(ADDRESS)) await page.fill(`#address-${field}`, value);
  await page.click(`${b.at('wallet-sheet')} button[type=submit]`);
  await (await openTab(b.at('add-card'))).click('[data-card=success]', { noWaitAfter: true });
  await page.waitForSelector(b.at('card-prompt'), { state: 'detached' });

  // The lot must not close between the steps of the bid.
  await page.waitForSelector(`${b.at('room')}[data-phase=live]:is([data-bids="0"], [data-bids="1"])`, {
    timeout: LOT_MS,
  });
  await chooseNext(page, labels);
  await act.custom(visitor, MAX_BID, { max: true });
  // The celebration has the same link, but may be over before the card is charged.
  await page.click(b.at('wins'), { timeout: LOT_MS });
  await page.waitForSelector(`${b.at('lots')} [data-progress=paid]`, { timeout: LOT_MS });
  const order = await openTab(`${b.at('lots')} ${b.at('win-order')}`);
  await awaitStatus(order, 'shipped');
  await step(order, 'confirm_delivery');
  // The bots have no address.
  const mailbox = { directory: join(cluster.dir, 'data', 'simulated', 'mail'), chrome };
  const receipt = await openMail(mailbox, 'readme-receipt', undefined, 'Your receipt');
  assert.match(await receipt.page.textContent('body'), /Seller: .*Total.*VISA •••• 4242/s);

  const orderPath = new URL(order.url()).pathname;
  await page.goto(consoleUrl());
  await chooseNext(page, labels);
  await page.waitForSelector(b.at('balance'));
  // The order's page follows the payout, while the statement is read only once.
  await order.reload();
  await order.waitForSelector(`${b.at('payout')}[data-status=paid]`, { timeout: LOT_MS });
  await page.reload();
  await page.click(b.at('statement-entries'));
  await page.waitForSelector('[data-event=credit_payout]');
  await b.shot(page, 'readme-seller', { fullPage: true });
  await page.goto(consoleUrl());
  await chooseNext(page, labels);
  await page.waitForSelector(`a[href^="${orderPath}"]`);
  await b.shot(page, 'readme-staff', { fullPage: true });
  assert.deepEqual([labels, visitor.errors], [[], []]);
  await context.close();
});

/** Waits for the console to show an experiment's result, and returns the figures behind it. */
async function awaitResult(page, kind) {
  const shown = await page.waitForSelector(`[data-result=${kind}]`, { timeout: EXPERIMENT_MS });
  const { experiment } = await cluster.api(act.node(cluster, 2), '/api/v1/admin/demo');
  const { auction, accepted, missing } = experiment.result;
  assert.match(await shown.textContent(), /Missing from the history: 0\./);
  assert.equal(missing, 0);
  const { bids } = await cluster.api(act.node(cluster, 2), `/api/v1/auctions/${auction}`);
  assert.equal(accepted, bids, 'the bots counted the bids that the auction has');
  return experiment.result;
}

test('the console shows the cascade, a rush of bids and a measured kill', { timeout: 300_000 }, async (t) => {
  const { page, context, errors } = await b.person(chrome, DESKTOP);
  const labels = LABELS.slice(FIRST_CONSOLE_STEP);
  await page.goto(consoleUrl());
  await chooseNext(page, labels);
  await page.waitForSelector(`${b.at('cascade')} [data-relay="3"].cross-region`);
  const relays = () => page.locator(`${b.at('cascade')} [data-relay]`).count();
  await eventually('every node has the stream', relays, (count) => count === 3);
  await b.shot(page, 'readme-cascade');

  await openConsoleTab(page, 'overview');
  await chooseNext(page, labels);
  t.diagnostic(JSON.stringify(await awaitResult(page, 'rush')));

  const { pid } = act.node(cluster, 1);
  await chooseNext(page, labels);
  await chooseNext(page, labels);
  const kill = await awaitResult(page, 'kill');
  t.diagnostic(JSON.stringify(kill));
  assert.ok(!runs(pid) && kill.leaders_moved > 0 && kill.pause_ms > 0);
  await cluster.restarted(1, pid);

  const screens = screenRecorder('readme');
  await screens.capture(page, 'console', '[data-result=kill]');
  const unknown = await fetch(`${cluster.base(act.node(cluster, 2))}/api/v1/admin/demo/kill/9`, { method: 'POST' });
  assert.equal(unknown.status, 404);
  assert.deepEqual([labels, errors, screens.faults], [[], [], []]);
  await context.close();
});

test('a kill is measured after new terms were published, also during a rush', { timeout: 300_000 }, async () => {
  const edge = act.node(cluster, 2);
  const admin = (path, options) => fetch(`${cluster.base(edge)}/api/v1/admin/${path}`, options);
  const experiment = async () => (await cluster.api(edge, '/api/v1/admin/demo')).experiment;
  const { page, context } = await b.person(chrome, DESKTOP);
  await page.goto(`${cluster.base(edge)}/cluster`);
  const [asStaff] = await Promise.all([
    page.waitForRequest((request) => page.url().includes('/staff') && 'authorization' in request.headers()),
    page.getByText('Enter as staff').click(),
  ]);
  await context.close();
  const published = await admin('site/documents/terms', {
    method: 'PUT',
    headers: { 'Content-Type': 'application/json', Authorization: asStaff.headers().authorization },
    body: JSON.stringify({ en: 'Be kind.' }),
  });
  assert.equal(published.status, 200);

  await admin('demo/rush', { method: 'POST' });
  await eventually('the rush has started', experiment, (latest) => latest && !latest.node);
  await admin('demo/kill/3', { method: 'POST' });
  await eventually('the kill has started', experiment, (latest) => latest.node === 3, EXPERIMENT_MS);
  const { result, error } = await eventually('the kill is measured', experiment, hasEnded, EXPERIMENT_MS);
  assert.equal(error, null);
  assert.equal(result.missing, 0);
});

test("a real node has none of the demo's controls or accounts", { timeout: 120_000 }, async (t) => {
  // A control directory alone must not turn them on.
  const controlDir = mkdtempSync(join(tmpdir(), 'rushroom-control-'));
  const real = await startEmptyNode('readme-real', {
    RUSHROOM_ADMIN_HTTP: 'true',
    RUSHROOM_DEMO_CONTROL_DIR: controlDir,
  });
  t.after(() => real.stop().finally(() => rmSync(controlDir, { recursive: true })));
  const base = real.base(real.nodes()[0]);
  for (const [method, path, status] of [
    ['GET', '/api/v1/admin/demo', 404],
    ['POST', '/api/v1/admin/demo/rush', 404],
    ['POST', '/api/v1/admin/demo/kill/1', 404],
    ['POST', '/api/v1/admin/nodes', 403],
    ['POST', '/api/v1/admin/nodes/1/start', 403],
    ['POST', '/api/v1/admin/nodes/1/stop', 403],
    ['GET', '/auth/oidc?login_hint=seller', 404],
    ['GET', '/auth/oidc?login_hint=staff', 404],
  ]) {
    const response = await fetch(base + path, { method, redirect: 'manual' });
    assert.equal(response.status, status, `${method} ${path}`);
  }
  assert.deepEqual(readdirSync(controlDir), []);
  const { page, context } = await b.person(chrome, DESKTOP);
  await page.goto(`${base}/cluster`);
  await page.waitForSelector(b.at('console-login'));
  assert.equal(await page.locator(b.at('demo')).count(), 0);
  await context.close();
});
