// The shopper's room: its layout on a phone and a desktop, bidding by keyboard, a bidder's standing, and a show's lots.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { after, afterEach, before, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import * as b from './lib/browser.mjs';
import { isMock, startCluster } from './lib/cluster.mjs';
import * as act from './lib/people.mjs';
import { translate } from './lib/translator.mjs';

const PHONE = { width: 390, height: 844 };
const OPTIONS = { timeout: 90_000, skip: isMock };
const SCRIPT_BUDGET_BYTES = 100_000;

let cluster;
let chrome;
let seller;

const node = () => act.node(cluster, 1);
const post = (path, body, token = seller?.token) => cluster.api(node(), `/api/v1${path}`, {
  method: 'POST', body: JSON.stringify(body), headers: { 'Content-Type': 'application/json', 'Idempotency-Key': randomUUID(), ...(token && { Authorization: `Bearer ${token}` }) },
});
const draft = (title) => post('/auctions', { title, currency: 'KRW', start_price: 10_000, increments: [[0, 1_000]], duration_ms: 600_000, buy_now: 900_000, guests: true });
const standing = (page, is) => page.waitForSelector(`${b.at('leader')}[data-standing=${is}]`);
const showsMax = (page) => page.waitForSelector(`${b.at('maximum')}:has-text("100,000")`);

async function liveAuction(title) {
  const auction = await draft(title);
  await post(`/auctions/${auction.id}/start`, {});
  return auction;
}

/** Returns a function that bids as a new guest through the API. */
async function rival(auction, name) {
  const { token } = await post('/auth/guest', { name, role: 'bidder' }, null);
  return (amount) => post(`/auctions/${auction.id}/bids`, { amount }, token);
}

/** Collects the bids that a page sends from its next load on, as `[amount, isMax]`. */
function sentBids(page) {
  const sent = new Map();
  page.on('websocket', (socket) => socket.on('framesent', ({ payload }) => {
    const frame = JSON.parse(payload);
    if (frame.t === 'bid') sent.set(frame.id, [frame.amount, frame.max === true]);
  }));
  return () => [...sent.values()];
}

/** Waits until each element lies wholly on screen with nothing over it. */
const onScreen = (page, selectors) => page.waitForFunction((all) => all.every((selector) => {
  const element = document.querySelector(selector);
  const { top, bottom, left, right } = element.getBoundingClientRect();
  return top >= 0 && bottom <= innerHeight && left >= 0 && right <= innerWidth && element.contains(document.elementFromPoint((left + right) / 2, (top + bottom) / 2));
}), selectors);

before(async () => {
  cluster = await startCluster('room');
  chrome = await b.launch();
  seller = await post('/auth/guest', { name: 'Sora', role: 'seller' });
}, { timeout: 90_000 });
afterEach((t) => b.wreckage(t));
after(async () => {
  await cluster?.stop();
  await chrome?.close();
});

test('price, countdown, bid button and chat stay on screen, within the script budget', OPTIONS, async (t) => {
  const auction = await liveAuction('A very long title '.repeat(6));
  const shopper = await b.person(chrome, { lang: 'ko', ...PHONE });
  const { page } = shopper;
  const scripts = [];
  page.on('response', (response) => response.url().endsWith('.js') && scripts.push(response.body()));
  await act.enter(cluster, shopper, node(), auction, 'Mina');
  const bytes = (await Promise.all(scripts)).reduce((sum, body) => sum + gzipSync(body).length, 0);
  t.diagnostic(`${bytes} bytes of gzipped JavaScript in ${scripts.length} files`);
  assert.ok(bytes > 0 && bytes < SCRIPT_BUDGET_BYTES, `${bytes} bytes`);
  const dock = ['price', 'countdown', 'bid-now'].map(b.at);
  // The last size is a phone with its keyboard open.
  for (const size of [{ width: 1440, height: 900 }, { width: 844, height: 390 }, PHONE, { width: 390, height: 440 }]) {
    await page.setViewportSize(size);
    await onScreen(page, [...dock, '#chat-text']);
    await b.shot(page, `room-ko-${size.width}x${size.height}`);
  }
  await page.click(b.at('custom-bid'));
  await onScreen(page, [...dock, '#amount']);
  assert.deepEqual(shopper.errors, []);
  await shopper.context.close();
});

