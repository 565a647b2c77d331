// The README's "Try it", followed literally: each click uses the next label that the README prints in bold.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startCluster } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { openMail } from './lib/mail.mjs';
import { ADDRESS, awaitStatus, step } from './lib/orders.mjs';
import * as act from './lib/people.mjs';
import { PHONE } from './lib/screens.mjs';

const areLive = ({ shows }) => shows.filter((show) => show.has_video).length === 2;

const [, TRY_IT] = /## Try it(.*?)\n## /s.exec(readFileSync(new URL('../../../README.md', import.meta.url), 'utf8'));
const MAX_BID = Number(/₩([\d,]+)/.exec(TRY_IT)[1].replaceAll(',', ''));
/** A lot's countdown, and the pause before it. */
const LOT_MS = 120_000;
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

test('a visitor wins a lot in the demo, and confirms its delivery', { timeout: 300_000 }, async () => {
  const visitor = await b.person(chrome, PHONE);
  const { page, context } = visitor;
  const labels = [...TRY_IT.matchAll(/\*\*(.+?)\*\*/g)].map(([, label]) => label);
  const chooseNext = () => page.getByText(labels.shift(), { exact: true }).click();
  const openTab = async (selector) => (await Promise.all([context.waitForEvent('page'), page.click(selector)]))[0];

  await page.goto(cluster.base(act.node(cluster, 1)));
  await page.waitForSelector('[data-layout=wall] .card-category');
  await page.waitForSelector(`${b.at('stream-frame')}[width]`);
  await b.shot(page, 'readme-home', { fullPage: true });
  await page.click(`${b.at('featured')} h2 a`);
  await chooseNext();
  await chooseNext();
  await page.fill('input[name=name]', 'Ada');
  await page.keyboard.press('Enter');

  await page.waitForSelector(b.at('card-prompt'));
  await b.shot(page, 'readme-card-prompt');
  await chooseNext();
  await page.selectOption('#address-country', 'KR');
  for (const [field, value] of Object.entries(ADDRESS)) await page.fill(`#address-${field}`, value);
  await page.click(`${b.at('wallet-sheet')} button[type=submit]`);
  await (await openTab(b.at('add-card'))).click('[data-card=success]', { noWaitAfter: true });
  await page.waitForSelector(b.at('card-prompt'), { state: 'detached' });

  // The lot must not close between the steps of the bid.
  await page.waitForSelector(`${b.at('room')}[data-phase=live]:is([data-bids="0"], [data-bids="1"])`, {
    timeout: LOT_MS,
  });
  await chooseNext();
  await act.custom(visitor, MAX_BID, { max: true });
  await page.waitForSelector(`${b.at('celebration')} [data-progress=paid]`, { timeout: LOT_MS });
  const order = await openTab(`${b.at('celebration')} ${b.at('win-order')}`);
  await awaitStatus(order, 'shipped');
  await step(order, 'confirm_delivery');
  // The bots have no address.
  const mailbox = { directory: join(cluster.dir, 'data', 'simulated', 'mail'), chrome };
  const receipt = await openMail(mailbox, 'readme-receipt', undefined, 'Your receipt');
  assert.match(await receipt.page.textContent('body'), /Seller: .*Total.*VISA •••• 4242/s);
  assert.deepEqual([labels, visitor.errors], [[], []]);
});
