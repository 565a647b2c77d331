// The page in a crowd: a spectator makes no request when a lot starts or closes, and waits for an overloaded edge. The
// viewers of `chaos bench overload` assume the requests that are counted here.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { eventually } from './lib/eventually.mjs';
import { stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS } from './lib/orders.mjs';
import * as act from './lib/people.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const forward = (to, frame) => frame && to.send(JSON.stringify(frame));

const stage = stageWithProvider('crowd', { RUSHROOM_PAYMENTS_PROVIDER: 'direct' });
const { url, member, post } = shopOf(stage, 'crowd');
const options = { timeout: 120_000 };
/** Longer than any delay by which the page spreads a crowd's requests. */
const SPREAD_MS = 2_500;
const BUSY_MS = 1_200;
const BUSY = { type: '/problems/busy', code: 'busy', title: '', ko: '', status: 503, retry_after_ms: BUSY_MS };
const LOT = {
  title: 'Tea bowl',
  currency: 'KRW',
  start_price: 10_000,
  buy_now: 20_000,
  increments: [[0, 1_000]],
  duration_ms: 600_000,
  guests: true,
};

async function sellerWithShipping(name) {
  const seller = await member(name);
  const shipping = [{ currency: 'KRW', fee: 3_000, additional_fee: 500 }];
  await post(seller, '/me/seller-settings', { shipping, payment_instructions: 'Bank 123' }, 'PUT');
  return seller;
}

async function liveLot(seller) {
  const { id } = await post(seller, '/auctions', LOT);
  await post(seller, `/auctions/${id}/start`);
  return id;
}

/** Passes a page's sockets through. `up` may change a frame that the page sends, or drop it by returning nothing. */
async function proxy({ page }, { up = (frame) => frame } = {}) {
  const sockets = [];
  await page.routeWebSocket(/\/ws(\?|$)/, (socket) => {
    const server = socket.connectToServer();
    socket.onMessage((text) =>
      forward(
        server,
        up(JSON.parse(text), (reply) => forward(socket, reply)),
      ),
    );
    server.onMessage((text) => socket.send(text));
    sockets.push(socket);
  });
  return sockets;
}

/** Opens a room, and counts every HTTP request that the page makes after it has loaded. */
async function spectate(who, path, frames) {
  const sockets = await proxy(who, frames);
  await who.page.goto(url(path));
  await who.page.waitForSelector(b.at('room'));
  await who.page.waitForLoadState('networkidle');
  const requests = [];
  who.page.on('request', (request) => requests.push(new URL(request.url()).pathname));
  return { ...who, sockets, requests };
}

/** Asserts that these pages come to show `selector` without a request. */
async function expectNoRequest(moment, spectators, selector) {
  for (const { page } of spectators) await page.waitForSelector(selector);
  await spectators[0].page.waitForTimeout(SPREAD_MS);
  for (const { requests } of spectators) assert.deepEqual(requests, [], moment);
}

async function reconnect({ sockets }) {
  const count = sockets.length;
  await sockets.at(-1).close({ code: 4408 });
  await eventually('the page has reconnected', () => sockets.length > count, Boolean, 20_000);
}

const TERMS = `${b.at('room')}[data-phase=live] ${b.at('terms-line')}:has-text("₩3,000")`;