test('a max bid placed by keyboard shows in a second tab and after a reload, until it is beaten', OPTIONS, async () => {
  const auction = await liveAuction('Ink slab');
  const [ann, bob] = [await b.person(chrome), await b.person(chrome, PHONE)];
  await act.enter(cluster, ann, node(), auction, 'Ann');
  await act.enter(cluster, bob, node(), auction, 'Bob');
  const tab = await ann.context.newPage();
  await tab.goto(ann.page.url());
  await standing(tab, 'none');

  await b.press(ann.page, '#max', 'Space');
  await b.reach(ann.page, '#amount');
  await ann.page.keyboard.type('100000');
  assert.equal(await ann.page.inputValue('#amount'), '100,000');
  await ann.page.keyboard.press('Enter');
  await ann.page.waitForSelector(b.at('large-bid'));
  assert.equal((await cluster.api(node(), `/api/v1/auctions/${auction.id}`)).bids, 0, 'nothing is sent before the confirmation');
  await b.press(ann.page, b.at('yes'));
  await showsMax(tab);
  await tab.close();
  await ann.page.reload();
  await showsMax(ann.page);
  await ann.page.fill('#amount', '50000');
  await ann.page.press('#amount', 'Enter');
  assert.match(await ann.page.textContent('#amount-error'), /already ₩100,000/);

  await act.custom(bob, 120_000);
  await standing(ann.page, 'outbid');
  assert.equal(await ann.page.locator(`${b.at('maximum')}, .accepted`).count(), 0);
  await ann.page.reload();
  await standing(ann.page, 'outbid');
  await b.press(ann.page, `${b.at('bid-now')}[aria-disabled=false]`);
  await standing(ann.page, 'leading');
  await standing(bob.page, 'outbid');
  assert.equal(await ann.page.locator(b.at('maximum')).count(), 0, 'the beaten max bid does not come back');
  assert.equal(await ann.page.evaluate(() => document.activeElement.dataset.testid), 'bid-now');
  for (const { errors, context } of [ann, bob]) {
    assert.deepEqual(errors, []);
    await context.close();
  }
});

test('translated pages stay current, and the bid button sends the amount that it shows', OPTIONS, async () => {
  const auction = await liveAuction('Celadon bowl');
  const [ann, host] = [await b.person(chrome, PHONE), await b.person(chrome)];
  const { page } = ann;
  const sent = sentBids(page);
  await act.enter(cluster, ann, node(), auction, 'Ann');
  await host.page.addInitScript((session) => localStorage.setItem('rushroom.session.seller', session), JSON.stringify(seller));
  await host.page.goto(`${cluster.base(node())}/studio/${auction.id}`);
  await b.awaitPrice(host.page, auction.price);
  await Promise.all([translate(page), translate(host.page)]);
  await (await rival(auction, 'Bob'))(25_000);
  await (await rival(auction, 'Cho'))(90_000);
  await act.everyoneSees([ann, host], 90_000);

  assert.equal(await page.textContent(b.at('bid-now')), 'Bid ₩91,000');
  assert.match(await page.textContent('.dock-lot'), /2 bids.*₩90,000.*Cho.*₩92,000₩95,000₩100,000/);
  assert.match(await host.page.textContent('.desk-lot'), /₩90,000Guest Cho.* 2 bids$/);
  assert.equal(await page.textContent(`${b.at('custom-bid')} > font`), 'Custom', 'static text is translated');
  const time = await page.textContent(b.at('countdown'));
  await page.waitForFunction((shown) => document.querySelector('[data-testid=countdown]').textContent !== shown, time);
  await page.click(b.at('bid-now'));
  await standing(page, 'leading');
  assert.deepEqual(sent(), [[91_000, false]]);
  assert.equal(await page.textContent(b.at('bid-now')), 'Your bid: ₩91,000', 'removed text leaves nothing behind');

  // Changing the language rewrites every label in place.
  await host.page.goto(`${cluster.base(node())}/cluster`);
  await host.page.waitForSelector('[data-node]');
  await translate(host.page);
  await host.page.click('.langs button[lang=ko]');
  await host.page.waitForSelector('html[lang=ko]');
  const labels = await host.page.locator('main :is(h1, h2, [data-tab], [data-action])').allTextContents();
  assert.ok(labels.length > 0);
  assert.deepEqual(labels.filter((label) => !/[가-힣]/.test(label)), []);
  for (const { errors, context } of [ann, host]) {
    assert.deepEqual(errors, []);
    await context.close();
  }
});

