// What a page costs: its requests, sockets and frames at load, while idle, in a busy room and at the close.
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import * as browser from './lib/browser.mjs';
import { signInAs, stageWithProvider } from './lib/oidc.mjs';
import * as act from './lib/people.mjs';
import { shopOf } from './lib/shop.mjs';

const stage = stageWithProvider('traffic', {});
/** Pings that a connection sends before it slows down to the idle interval. */
const FIRST_PINGS = 8;
const IDLE_PING_MS = 19_000;

/** Records a page's API requests, its sockets and the frames that it sends. */
function record(page) {
  const traffic = { requests: [], sockets: 0, sent: [], events: new EventEmitter() };
  page.on('request', (request) => {
    const { pathname } = new URL(request.url());
    if (/^\/(api|item-media)\//.test(pathname)) traffic.requests.push(pathname);
  });
  page.on('websocket', (socket) => {
    traffic.sockets += 1;
    socket.on('framesent', ({ payload }) => {
      traffic.sent.push(JSON.parse(String(payload)));
      traffic.events.emit('sent');
    });
  });
  return traffic;
}

async function untilPings(traffic, count) {
  while (traffic.sent.filter((frame) => frame.t === 'ping').length < count) await once(traffic.events, 'sent');
}

async function liveAuction(title) {
  const seller = await browser.person(stage.chrome);
  const auction = await act.create(stage.cluster, seller, { title, seconds: 600, buyNow: '900,000', preset: 'soft' });
  await act.start(seller);
  await seller.page.waitForSelector(`${browser.at('console')}[data-phase=live]`);
  await seller.context.close();
  return auction;
}

const post = (path, body, headers) =>
  stage.cluster.api(act.node(stage.cluster, 1), path, {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { 'Content-Type': 'application/json', ...headers },
  });

/** Signs in a guest, and returns a function that bids for them over HTTP. */
async function bidder(auction, name) {
  const { token } = await post('/api/v1/auth/guest', { name, role: 'bidder' });
  return (amount) =>
    post(
      `/api/v1/auctions/${auction.id}/bids`,
      { amount },
      { Authorization: `Bearer ${token}`, 'Idempotency-Key': `k${amount}` },
    );
}

test(
  'an idle room page has one socket and makes no request, and an onlooker never asks for the order',
  { timeout: 240_000 },
  async () => {
    const auction = await liveAuction('Quiet lot');
    const base = stage.cluster.base(act.node(stage.cluster, 1));
    const { page, context, errors } = await browser.person(stage.chrome);
    await page.goto(`${base}/me`);
    await signInAs(page, 'onlooker');
    await page.waitForSelector(browser.at('me-id'));
    await page.goto('about:blank');

    const traffic = record(page);
    const aboutAuction = () =>
      new Set(traffic.requests.filter((path) => path.includes(auction.id)).map((path) => path.split('/').at(-1)));
    await page.goto(`${base}/a/${auction.id}`);
    await page.waitForSelector(browser.at('watch'));
    await untilPings(traffic, FIRST_PINGS);
    assert.deepEqual(aboutAuction(), new Set());
    assert.deepEqual(
      traffic.sent.filter((frame) => frame.t === 'join'),
      [{ t: 'join', a: auction.id, mode: 'state', viewer_state: true }],
    );

    const [requests, sent] = [traffic.requests.length, traffic.sent.length];
    await untilPings(traffic, FIRST_PINGS + 2);
    assert.deepEqual(traffic.requests.slice(requests), []);
    const [first, second, ...rest] = traffic.sent.slice(sent);
    assert.deepEqual([first.t, second.t, rest], ['ping', 'ping', []]);
    assert.ok(second.c - first.c >= IDLE_PING_MS, `pings ${second.c - first.c} ms apart`);

    await (
      await bidder(auction, 'Buyer')
    )(900_000);
    await page.waitForSelector(browser.at('outcome'));
    while (!traffic.sent.some((frame) => frame.what === 'order')) await once(traffic.events, 'sent');
    assert.deepEqual(aboutAuction(), new Set());
    assert.equal(traffic.sockets, 1);
    assert.deepEqual(errors, []);
    await context.close();
  },
);

test("a guest's page makes no request about its user", { timeout: 120_000 }, async () => {
  const guest = await browser.person(stage.chrome);
  await act.create(stage.cluster, guest, { title: 'Guest lot', seconds: 600, preset: 'soft' });
  await guest.page.goto('about:blank');
  const traffic = record(guest.page);
  await guest.page.goto(stage.cluster.base(act.node(stage.cluster, 1)));
  while (!traffic.sent.some((frame) => frame.what === 'summary')) await once(traffic.events, 'sent');
  await untilPings(traffic, FIRST_PINGS);
  const aboutUser = traffic.requests.filter((path) => /\/me\/(activity|consents)/.test(path));
  assert.deepEqual(aboutUser, []);
  await guest.context.close();
});

test('the bid log offers the bids that state mode skipped', { timeout: 120_000 }, async () => {
  const auction = await liveAuction('Busy lot');
  const { page, context, errors } = await browser.person(stage.chrome);
  // However the bids are spread over batches, the page gets only the last of them, as in a much busier room.
  const last = 12;
  await page.routeWebSocket(/\/ws(\?|$)/, (socket) =>
    socket.connectToServer().onMessage((text) => {
      const message = JSON.parse(String(text));
      for (const state of (message.frames ?? []).filter((frame) => frame.t === 'state')) {
        state.events = state.events.filter((event) => event.ty !== 'bid' || event.price === 10_000 + last * 1_000);
      }
      socket.send(JSON.stringify(message));
    }),
  );
  await page.goto(`${stage.cluster.base(act.node(stage.cluster, 1))}/a/${auction.id}`);
  await page.waitForSelector('.log-open');
  const bidders = [await bidder(auction, 'Ann'), await bidder(auction, 'Bob')];
  for (let n = 1; n <= last; n += 1) await bidders[n % 2](10_000 + n * 1_000);
  await page.waitForSelector(`${browser.at('room')}[data-bids="${last}"]`);
  assert.equal(await page.locator('.log-bid').count(), 1);
  while ((await page.locator(browser.at('skipped')).count()) > 0) {
    const shown = await page.locator('.log-bid').count();
    await page.locator(browser.at('skipped')).first().press('Enter');
    await page.locator('.log-bid').nth(shown).waitFor();
  }
  assert.equal(await page.locator('.log-bid').count(), last);
  assert.deepEqual(errors, []);
  await context.close();
});

test('the home page makes no request per card', { timeout: 120_000 }, async () => {
  const auction = await liveAuction('Listed lot');
  const { page, context, errors } = await browser.person(stage.chrome);
  const traffic = record(page);
  await page.goto(stage.cluster.base(act.node(stage.cluster, 2)));
  await page.waitForSelector(`a[href="/a/${auction.id}"]`);
  await page.waitForResponse('**/api/v1/home');
  // The demo's cards have photos. The list names their files, so the page need not look up a cover.
  const lookups = traffic.requests.filter((path) => !/^\/item-media\/[^/]+\/[0-9a-f]{32}\/w\d+\.webp$/.test(path));
  assert.deepEqual([new Set(lookups), traffic.sockets], [new Set(['/api/v1/home', '/api/v1/site']), 0]);
  assert.deepEqual(errors, []);
  await context.close();
});

const PAGE_LOAD = JSON.parse(readFileSync(new URL('page-load.json', import.meta.url), 'utf8'));
const LOT = { title: 'Bowl', currency: 'KRW', start_price: 10_000, increments: [[0, 1_000]], duration_ms: 600_000 };
const sorted = (list) => list.map((item) => JSON.stringify(item, Object.keys(item).toSorted())).toSorted();

/** Records all that a page sends, in the form of `page-load.json`. The edge's `hello` denies that it is a demo. */
async function recordLoad(page, ids) {
  const load = { requests: [], sent: [], received: new Set(), events: new EventEmitter() };
  const generic = (text) => Object.entries(ids).reduce((all, [name, id]) => all.replaceAll(id, `{${name}}`), text);
  page.on('request', (request) => {
    const { pathname, search, protocol } = new URL(request.url());
    const isStatic = request.isNavigationRequest() || /^\/(assets\/|[^/]+\.\w+$)/.test(pathname);
    if (protocol !== 'http:' || isStatic) return;
    load.requests.push({ path: generic(pathname + search), token: 'authorization' in request.headers() });
  });
  await page.routeWebSocket(/\/ws(\?|$)/, (socket) => {
    const server = socket.connectToServer();
    socket.onMessage((text) => {
      const frame = JSON.parse(generic(text));
      load.sent.push(frame.token ? { ...frame, token: '{token}' } : frame);
      load.events.emit('sent');
      server.send(text);
    });
    server.onMessage((text) => {
      const frame = JSON.parse(text);
      for (const { t } of frame.frames ?? [frame]) load.received.add(t);
      socket.send(frame.t === 'hello' ? JSON.stringify({ ...frame, demo: false }) : text);
    });
  });
  return load;
}

// This comes last, because the home page would request its seller's photo.
test('a room page sends exactly what page-load.json lists', { timeout: 120_000 }, async () => {
  const shop = shopOf(stage, 'traffic');
  const seller = await shop.member('seller');
  const auction = await shop.post(seller, '/auctions', LOT);
  await shop.post(seller, `/auctions/${auction.id}/start`);
  const { page, context, errors, id } = await shop.member('viewer');
  await page.goto('about:blank');

  const load = await recordLoad(page, { auction: auction.id, seller: seller.id, user: id });
  await page.goto(shop.url(`/a/${auction.id}`));
  await page.waitForSelector(browser.at('watch'));
  // The first idle ping follows everything that the page does at load.
  await untilPings(load, FIRST_PINGS + 1);
  assert.deepEqual(sorted(load.requests), sorted(PAGE_LOAD.requests));
  assert.deepEqual(sorted(load.sent.filter((frame) => frame.t !== 'ping')), sorted(PAGE_LOAD.frames));
  for (const type of PAGE_LOAD.awaits) assert.ok(load.received.has(type), `no ${type} frame`);
  assert.deepEqual(errors, []);
  await context.close();
  await seller.context.close();
});
