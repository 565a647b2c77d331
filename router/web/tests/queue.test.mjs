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

async function changeCups({ page }, readLots, changeCupB) {
  await page.fill(b.at('lot-search'), 'cup');
  await page.click(b.at('select-lots'));
  await page.click(b.at('select-all'));
  await look(page, 'selection');
  await page.click('[data-bulk=edit]');
  await page.fill('#f-bulk-start', '12000');
  await changeCupB();
  await page.click(`${b.at('bulk-edit')} button[type=submit]`);
  assert.match(
    await page.textContent(`${b.at('bulk-edit')} [role=alert]`),
    /1 of 3.*Lot 2: It was changed elsewhere.*9,000/,
  );
  await look(page, 'bulk-edit');
  const prices = (await readLots()).map((lot) => lot.start_price);
  assert.deepEqual(prices.slice(0, 4), [12_000, 9_000, 12_000, 8_000]);
  await page.keyboard.press('Escape');
  await page.click(b.at('yes'));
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
  const cupB = { title: 'Cup B', currency: 'KRW', start_price: 9_000, duration_ms: 600_000, version: 1 };
  await changeCups(seller, readLots, () => post(seller, `/auctions/${show.lots[1].auction}`, cupB, 'PUT'));

  await seller.page.goto(url('/studio'));
  await seller.page.fill(b.at('lot-search'), 'cup');
  assert.deepEqual(await seller.page.locator(`${b.at('listings')} a`).allTextContents(), TITLES.slice(0, 3));
  await look(seller.page, 'listings');
  await leave(seller, shopper);
});

async function labelFirstCup({ page }) {
  await page.click(`${row('Cup A')} [data-action=edit]`);
  await page.fill('#f-label', '2');
  await page.press('#f-label', 'Enter');
  await page.waitForSelector('#e-label');
  await look(page, 'label');
  await page.fill('#f-label', '1a');
  await page.press('#f-label', 'Enter');
  await page.waitForSelector(`${row('Cup A')} .lot-number:text-is("1a")`);
  await page.keyboard.press('Escape');
}

test('a seller rehearses, and lowers the price of a lot with a pre-bid', { timeout: 280_000 }, async () => {
  const seller = await member('sora');
  const friend = await member('mina', { lang: 'ko', ...PHONE });
  const show = await createShow(seller);
  await seller.page.goto(url(`/studio/shows/${show.id}`));
  await labelFirstCup(seller);
  await seller.page.click(b.at('back'));
  await seller.page.click(b.at('rehearse'));
  await seller.page.waitForSelector(`${b.at('console')} ${b.at('rehearsal')}`);
  await look(seller.page, 'rehearsal-studio');

  const { page } = friend;
  await page.goto(url(`/s/${seller.page.url().split('/').at(-1)}`));
  await page.waitForSelector(`${b.at('up-next')} .lot-number:text-is("1a")`);
  assert.equal(await page.locator(`${b.at('save-show')}, ${b.at('calendar')}`).count(), 0, 'a rehearsal is not saved');
  await page.click(b.at('pre-bid-next'));
  await page.fill(`${b.at('pre-bid')} input`, '9000');
  await page.click(`${b.at('pre-bid')} button[type=submit]`);
  await page.waitForSelector(`${b.at('own-pre-bid')}[data-minor="9000"]`);
  await page.goBack();
  await page.waitForSelector(`${b.at('pre-bid-next')}:has-text("9,000")`);
  await look(page, 'between-lots');

  await seller.page.click(b.at('adjust-lot'));
  await seller.page.fill('#f-run-start', '8500');
  await seller.page.click(b.at('yes'));
  await seller.page.waitForSelector('[role=alert]:has-text("has pre-bids")');
  await look(seller.page, 'adjust');
  await seller.page.fill('#f-run-start', '5000');
  await seller.page.selectOption('#f-run-duration', '10000');
  await seller.page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('outcome')}[data-winner="${friend.id}"] [data-minor="5000"]`, { timeout: 90_000 });
  await page.waitForSelector(b.at('rehearsal'));
  await look(page, 'rehearsal-win');
  assert.equal(await page.locator(b.at('checkout')).count(), 0);
  const [real] = (await post(seller, `/shows/${show.id}`, {}, 'GET')).lots;
  assert.deepEqual([real.status, real.start_price], ['queued', 8_000]);
  await leave(seller, friend);
});