test('the one bid button follows the typed amount, and ignores stray taps but not a rising price', OPTIONS, async () => {
  const auction = await liveAuction('Water dropper');
  const ann = await b.person(chrome, PHONE);
  const { page } = ann;
  const sent = sentBids(page);
  const button = b.at('bid-now');
  await act.enter(cluster, ann, node(), auction, 'Ann');
  await page.click(b.at('custom-bid'));
  await page.fill('#amount', '15000');
  assert.deepEqual(await page.getByRole('button', { name: /^Bid\b/ }).allTextContents(), ['Bid ₩15,000']);
  await b.shot(page, 'room-custom-en-390');
  for (const [typed, label] of [['1.2.3', 'Bid'], ['1000000', 'Buy now ₩900,000']]) {
    await page.fill('#amount', typed);
    assert.equal(await page.textContent(button), label);
  }
  await b.strayTap(page, b.at('yes'), () => page.click(button));
  await page.click(b.at('no'));
  await b.strayTap(page, `${button}[data-minor="10000"]`, () => page.click(b.at('custom-bid')));
  assert.equal(await page.textContent(button), 'Bid ₩10,000', 'closing the panel discards its amount');

  const rivals = [await rival(auction, 'Bob'), await rival(auction, 'Cho')];
  await b.enabled(page, button);
  await b.strayTap(page, `${button}[data-minor="31000"]`, () => rivals[0](30_000));
  await b.enabled(page, button);
  await b.strayTap(page, `${button}[data-minor="32000"]`, () => rivals[1](31_000));
  await standing(page, 'leading');

  await page.click(b.at('custom-bid'));
  await page.fill('#amount', '40000');
  assert.equal(await page.textContent(button), 'Set max ₩40,000');
  await page.click(button);
  await page.waitForSelector(b.at('maximum'));
  assert.deepEqual(sent(), [[32_000, false], [40_000, true]]);
  assert.deepEqual(ann.errors, []);
  await ann.context.close();
});

test('a refused chat message returns to the field', OPTIONS, async () => {
  const auction = await liveAuction('Tea bowl');
  await post(`/auctions/${auction.id}/chat/moderation`, { kind: 'slow', s: 120 });
  const ann = await b.person(chrome, PHONE);
  await act.enter(cluster, ann, node(), auction, 'Ann');
  await act.say(ann, 'First');
  await ann.page.waitForSelector(`${b.at('chat')} li:not(${b.at('chat-sending')}):has-text("First")`);
  await act.say(ann, 'Second');
  await ann.page.waitForSelector(b.at('notice'));
  await ann.page.waitForFunction(() => document.querySelector('#chat-text').value === 'Second');
  await act.chatHas([ann], 'Second', false);
  await ann.context.close();
});

test('a lot leads to its show, and the winner checks out without leaving it', OPTIONS, async () => {
  const show = await post('/shows', { title: 'Friday ceramics' });
  const lots = [await draft('Moon jar'), await draft('Teapot')];
  for (const lot of lots) await post(`/shows/${show.id}/lots`, { auction: lot.id });
  const { page, context, errors } = await b.person(chrome, PHONE);
  await page.goto(`${cluster.base(node())}/a/${lots[1].id}`);
  await page.waitForURL(`**/s/${show.id}`);
  await page.waitForSelector(`${b.at('up-next')}[data-lot="${lots[0].id}"]`);
  await b.shot(page, 'room-lobby-en-390');
  await b.signIn(page, 'bidder', 'Ann');

  await post(`/shows/${show.id}/next`, {});
  await page.click(b.at('buy-now'));
  await page.click(b.at('yes'));
  const [checkout] = await Promise.all([context.waitForEvent('page'), page.click(`${b.at('celebration')} ${b.at('checkout')}`)]);
  await checkout.waitForURL(`**/checkout/${lots[0].id}`);
  await checkout.close();

  await post(`/shows/${show.id}/next`, { after: lots[0].id });
  await page.waitForSelector(`${b.at('room')}[data-lot="${lots[1].id}"]`);
  await act.tap({ page });
  await standing(page, 'leading');
  await page.goto(`${cluster.base(node())}/a/${lots[1].id}`);
  await page.waitForURL(`**/s/${show.id}`);
  await standing(page, 'leading');
  await post(`/auctions/${lots[1].id}/cancel`, { reason: 'Chipped' });
  await page.waitForSelector(`${b.at('outcome')}[data-outcome=cancelled]`);
  await post(`/shows/${show.id}/end`, {});
  await page.waitForSelector(`${b.at('show-ended')} a[href="/checkout/${lots[0].id}"]`);
  await b.shot(page, 'room-ended-en-390');
  assert.deepEqual(errors, []);
  await context.close();
});