test('a spectator makes no request at the start, a reconnect or the close of an auction', options, async () => {
  const [seller, buyer] = [await sellerWithShipping('sora'), await member('bea')];
  const { id } = await post(seller, '/auctions', LOT);
  await post(seller, `/auctions/${id}/schedule`, { start_at_ms: Date.now() + 3_600_000 });
  const crowd = [
    await spectate(await member('max'), `/a/${id}`),
    await spectate(await b.person(stage.chrome), `/a/${id}`),
  ];

  await post(seller, `/auctions/${id}/start`);
  await post(buyer, `/auctions/${id}/bids`, { amount: 15_000, max: true });
  await expectNoRequest('start', crowd, TERMS);
  await Promise.all(crowd.map(reconnect));
  await expectNoRequest('reconnect', crowd, `${b.at('link')}[data-link=open]`);

  const bidder = await spectate(buyer, `/a/${id}`);
  assert.match(await bidder.page.textContent(b.at('maximum')), /15,000/);
  await post(buyer, `/auctions/${id}/bids`, { amount: 20_000 });
  await expectNoRequest('close', crowd, b.at('outcome'));
  await bidder.page.waitForSelector(b.at('receipt'));
  await crowd[1].page.click(b.at('show-receipt'));
  assert.match(await crowd[1].page.textContent(b.at('receipt')), /20,000/);
  assert.deepEqual(crowd[1].requests, [`/api/v1/auctions/${id}/receipt`]);

  const cancelled = await liveLot(seller);
  const late = await spectate(await b.person(stage.chrome), `/a/${cancelled}`);
  await post(seller, `/auctions/${cancelled}/cancel`, { reason: 'Chipped' });
  await expectNoRequest('cancellation', [late], `${b.at('why')}:has-text("Chipped")`);
  await leave(seller, buyer, late, ...crowd);
});

test('a spectator of a show makes no request from its first lot to its end', options, async () => {
  const [seller, buyer] = [await sellerWithShipping('sue'), await member('ben')];
  const show = await post(seller, '/shows', { title: 'Bowls' });
  const [first, copy] = [(await post(seller, '/auctions', LOT)).id, (await post(seller, '/auctions', LOT)).id];
  await post(seller, `/shows/${show.id}/lot-batches`, {
    lots: [{ auction: first }, { auction: copy, media_of: first }],
  });
  const path = `/s/${show.id}?panel=details`;
  const crowd = [await spectate(await member('mia'), path), await spectate(await b.person(stage.chrome), path)];

  await post(seller, `/shows/${show.id}/next`, { after: null });
  await post(buyer, `/auctions/${first}/bids`, { amount: 10_000 });
  await expectNoRequest('start', crowd, TERMS);
  await Promise.all(crowd.map(reconnect));
  await expectNoRequest('reconnect', crowd, `${b.at('link')}[data-link=open]`);
  await post(buyer, `/auctions/${first}/bids`, { amount: 20_000 });
  await expectNoRequest('close', crowd, b.at('outcome'));
  await post(seller, `/shows/${show.id}/next`, { after: first });
  await expectNoRequest('start of a copy', crowd, TERMS);
  await post(seller, `/auctions/${copy}/cancel`, { reason: 'Chipped' });
  await post(seller, `/shows/${show.id}/end`);
  await expectNoRequest('end', crowd, b.at('show-ended'));
  await leave(seller, buyer, ...crowd);
});

function assertPatient(times, what) {
  assert.ok(times.length > 1, `${what} was repeated`);
  times.slice(1).forEach((at, n) => assert.ok(at - times[n] >= BUSY_MS, `${what} came after ${at - times[n]} ms`));
}

