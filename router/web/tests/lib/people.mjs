// What people do in a show: a seller makes an auction and goes on air, bidders come in and bid, all of them look.
import assert from 'node:assert/strict';
import * as b from './browser.mjs';
import { eventually } from './eventually.mjs';

export const node = (cluster, id) => cluster.nodes().find((n) => n.id === id);

/** Fills in the studio's form and creates the auction; gives it as the API has it. */
export async function create(cluster, seller, { title, seconds, buyNow, approval, rung, preset = 'rush', level = 'anyone' }) {
  await seller.page.goto(`${cluster.base(node(cluster, 1))}/studio?new=listing`);
  await seller.page.waitForSelector('#f-title, #signin-seller');
  if (await seller.page.$('#signin-seller')) await b.signIn(seller.page, 'seller', 'Sora');
  await seller.page.fill('#f-title', title);
  await seller.page.selectOption('#f-currency', 'KRW');
  await seller.page.selectOption('#f-duration', String(seconds * 1000));
  await seller.page.fill('#f-start', '10,000');
  await seller.page.fill('#f-step', '1000');
  await seller.page.check(`input[name=preset][value=${preset}]`);
  if (buyNow) await seller.page.fill('#f-buyNow', buyNow);
  if (rung) {
    await seller.page.click(b.at('rung'));
    await seller.page.fill('input[name=from-0]', rung[0]);
    await seller.page.fill('input[name=step-0]', rung[1]);
  }
  await seller.page.selectOption('select[name=bidder_level]', level);
  if (approval) await seller.page.check('input[name=approval]');
  await seller.page.click('form.form button[type=submit]');
  await seller.page.waitForSelector(b.at('console'));
  const id = new URL(seller.page.url()).pathname.split('/').at(-1);
  return cluster.api(node(cluster, 1), `/api/v1/auctions/${id}`, { headers: await asSeller(seller) });
}

/** Starts the auction or, with `next-lot`, a show's next lot. Confirms if the studio warns that there is no video. */
export async function start({ page }, button = 'start') {
  await page.click(b.at(button));
  if (await page.$(b.at('no-video'))) await page.click(b.at('yes'));
}

/** Has it start by itself, at a full minute on this machine's clock: the form takes no others. */
export async function startAt({ page }, at) {
  await page.click(b.at('schedule'));
  await page.fill('#start-at', new Date(at - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 16));
  await page.click('.schedule button[type=submit]');
  await page.waitForSelector(`${b.at('console')}[data-phase=scheduled]`);
}

