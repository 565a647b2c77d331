// A long queue: search, bulk changes, and pre-bids as the seller and the shopper see them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { PHONE } from './lib/screens.mjs';
import { leave, shopOf } from './lib/shop.mjs';
import { row } from './lib/studio.mjs';

const settings = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'sora'),
  RUSHROOM_AUTH_TOKEN_S: '3600',
});
const stage = stageWithProvider('queue', settings, 'direct', startEmptyNode);
const { url, member, post, look } = shopOf(stage, 'queue');

const JAR = 'White porcelain moon jar';
const TITLES = ['Cup A', 'Cup B', 'Cup C', 'Celadon vase', 'Tea bowl', 'Lacquer tray', JAR, 'Teapot'];

async function createShow(seller) {
  const { id } = await post(seller, '/shows', { title: 'Friday ceramics' });
  const terms = { currency: 'KRW', start_price: 8_000, duration_ms: 600_000 };
  const lots = [];
  for (const title of TITLES) {
    const draft = await post(seller, '/auctions', { ...terms, title, ...(title === 'Cup B' && { reserve: 50_000 }) });
    lots.push({ auction: draft.id });
  }
  return post(seller, `/shows/${id}/lot-batches`, { lots });
}

async function preBidOnJar({ page }, show) {
  await page.goto(url(`/s/${show.id}?panel=lots`));
  await page.fill(b.at('lot-search'), '7');
  await page.click(`${b.at('lots')} li:only-child ${b.at('open-lot')}`);
  await page.fill(`${b.at('pre-bid')} input`, '9000');
  await page.click(`${b.at('pre-bid')} button[type=submit]`);
  await page.waitForSelector(`${b.at('own-pre-bid')}[data-minor="9000"]`);
  await page.goBack();
  await page.waitForSelector(`${b.at('has-pre-bid')}:has-text("9,000")`);

  await page.goto(url('/purchases?tab=bids'));
  assert.match(await page.textContent(b.at('pre-bids')), /9,000.*moon jar.*7번 상품/);
  await look(page, 'purchases');
  await page.click(`${b.at('pre-bids')} a`);
  await page.waitForSelector(`${b.at('own-pre-bid')}[data-minor="9000"]`);
  await page.goto(url(`/s/${show.id}?panel=lots`));
  await page.locator(b.at('has-pre-bid')).scrollIntoViewIfNeeded();
  await look(page, 'room-lots');
}

async function renameJar({ page }, readLots) {
  await page.waitForSelector(`${row(JAR)} ${b.at('pre-bid-count')}:text-is("1 pre-bid")`);
  await look(page, 'studio');
  await page.click(`${row(JAR)} [data-action=edit]`);
  await page.fill('#f-title', `${JAR}.`);
  await page.press('#f-title', 'Enter');
  await page.waitForSelector('[role=alertdialog]:has-text("This lot has 1 pre-bid")');
  await look(page, 'warning');
  await page.click(b.at('no'));
  assert.equal((await readLots())[6].title, JAR);
  await page.click('.listing-form button[type=submit]');
  await page.click(b.at('yes'));
  await page.waitForSelector(`${row(`${JAR}.`)}:not(:has(${b.at('pre-bid-count')}))`);
}

async function changeCups({ page }, readLots) {
  await page.fill(b.at('lot-search'), 'cup');
  await page.click(b.at('select-lots'));
  await page.click(b.at('select-all'));
  await look(page, 'selection');
  await page.click('[data-bulk=edit]');
  await page.fill('#f-bulk-start', '12000');
  await page.click(`${b.at('bulk-edit')} button[type=submit]`);
  assert.match(await page.textContent(`${b.at('bulk-edit')} [role=alert]`), /1 of 3.*Lot 2: It has a hidden reserve/);
  await look(page, 'bulk-edit');
  const prices = (await readLots()).map((lot) => lot.start_price);
  assert.deepEqual(prices.slice(0, 4), [12_000, 8_000, 12_000, 8_000]);
  await page.keyboard.press('Escape');
  await page.click('[data-bulk=remove]');
  await page.click(b.at('yes'));
  await page.waitForSelector('.queue-bulk', { state: 'detached' });

  await page.fill(b.at('lot-search'), 'tea');
  for (const action of ['first', 'skip']) {
    await page.click(b.at('select-lots'));
    await page.click(b.at('select-all'));
    await page.click(`[data-bulk=${action}]`);
    await page.waitForSelector('.queue-bulk', { state: 'detached' });
  }
  const queue = (await readLots()).map(({ number, status }) => `${number} ${status}`);
  assert.deepEqual(queue.slice(0, 5), ['5 skipped', '8 skipped', '4 queued', '6 queued', '7 queued']);
}

test('pre-bids are visible and guarded, and many lots change at once', { timeout: 280_000 }, async () => {
  const [seller, shopper] = [await member('sora'), await member('mina', { lang: 'ko', ...PHONE })];
  const show = await createShow(seller);
  const readLots = async () => (await post(seller, `/shows/${show.id}`, {}, 'GET')).lots;
  await preBidOnJar(shopper, show);
  await seller.page.goto(url(`/studio/shows/${show.id}`));
  await renameJar(seller, readLots);
  await shopper.page.waitForSelector(b.at('has-pre-bid'), { state: 'detached' });
  await changeCups(seller, readLots);

  await seller.page.goto(url('/studio'));
  await seller.page.fill(b.at('lot-search'), 'cup');
  assert.deepEqual(await seller.page.locator(`${b.at('listings')} a`).allTextContents(), TITLES.slice(0, 3));
  await look(seller.page, 'listings');
  await leave(seller, shopper);
});