test('a shopper sees "Joining…" while the edge sheds requests, upgrades and joins', options, async () => {
  const seller = await member('sol');
  const id = await liveLot(seller);
  const shopper = await b.person(stage.chrome, { lang: 'ko', width: 390, height: 844 });
  const { page } = shopper;
  const [upgrades, joins] = [[], []];
  await page.route(/\/api\/|\/ws(\?|$)/, (route) =>
    upgrades.length < 3
      ? route.fulfill({ status: 503, json: BUSY, headers: { 'Retry-After': '2' } })
      : route.fallback(),
  );
  await page.exposeFunction('noteUpgrade', (host) => upgrades.push({ at: performance.now(), host }));
  await proxy(shopper, {
    up: (frame, reply) =>
      frame.t === 'join' && joins.push(performance.now()) < 3
        ? void reply({ t: 'problem', a: id, problem: BUSY })
        : frame,
  });
  // Playwright cannot refuse an upgrade, but the edge does refuse one for a path that it lacks.
  await page.addInitScript(() => {
    let tries = 0;
    window.WebSocket = new Proxy(window.WebSocket, {
      construct(Socket, [address]) {
        void window.noteUpgrade(new URL(address).host);
        return new Socket((tries += 1) < 3 ? `${address}/refused` : address);
      },
    });
    const texts = new Set();
    window.texts = texts;
    const record = () => texts.add(document.querySelector('.room-loading')?.innerText.replace(/\s+/g, ' '));
    new MutationObserver(record).observe(document, { subtree: true, childList: true, characterData: true });
  });
  await page.goto(url(`/a/${id}`));
  await page.waitForSelector('.room-loading h1:has-text("입장하는 중…")');
  await page.waitForSelector(`${b.at('room')}[data-phase=live] ${b.at('link')}[data-link=open]`);
  assertPatient(
    upgrades.map(({ at }) => at),
    'the upgrade',
  );
  assertPatient(joins, 'the join');
  assert.equal(new Set(upgrades.map(({ host }) => host)).size, 1);
  const texts = await page.evaluate(() => [...window.texts].filter(Boolean));
  assert.deepEqual(
    texts.filter((text) => !text.startsWith('입장하는 중…') || /다시|끊/.test(text)),
    [],
  );
  await leave(seller, shopper);
});

test('a checkout that is shed keeps its form, says so, and goes through', options, async () => {
  const [seller, buyer] = [await sellerWithShipping('sid'), await member('bart')];
  const id = await liveLot(seller);
  await post(buyer, `/auctions/${id}/bids`, { amount: 20_000 });
  const { page } = buyer;
  await page.goto(url(`/a/${id}`));
  await page.click('[data-step=checkout]');
  const attempts = [];
  let isBusy = true;
  await page.route('**/api/v1/orders/*/checkout', (route) => {
    attempts.push(performance.now());
    return isBusy ? route.fulfill({ status: 503, json: BUSY }) : route.fallback();
  });
  await page.selectOption('#address-country', 'KR');
  for (const [field, value] of Object.entries(ADDRESS)) await page.fill(`#address-${field}`, value);
  await page.click(`${b.at('checkout')} button[type=submit]`);
  assert.match(await page.textContent(b.at('site-busy')), /busy. Retrying/);
  assert.equal(await page.inputValue('#address-line1'), ADDRESS.line1);
  await b.shot(page, 'crowd-checkout-en');
  isBusy = false;
  await page.waitForSelector(`${b.at('order-page')}[data-state=awaiting_payment]`);
  assertPatient(attempts, 'the checkout');
  await leave(seller, buyer);
});

test('a lost chat message is sent again, and its sender is told if it never arrives', options, async () => {
  const seller = await member('sky');
  const id = await liveLot(seller);
  let losses = 1;
  const sender = await spectate(await member('cleo', { width: 390, height: 844 }), `/a/${id}`, {
    up: (frame) => (frame.t === 'chat' && (losses -= 1) >= 0 ? undefined : frame),
  });
  await seller.page.goto(url(`/a/${id}`));
  await act.say(sender, 'Lost once');
  await seller.page.waitForSelector('.said:has-text("Lost once")');
  losses = Infinity;
  await act.say(sender, 'Lost for good');
  await sender.page.locator('#chat-text').blur();
  const failed = await sender.page.waitForSelector(`${b.at('chat-failed')}:has-text("Not sent")`, { timeout: 30_000 });
  assert.equal(
    await failed.evaluate((line) => getComputedStyle(line).opacity),
    '1',
    'it does not fade like the others',
  );
  await b.shot(sender.page, 'crowd-chat-en-390');
  losses = 0;
  await sender.page.click(b.at('chat-retry'));
  await sender.page.waitForSelector(`${b.at('chat-failed')}, ${b.at('chat-sending')}`, { state: 'detached' });
  await seller.page.waitForSelector('.said:has-text("Lost for good")');
  assert.deepEqual(await seller.page.locator('.said').allTextContents(), ['Lost once', 'Lost for good']);
  await leave(seller, sender);
});
