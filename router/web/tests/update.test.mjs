// A page whose edge has a later release: it says so, reloads at a safe moment, and never shows a stale price.
// The later release is this one, with its `hello`, its headers and its frames rewritten on their way to the page.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import * as act from './lib/people.mjs';

const [EARLIER, LATER] = ['0.0.1', '999.0.0'];
const DRAINING = 4503;
/** The delay before an idle page's reload, which `Math.random` keeps at its minimum here, and a margin. */
const IDLE_MS = 8_000;
const SETTINGS = { RUSHROOM_AUTH_GUEST_SELLERS: 'true', RUSHROOM_CLUSTER_SHARDS: '2' };
const TIMEOUT = { timeout: 180_000 };

let cluster;
let chrome;

before(async () => ([chrome, cluster] = await Promise.all([b.launch(), startEmptyNode('update', SETTINGS)])), TIMEOUT);
afterEach((t) => b.wreckage(t));
after(async () => {
  await cluster?.stop();
  await chrome?.close();
});

const node = () => act.node(cluster, 1);

/** Opens a page behind a proxy. `edge` has the release that its responses state, and rewrites the server's frames. */
async function behindProxy(options) {
  const person = await b.person(chrome, options);
  const sockets = [];
  const edge = {
    release: EARLIER,
    rewrite: (text) => text,
    upgrade: async () => {
      edge.release = LATER;
      for (const socket of sockets.splice(0)) await socket.close({ code: DRAINING });
      await person.page.waitForSelector(b.at('update'));
    },
  };
  await person.page.addInitScript(() => (Math.random = () => 0));
  await person.page.route(
    ({ pathname }) => !pathname.startsWith('/assets/'),
    async (route) => {
      if (route.request().isNavigationRequest()) return route.fallback();
      const response = await route.fetch();
      return route.fulfill({ response, headers: { ...response.headers(), 'rushroom-release': edge.release } });
    },
  );
  const stated = (text) => text.replace(/"release":"[^"]+"/, `"release":"${edge.release}"`);
  await person.page.routeWebSocket(/\/ws(\?|$)/, (socket) => {
    sockets.push(socket);
    socket.connectToServer().onMessage((text) => socket.send(edge.rewrite(stated(text))));
  });
  return { ...person, edge };
}

async function assertStays({ page, loads }, why) {
  const loadsBefore = loads();
  await page.waitForTimeout(IDLE_MS);
  assert.equal(loads(), loadsBefore, why);
}

async function close(...people) {
  for (const { page, context, errors } of people) {
    assert.deepEqual(errors, []);
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await context.close();
  }
}

async function liveAuction(title) {
  const seller = await b.person(chrome);
  const auction = await act.create(cluster, seller, { title, seconds: 600 });
  await act.start(seller);
  return { seller, auction };
}

test('an outdated room reloads after its lot and its unsent message, three times at most', TIMEOUT, async () => {
  const { seller, auction } = await liveAuction('Moon jar');
  const ann = await behindProxy({ width: 390, height: 844 });
  await act.enter(cluster, ann, node(), auction, 'Ann');
  await ann.edge.upgrade();
  await b.shot(ann.page, 'update-room-en-390');
  await assertStays(ann, 'the lot is running');
  await b.awaitPrice(ann.page, await act.tap(ann));

  await ann.page.fill('#chat-text', 'Is there another?');
  const headers = await act.asSeller(seller);
  const body = JSON.stringify({ reason: 'It broke' });
  await cluster.api(node(), `/api/v1/auctions/${auction.id}/cancel`, { method: 'POST', headers, body });
  await ann.page.waitForSelector(`${b.at('room')}[data-phase=closed]`);
  await assertStays(ann, 'the message is not sent');

  // Each reload brings the old page again, as a load balancer may in a mixed cluster.
  await ann.page.fill('#chat-text', '');
  for (let reloads = 0; reloads < 3; reloads += 1) await ann.page.waitForEvent('load');
  await ann.page.waitForSelector(b.at('update'));
  await assertStays(ann, 'the tab has used up its reloads');
  await Promise.all([ann.page.waitForEvent('load'), ann.page.click(`${b.at('update')} .button`)]);
  assert.equal(await seller.page.locator(b.at('update')).count(), 0, "a page of the edge's own release");
  await close(seller, ann);
});

test('a frame without its price hides every amount, and reloads the page during the lot', TIMEOUT, async () => {
  const { seller, auction } = await liveAuction('Ink stone');
  const [ann, bob] = [await behindProxy({ lang: 'ko' }), await b.person(chrome)];
  await act.enter(cluster, ann, node(), auction, 'Ann');
  await act.enter(cluster, bob, node(), auction, 'Bob');
  await ann.edge.upgrade();
  // The page reloads only once it has its HTML, so this keeps it on the screen.
  const html = Promise.withResolvers();
  await ann.page.route(ann.page.url(), (route) => html.promise.then(() => route.fallback()));
  ann.edge.rewrite = (text) => text.replaceAll('"price":', '"amount_minor":');
  await act.custom(bob, 15_000);
  await ann.page.waitForSelector(`${b.at('price')}:text-is("—")`);
  assert.doesNotMatch(await ann.page.innerText(b.at('room')), /\d원/);
  await b.shot(ann.page, 'update-needed-ko-1280');

  ann.edge.rewrite = (text) => text;
  const reloaded = ann.page.waitForEvent('load');
  html.resolve();
  await reloaded;
  await ann.page.waitForSelector(`${b.at('price')}:has-text("15,000")`);
  await close(seller, ann, bob);
});

test('an edited form holds the reload', TIMEOUT, async () => {
  const sora = await behindProxy();
  await sora.page.goto(`${cluster.base(node())}/studio?new=listing`);
  await b.signIn(sora.page, 'seller', 'Sora');
  await sora.page.fill('#f-title', 'Tea bowl');
  await sora.edge.upgrade();
  await assertStays(sora, 'the form is not saved');
  await sora.page.fill('#f-title', '');
  await sora.page.waitForEvent('load');
  await close(sora);
});

test('a page without a socket learns of the update, and forgets it after a rollback', TIMEOUT, async () => {
  const tom = await behindProxy();
  await tom.page.goto(`${cluster.base(node())}/`);
  await tom.edge.upgrade();
  tom.edge.release = EARLIER;
  await tom.page.waitForSelector(b.at('update'), { state: 'detached' });
  await assertStays(tom, 'the edge is not newer');
  assert.equal(tom.loads(), 1);
  await close(tom);
});

test('a broadcasting seller is not interrupted', TIMEOUT, async () => {
  const seller = await behindProxy();
  await act.create(cluster, seller, { title: 'Brush stand', seconds: 600 });
  await act.onAir(seller);
  await seller.edge.upgrade();
  seller.page.on('dialog', (dialog) => seller.errors.push(dialog.type()));
  await assertStays(seller, 'the seller is on air');
  await b.shot(seller.page, 'update-studio-en-1280');
  await close(seller);
});
