// A three-lot show on a real cluster. The seller runs it from the studio, one shopper uses a phone and the other only a keyboard,
// the leader of the second lot's shard is killed during bidding, and one order goes from checkout to delivery.
// Every screenshot is checked with axe. docs/img/show.webp combines `live-show-studio` and `live-show-room-phone`.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as orders from './lib/orders.mjs';
import * as act from './lib/people.mjs';
import { installCamera, photo, showPot } from './lib/pottery.mjs';
import * as studio from './lib/studio.mjs';

const FIRST_LOAD_MAX_BYTES = 100_000;
/** Nobody is connected to this node, so a new socket or WHEP session cannot be blamed on its death. */
const DOOMED_NODE = 2;
const [JAR, VASE, BOWL] = ['White porcelain moon jar', 'Celadon maebyeong vase', 'Amber glaze tea bowl'];

let cluster;
let chrome;

before(
  async () => {
    [chrome, cluster] = await Promise.all([b.launch(), startCluster('live-show')]);
  },
  { timeout: 90_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

const url = (node, path) => cluster.base(act.node(cluster, node)) + path;

/** Counts the connections that a page opens from now on. */
function countConnections({ page }) {
  const counts = { sockets: 0, whep: 0, whip: 0 };
  page.on('websocket', () => {
    counts.sockets += 1;
  });
  page.on('response', (response) => {
    const kind = /^\/(whep|whip)\//.exec(new URL(response.url()).pathname)?.[1];
    if (kind && response.status() === 201) counts[kind] += 1;
  });
  return counts;
}

/** The gzipped size of the scripts that a new visitor has downloaded once the page is idle. */
async function firstLoadBytes(path, ready) {
  const { page, context } = await b.person(chrome, { lang: 'ko', width: 390, height: 844 });
  const scripts = [];
  page.on('response', (response) => response.url().endsWith('.js') && scripts.push(response.body()));
  await page.goto(url(1, path));
  await page.waitForSelector(ready);
  await page.waitForLoadState('networkidle');
  const bodies = await Promise.all(scripts);
  await context.close();
  assert.ok(bodies.length >= 3, 'the entry point, the strings and the page were loaded');
  return bodies.reduce((sum, body) => sum + gzipSync(body).length, 0);
}

/** Signs in, then opens the show again, so that the counts cover the whole visit. */
async function enterLobby(shopper, node, show, name) {
  await shopper.page.goto(url(node, `/s/${show}`));
  await b.signIn(shopper.page, 'bidder', name);
  await shopper.page.waitForSelector('#chat-text');
  await shopper.page.goto('about:blank');
  const counts = countConnections(shopper);
  await shopper.page.goto(url(node, `/s/${show}`));
  await shopper.page.waitForSelector(`${b.at('room')}[data-show=upcoming] ${b.at('up-next')}`);
  return counts;
}

async function videoAdvances({ page }) {
  await page.waitForSelector(b.at('video'));
  const least = (await b.frames(page)) + 5;
  await page.waitForFunction(
    (frames) => document.querySelector('[data-testid=video]').getVideoPlaybackQuality().totalVideoFrames >= frames,
    least,
  );
}

async function startLot(seller, shoppers, title, pot) {
  const lot = await seller.page.getAttribute(studio.row(title), 'data-lot');
  await showPot(seller.page, pot);
  await act.start(seller, 'next-lot');
  await Promise.all(
    [seller, ...shoppers].map(({ page }) => page.waitForSelector(`[data-lot="${lot}"][data-phase=live]`)),
  );
  await Promise.all(shoppers.map(videoAdvances));
  return lot;
}

const bidByKeyboard = ({ page }) => b.press(page, `${b.at('bid-now')}[aria-disabled=false]`);
const hasStanding = ({ page }, standing) => page.waitForSelector(`${b.at('leader')}[data-standing=${standing}]`);

async function expectResult(everyone, outcome, winner, price) {
  const wonBy = winner ? `[data-winner=${await act.guestId(winner)}]` : '';
  for (const { page } of everyone) {
    const result = page.locator(`${b.at('outcome')}[data-outcome=${outcome}]${wonBy}`);
    await result.waitFor({ timeout: 90_000 });
    if (price) assert.equal(await result.locator(b.at('price')).getAttribute('data-minor'), String(price));
  }
}

async function prepareShow(seller) {
  await installCamera(seller.page);
  await act.createLedBy(cluster, seller, DOOMED_NODE, { title: VASE, seconds: 600, buyNow: '90,000' });
  const vase = new URL(seller.page.url()).pathname.split('/').at(-1);
  await seller.page.setInputFiles(b.at('add-goods'), await photo(seller.page, 'vase'));
  await seller.page.waitForSelector(`${b.at('goods')}[data-ready="1"]`, { timeout: 60_000 });
  const show = await studio.createShow(cluster, seller, 'Friday night Korean ceramics');
  await seller.page.click(b.at('add-lot'));
  await seller.page.click('[data-mode=full]');
  await seller.page.selectOption('#f-currency', 'KRW');
  await seller.page.click('[data-mode=drafts]');
  await seller.page.click(`[data-draft="${vase}"] button`);
  await seller.page.waitForSelector(studio.row(VASE));
  await seller.page.keyboard.press('Escape');
  await studio.quickAdd(seller, { title: JAR, price: '10,000', seconds: 120, photo: await photo(seller.page, 'jar') });
  await seller.page.click(`${studio.row(JAR)} [data-action=first]`);
  await seller.page.waitForSelector(`${b.at('up-next')}:has-text("${JAR}")`);
  return show;
}

async function followOrder(seller, buyerPage, lot) {
  await orders.checkOut(buyerPage);
  await orders.step(buyerPage, 'report_payment');
  await seller.page.goto(url(1, '/studio'));
  await seller.page.waitForSelector(`[data-auction="${lot}"][data-status=payment_reported]`);
  await b.shot(seller.page, 'live-show-studio-home');
  await seller.page.click(`[data-auction="${lot}"] a`);
  await orders.awaitStatus(seller.page, 'payment_reported');
  assert.match(await seller.page.textContent('main'), new RegExp(orders.ADDRESS.line1));
  await orders.step(seller.page, 'confirm_payment');
  await orders.step(seller.page, 'ship');
  await orders.awaitStatus(buyerPage, 'shipped');
  assert.match(await buyerPage.textContent('main'), /6889-1234-5678/);
  await b.shot(buyerPage, 'live-show-order-phone');
  await orders.step(buyerPage, 'confirm_delivery');
  await orders.awaitStatus(seller.page, 'delivered');
}

test(
  'a three-lot show keeps its audience through a leader failure, and an order is delivered',
  { timeout: 420_000 },
  async (t) => {
    const seller = await b.person(chrome, { width: 1440, height: 900 });
    const mina = await b.person(chrome, { lang: 'ko', width: 390, height: 844 });
    const tom = await b.person(chrome, { width: 1440, height: 900 });
    const [shoppers, everyone] = [
      [mina, tom],
      [seller, mina, tom],
    ];
    const show = await prepareShow(seller);
    for (const [path, ready] of [
      ['/', 'main h1'],
      [`/s/${show}`, b.at('up-next')],
    ]) {
      const bytes = await firstLoadBytes(path, ready);
      t.diagnostic(`${path} loads ${bytes} bytes of gzipped JavaScript`);
      assert.ok(bytes < FIRST_LOAD_MAX_BYTES, `${path}: ${bytes} bytes`);
    }

    const connections = [
      countConnections(seller),
      await enterLobby(mina, 3, show, 'Mina'),
      await enterLobby(tom, 1, show, 'Tom'),
    ];
    await b.shot(mina.page, 'live-show-lobby-phone');
    await act.onAir(seller, 'camera');
    await Promise.all(shoppers.map(videoAdvances));
    await studio.quickAdd(seller, {
      title: BOWL,
      price: '5,000',
      seconds: 10,
      photo: await photo(seller.page, 'bowl'),
    });
    await act.say(seller, 'Welcome! Three pieces tonight, starting with the moon jar.');
    await act.say(tom, 'Any chips on the rim?');
    await act.say(mina, '달항아리 기다렸어요!');
    await act.chatHas(everyone, '달항아리');
    await seller.page.waitForSelector(`${studio.row(BOWL)} .photo.there`, { timeout: 60_000 });

    // The first lot closes by the clock, which large raises cut to its last seconds.
    const jar = await startLot(seller, shoppers, JAR, 'jar');
    await act.tap(mina);
    await hasStanding(mina, 'leading');
    await tom.page.waitForSelector(`${b.at('room')}[data-bids="1"]`);
    await bidByKeyboard(tom);
    await act.everyoneSees(everyone, 11_000);
    await hasStanding(mina, 'outbid');
    await studio.onOneScreen(seller.page, ['.camera', '#chat-text', '[data-verb=pause]']);
    await studio.onOneScreen(mina.page, ['#chat-text', b.at('bid-now'), b.at('countdown')]);
    await Promise.all([
      b.shot(seller.page, 'live-show-studio'),
      b.shot(mina.page, 'live-show-room-phone'),
      b.shot(tom.page, 'live-show-room'),
    ]);
    await act.everyoneSees(everyone, await act.custom(mina, 22_000));
    await bidByKeyboard(tom);
    await act.everyoneSees(everyone, 23_000);
    await act.everyoneSees(everyone, await act.custom(mina, 46_000));
    await bidByKeyboard(tom);
    await act.everyoneSees(everyone, 47_000);
    await act.custom(mina, 94_000);
    await expectResult(everyone, 'sold', mina, 94_000);
    await b.shot(mina.page, 'live-show-won-phone');
    await mina.page.click(`.room-dock ${b.at('checkout')}`);
    await mina.page.waitForSelector(`${b.at('checkout-sheet')} #address-country`);
    await b.shot(mina.page, 'live-show-checkout-phone');
    await mina.page.keyboard.press('Escape');
    await mina.page.waitForSelector(b.at('checkout-sheet'), { state: 'detached' });

    // The second lot loses its leader between two bids.
    const vase = await startLot(seller, shoppers, VASE, 'vase');
    await bidByKeyboard(tom);
    await hasStanding(tom, 'leading');
    await mina.page.waitForSelector(`${b.at('room')}[data-bids="1"]`);
    const { shard } = await cluster.api(act.node(cluster, 1), `/api/v1/auctions/${vase}`);
    const { shards } = await cluster.api(act.node(cluster, 1), '/api/v1/cluster');
    assert.equal(shards.find(({ id }) => id === shard).leader, DOOMED_NODE);
    await cluster.kill(act.node(cluster, DOOMED_NODE));
    await act.tap(mina);
    await act.everyoneSees(everyone, 11_000);
    await hasStanding(tom, 'outbid');
    await b.press(tom.page, b.at('buy-now'));
    await b.press(tom.page, b.at('yes'));
    await expectResult(everyone, 'sold', tom, 90_000);

    // The third lot lasts 10 s and gets no bid.
    const bowl = await startLot(seller, shoppers, BOWL, 'bowl');
    await expectResult(everyone, 'unsold');
    await act.say(seller, 'Thanks for coming!');
    await act.chatHas(everyone, 'Thanks for coming!');
    await act.chatHas(everyone, 'Any chips on the rim?');
    await Promise.all(shoppers.map(videoAdvances));
    await seller.page.click(b.at('end-show'));
    await seller.page.click(b.at('yes'));
    await Promise.all(shoppers.map(({ page }) => page.waitForSelector(b.at('show-ended'))));
    await seller.page.waitForSelector(`${b.at('show-summary')}:has-text("2 lots sold · ₩184,000")`);
    const { lots } = await cluster.api(act.node(cluster, 3), `/api/v1/shows/${show}`);
    assert.deepEqual(
      lots.map(({ auction, outcome }) => [auction, outcome]),
      [
        [jar, 'sold'],
        [vase, 'sold'],
        [bowl, 'unsold'],
      ],
    );
    const viewer = { sockets: 1, whep: 1, whip: 0 };
    assert.deepEqual(connections, [{ sockets: 0, whep: 0, whip: 1 }, viewer, viewer]);

    await mina.page.click(`${b.at('show-ended')} ${b.at('checkout')}`);
    await followOrder(seller, mina.page, jar);
    assert.deepEqual(
      everyone.flatMap(({ errors }) => errors),
      [],
    );
  },
);