/** What proves a page's seller, with or without an account, in a call of a test's own. */
export async function asSeller({ page }) {
  const token = await page.evaluate(() => JSON.parse(localStorage.getItem('rushroom.account') ?? localStorage.getItem('rushroom.session.seller')).token);
  return { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
}

/** The id of the guest who bids in a page. */
export const guestId = ({ page }) => page.evaluate(() => JSON.parse(localStorage.getItem('rushroom.session.bidder')).user.id);

/** Creates an auction on a shard that `leader` leads, and whose preferred leader it is. */
export async function createLedBy(cluster, seller, leader, options) {
  const shard = await eventually(`node ${leader} leads a shard`, async () => {
    const { shards } = await cluster.api(node(cluster, 1), '/api/v1/cluster');
    return shards.find((s) => s.id > 0 && s.leader === leader && s.replicas[0] === leader);
  });
  // The form would put it on the seller's shard.
  await seller.page.route('**/api/v1/auctions', (route) => route.continue({ url: `${route.request().url()}?shard=${shard.id}` }));
  const auction = await create(cluster, seller, options);
  await seller.page.unroute('**/api/v1/auctions');
  assert.equal(auction.shard, shard.id);
  return auction;
}

/** On air with a source of the studio: `test`, `camera` or `screen`. */
export async function onAir(seller, source = 'test') {
  await seller.page.click(`[data-source=${source}]`);
  await seller.page.click(b.at('go-live'));
  await seller.page.waitForSelector(`${b.at('air')}[data-air=live]`);
}

/** Into a room at the node `where`, signed in as a bidder: by `name`, unless they are known there. */
export async function enter(cluster, viewer, where, auction, name) {
  await viewer.page.goto(`${cluster.base(where)}/a/${auction.id}`);
  await viewer.page.waitForSelector(`${b.at('room')}[data-phase=live]`);
  if (await viewer.page.$(b.at('room-signin'))) await b.signIn(viewer.page, 'bidder', name);
  await viewer.page.waitForSelector(b.at('bid-now'));
  await viewer.page.waitForSelector(`${b.at('link')}[data-link=open]`);
}

/** Opens a show at the node `where`, and signs in as `name` unless already signed in. */
export async function enterShow(cluster, viewer, where, show, name) {
  await viewer.page.goto(`${cluster.base(where)}/s/${show.id}`);
  await viewer.page.waitForSelector(`${b.at('room')}[data-show]`);
  if (await viewer.page.$(b.at('room-signin'))) await b.signIn(viewer.page, 'bidder', name);
  await viewer.page.waitForSelector('#chat-text');
}

/** Brings the room's details on screen. Only a wide stand-alone room shows them from the start. */
export async function details({ page }) {
  await page.waitForSelector(b.at('room'));
  if (!(await page.$(`${b.at('technical')}, .room-side:not(:has(.tabs))`))) {
    if (!(await page.$(b.at('open-details')))) await page.click(b.at('room-menu'));
    await page.click(b.at('open-details'));
  }
  await page.waitForSelector(b.at('technical'));
}

/** One tap on 'bid the next amount'; gives the amount. */
export async function tap(viewer) {
  const button = viewer.page.locator(`${b.at('bid-now')}[data-state=ready]`);
  await button.waitFor();
  const amount = Number(await button.getAttribute('data-minor'));
  await button.click();
  return amount;
}

/** Types a custom bid or, with `max`, a max bid. Confirms a large amount, but leaves the question about buying now open. */
export async function custom({ page }, amount, { max = false } = {}) {
  await page.waitForSelector(`${b.at('bid-now')}${max ? ':not([data-state=busy])' : '[data-state=ready]'}`);
  if (!(await page.isVisible('#amount'))) await page.click(b.at('custom-bid'));
  await page.setChecked('#max', max);
  await page.fill('#amount', String(amount));
  await page.press('#amount', 'Enter');
  await page.waitForFunction(() => !document.querySelector('#amount')?.value || document.querySelector('#amount-error, [role=alertdialog]'));
  if (await page.$(b.at('large-bid'))) await page.click(b.at('yes'));
  return amount;
}

/** A line in the chat. */
export async function say({ page }, text) {
  await page.fill('#chat-text', text);
  await page.press('#chat-text', 'Enter');
}

/** Until `text` stands in everybody's chat; `has` false: in nobody's. */
export const chatHas = (people, text, has = true) => Promise.all(people.map(({ page }) => page.waitForFunction(([text, has]) => (
  document.querySelector('[data-testid=chat]').textContent.includes(text) === has), [text, has])));

export const everyoneSees = (people, amount) => Promise.all(people.map((p) => b.awaitPrice(p.page, amount)));

/** The end as each page tells it: outcome, winner, price, and its headline. */
export async function outcomes(people) {
  return Promise.all(people.map(async ({ page }) => {
    const told = page.locator(b.at('outcome'));
    await told.waitFor({ timeout: 60_000 });
    return {
      outcome: await told.getAttribute('data-outcome'),
      winner: await told.getAttribute('data-winner'),
      price: Number(await told.locator(b.at('price')).getAttribute('data-minor')),
      headline: await told.locator('h2').textContent(),
    };
  }));
}

/** Frames are decoded and the counter that is drawn in them goes up. */
export async function pictureMoves(viewer, what) {
  const before = await b.frames(viewer.page);
  const first = await b.awaitCounterAbove(viewer.page, 0);
  const next = await b.awaitCounterAbove(viewer.page, first);
  const now = await b.frames(viewer.page);
  assert.ok(now > before, `${what}: decoded frames grow (${before} to ${now})`);
  return { first, next, frames: now };
}
