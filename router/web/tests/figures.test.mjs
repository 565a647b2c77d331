// Each amount has one source. On a site with orders in every state, every figure of the API and of the exports agrees
// with the ledger, and so do the figures that the pages compute. A new figure fails until it is compared or exempted.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiUser, signInUrl } from './lib/api-user.mjs';
import * as b from './lib/browser.mjs';
import { FigureCheck, sum } from './lib/figures.mjs';
import { compareAll } from './lib/figures-compared.mjs';
import { EXEMPT } from './lib/figures-exempt.mjs';
import { FigureSite } from './lib/figures-site.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { node } from './lib/people.mjs';
import { shopOf } from './lib/shop.mjs';

const stage = stageWithProvider(
  'figures',
  ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
    RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
    RUSHROOM_PAYMENTS_RESERVE_BPS: '1000',
    RUSHROOM_PAYMENTS_STAFF_CREDITS: 'USD=50000',
  }),
  'stripe',
);
const shop = shopOf(stage, 'figures');
const NAMES = { operator: 'olga', seller: 'sora', banned: 'bram', buyer: 'mina', cardless: 'carl' };
const LIMIT = { timeout: 240_000 };
/** Longer than the retry of a batch and a poll of the balance. */
const PAYOUT_MS = 90_000;

let site;
let page;

test('every figure agrees with the ledger, or is exempt for a reason', LIMIT, async () => {
  const people = {};
  for (const [role, name] of Object.entries(NAMES))
    people[role] = await ApiUser.signIn(stage.cluster, node(stage.cluster, 1), name);
  site = new FigureSite(people);
  await site.fill();
  const check = new FigureCheck();
  await compareAll(check, site, { isProcessorUp: true });
  assert.deepEqual(check.differences, []);
  assert.deepEqual(check.coverage(EXEMPT), { unchecked: [], outdated: [] });
});

test('a show’s card has the sales of its recap, and neither counts a sale that has ended', LIMIT, async () => {
  const { items: orders } = await site.seller.get('/me/sales?limit=50');
  const standing = orders.filter(({ state }) => !['canceled', 'refunded'].includes(state));
  const total = `$${(sum(standing, ({ amount }) => amount) / 100).toFixed(2)}`;
  const recap = '**/api/v1/shows/*/recap';
  const card = `[data-show="${site.show}"]`;

  ({ page } = await b.person(stage.chrome));
  await page.route(recap, (route) => route.abort());
  await page.goto(signInUrl(shop.url(''), NAMES.seller, '/studio'));
  assert.doesNotMatch(await page.textContent(`${card} .money`), /\$/, 'without the orders, no total is known');
  await page.unroute(recap);

  await page.reload();
  await page.waitForSelector(`${card} .money:has-text("$")`);
  assert.equal(await page.textContent(`${card} .money`), `13 lots · ${standing.length} sold · ${total}`);
  await shop.look(page, 'card');
  await page.click(`${card} a`);
  await page.waitForSelector(`.recap-summary:has-text("${standing.length} lots sold · ${total}")`);
});

test('a packing slip has the total that was charged', LIMIT, async () => {
  const { total } = await site.awaitState('Paid', 'paid');
  await page.goto(shop.url(`/sales?show=${site.show}&slips=all`));
  assert.equal(await page.getAttribute(`.slip ${b.at('total')}`, 'data-minor'), String(total));
});

test('a lot’s number in Parcels has a badge in both themes', LIMIT, async () => {
  await page.goto(shop.url(`/sales?show=${site.show}`));
  const badge = page.locator('.parcel-lot-links .lot-number').first();
  for (const colorScheme of ['dark', 'light']) {
    await page.emulateMedia({ colorScheme });
    await page.reload();
    const [red] = (await badge.evaluate((element) => getComputedStyle(element).backgroundColor)).match(/\d+/);
    assert.equal(Number(red) > 128, colorScheme === 'dark');
    await shop.look(page, `parcels-${colorScheme}`);
  }
});

test('during a payout, the figures agree and Earnings changes its balance and statement together', LIMIT, async () => {
  await site.startPayout();
  const check = new FigureCheck();
  await compareAll(check, site, { isProcessorUp: false });

  await page.goto(shop.url('/sales?tab=earnings'));
  await page.waitForSelector('[data-wait=next_batch]');
  await page.waitForSelector('[data-figure=closing]');
  await page.click(b.at('statement-entries'));
  await page.evaluate(() => {
    window.shownPairs = new Set();
    const selectors = ['[data-testid=net]', '[data-figure=closing]'];
    const record = () =>
      window.shownPairs.add(selectors.map((one) => document.querySelector(one)?.dataset.minor).join(' '));
    record();
    new MutationObserver(record).observe(document.body, { subtree: true, childList: true, attributes: true });
  });
  await site.stripe.setFaults({});
  await page.waitForSelector('[data-balance=available][data-minor="0"]', { timeout: PAYOUT_MS });
  const pairs = (await page.evaluate(() => [...window.shownPairs])).map((pair) => pair.split(' '));
  await shop.lookTwice(page, 'earnings');
  assert.equal(pairs.length, 2, `the balance has changed once: ${pairs.join('; ')}`);
  for (const [balance, closing] of pairs) assert.equal(closing, balance);
  assert.ok(await page.isVisible('.ledger-entries'), 'the entries stay open');
  assert.deepEqual(check.differences, []);
});
