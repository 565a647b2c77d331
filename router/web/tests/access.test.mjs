// The room for a screen reader, a keyboard and a thumb: announcements, the focus, overlaps and the swipe.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import * as act from './lib/people.mjs';
import { drag } from './lib/touch.mjs';

const OPTIONS = { timeout: 180_000 };
const DESKTOP = { width: 1366, height: 800 };
const PHONE = { width: 390, height: 760 };
const PHONES = [PHONE, { width: 360, height: 640 }, { width: 320, height: 568 }];
const BUY_NOW = 900_000;
const LOT = {
  currency: 'KRW',
  start_price: 10_000,
  increments: [[0, 1_000]],
  duration_ms: 600_000,
  buy_now: BUY_NOW,
  guests: true,
  rush: { cut_ppm_max: 500_000, cut_per_raise_ppm: 1_000_000, floor_ms: 10_000 },
};

let cluster;
let chrome;

const post = (path, body, headers) =>
  cluster.api(act.node(cluster, 1), `/api/v1${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { 'Content-Type': 'application/json', 'Idempotency-Key': randomUUID(), ...headers },
  });

/** Returns a function that posts as a new guest. */
async function guest(name, role = 'bidder') {
  const { token } = await post('/auth/guest', { name, role });
  return (path, body = {}) => post(path, body, { Authorization: `Bearer ${token}` });
}

/** Ann in the lobby of a new show with two lots. */
async function enterLobby(screen) {
  const seller = await guest('Sora', 'seller');
  const show = await seller('/shows', { title: 'Friday ceramics' });
  const lots = [];
  for (const title of ['Moon jar', 'Teapot']) {
    lots.push((await seller('/auctions', { ...LOT, title })).id);
    await seller(`/shows/${show.id}/lots`, { auction: lots.at(-1) });
  }
  const ann = await b.person(chrome, screen);
  await act.enterShow(cluster, ann, act.node(cluster, 1), show, 'Ann');
  const startLot = async (index) => {
    await seller(`/shows/${show.id}/next`, { after: lots[index - 1] });
    await ann.page.waitForSelector(`[data-lot="${lots[index]}"] ${b.at('bid-now')}`);
  };
  const rivalBids = async (name, amount, index = 0) => (await guest(name))(`/auctions/${lots[index]}/bids`, { amount });
  return { ann, page: ann.page, startLot, rivalBids, end: () => seller(`/shows/${show.id}/end`) };
}

async function leave({ errors, context }) {
  assert.deepEqual(errors, []);
  await context.close();
}

async function say(person, text) {
  await act.say(person, text);
  await person.page.waitForSelector(`${b.at('chat')} li:not(.unconfirmed):has-text("${text}")`);
  await person.page.locator('#chat-text').blur();
}

const announced = (page, text, scope = 'body') =>
  page.locator(`${scope} [aria-live=polite]`).getByText(text).first().waitFor({ state: 'attached' });

/** Runs in the page: returns those of `others` that `selector` overlaps at any point of its animations. */
function findOverlaps([selector, others]) {
  const element = document.querySelector(selector);
  const found = new Set();
  for (let percent = 0; percent < 100; percent += 1) {
    for (const animation of element.getAnimations())
      animation.currentTime = (animation.effect.getComputedTiming().endTime * percent) / 100;
    const own = element.getBoundingClientRect();
    if (percent === 50 && own.width === 0) throw new Error(`${selector} is not shown`);
    for (const other of others) {
      const { left, right, top, bottom } = document.querySelector(other).getBoundingClientRect();
      if (own.left < right && left < own.right && own.top < bottom && top < own.bottom) found.add(other);
    }
  }
  return [...found];
}

async function assertApartOnPhones(page, selector, others) {
  for (const size of PHONES.toReversed()) {
    await page.setViewportSize(size);
    await page.waitForFunction((height) => document.querySelector('.room').offsetHeight === height, size.height);
    assert.deepEqual(await page.evaluate(findOverlaps, [selector, others]), [], `${selector} at ${size.width} px`);
    const dock = await page.locator('.room-dock').boundingBox();
    assert.ok(dock.y + dock.height <= size.height, `the dock fits at ${size.width} px`);
  }
}

before(async () => {
  cluster = await startEmptyNode('access', { RUSHROOM_AUTH_GUEST_SELLERS: 'true', RUSHROOM_CLUSTER_SHARDS: '2' });
  chrome = await b.launch();
}, OPTIONS);
afterEach((t) => b.wreckage(t));
after(async () => {
  await cluster?.stop();
  await chrome?.close();
});

test('being outbid and each result are announced, and the focus survives a close', OPTIONS, async () => {
  const { ann, page, startLot, rivalBids, end } = await enterLobby(DESKTOP);
  await startLot(0);
  await b.press(page, b.at('bid-now'));
  await page.waitForSelector('[data-standing=leading]');
  await rivalBids('Bob', 11_000);
  await rivalBids('Cho', 12_000);
  await announced(page, /You’ve been outbid/);
  await rivalBids('Dan', BUY_NOW);
  await announced(page, /^Moon jar: Sold to Guest.* for ₩900,000$/);
  await page.waitForSelector('.room-dock:focus');

  await startLot(1);
  await announced(page, 'Bidding is open: Teapot');
  await page.waitForSelector(`${b.at('bid-now')}:focus`);
  await b.press(page, b.at('bid-now'));
  await page.waitForSelector(`${b.at('bid-now')}[data-state=leading]`);
  await b.press(page, b.at('buy-now'));
  await page.waitForSelector(b.at('yes'));
  await rivalBids('Eun', 13_000, 1);
  await announced(page, 'You’ve been outbid at ₩13,000.', 'dialog');
  await b.press(page, b.at('yes'));
  await announced(page, 'Teapot: You won for ₩900,000');
  await page.waitForSelector('.room-dock:focus');

  await page.focus('#chat-text');
  await end();
  await announced(page, 'This show has ended');
  assert.equal(await page.evaluate(() => document.activeElement.id), 'chat-text');
  await leave(ann);
});

test('a desktop has room for eight lines of chat, and opens the custom bid on demand', OPTIONS, async () => {
  const { ann, page, startLot } = await enterLobby(DESKTOP);
  await startLot(0);
  await say(ann, 'Hello');
  const list = await page.locator(b.at('chat')).boundingBox();
  const line = await page
    .locator(`${b.at('chat')} li`)
    .last()
    .boundingBox();
  assert.ok(list.height >= 8 * line.height, `${list.height} px for lines of ${line.height} px`);
  await b.shot(page, 'access-chat-en-1366');
  await b.press(page, b.at('custom-bid'));
  await page.waitForSelector('#amount:focus');
  await page.keyboard.type('15000');
  await page.keyboard.press('Enter');
  await page.waitForSelector(b.at('maximum'));
  await page.waitForSelector(`${b.at('custom-bid')}[aria-expanded=false]:focus`);
  await leave(ann);
});

for (const lang of ['en', 'ko']) {
  test(`on a phone nothing covers the video’s status or the max bid (${lang})`, OPTIONS, async () => {
    const { ann, page, startLot, rivalBids } = await enterLobby({ lang, ...PHONE });
    const overlay = ['.room-head', '.room-chat', '.room-rail', '.room-dock'];
    await assertApartOnPhones(page, b.at('lobby'), overlay);
    await b.shot(page, `access-lobby-${lang}-390`);
    await startLot(0);
    await act.custom(ann, 20_000, { max: true });
    await page.waitForSelector(b.at('maximum'));
    await assertApartOnPhones(page, '.veil-status', overlay);

    // The badge is shown for a moment only, so the test keeps a copy in its place.
    await page.evaluate(() => {
      const face = document.querySelector('.clock-face');
      new MutationObserver((_, observer) => {
        const badge = face.querySelector('.cut');
        if (!badge) return;
        observer.disconnect();
        face.append(Object.assign(badge.cloneNode(true), { id: 'kept-cut' }));
      }).observe(face, { childList: true });
    });
    await rivalBids('Bob', 11_000);
    await page.waitForSelector('#kept-cut', { state: 'attached' });
    await page.waitForSelector(`${b.at('cut-chip')}:not(#kept-cut)`, { state: 'detached' });
    const facts = ['maximum', 'leader', 'price', 'countdown', 'terms-line'].map(b.at);
    await assertApartOnPhones(page, '#kept-cut', [...facts, '.dock-item']);
    await page.locator('#kept-cut').evaluate((badge) => badge.style.setProperty('animation', 'none'));
    await b.shot(page, `access-cut-${lang}-390`);
    await leave(ann);
  });
}

test('a swipe starts on the chat or the dock, unless the chat can scroll that way', OPTIONS, async () => {
  const { ann, page, startLot } = await enterLobby(PHONE);
  await startLot(0);
  for (const word of ['WOW ', 'OMG ']) await say(ann, word.repeat(70).trim());
  /** Returns whether the room followed the finger. */
  const dragFrom = async (id, down) => {
    const { x, y, width, height } = await page.locator(b.at(id)).boundingBox();
    const touch = await page.evaluateHandle(() => ({
      hasMoved: new Promise((resolve) => {
        const report = () => resolve(document.querySelector('.room').style.translate !== '');
        addEventListener('touchend', report, { capture: true, once: true });
      }),
    }));
    await drag(ann, 0, down, { x: x + width / 2, y: y + height / 2 });
    return touch.evaluate(({ hasMoved }) => hasMoved);
  };
  for (const id of ['chat', 'price']) {
    const [hasMoved] = await Promise.all([dragFrom(id, -150), page.waitForResponse('**/api/v1/home')]);
    assert.ok(hasMoved, `a swipe up from the ${id} looks for the next show`);
  }
  assert.equal(await dragFrom('chat', 150), false, 'a drag down reads earlier messages');
  await page.waitForSelector('.chat-latest');
  assert.equal(await dragFrom('chat', -150), false, 'a drag up then returns to later ones');
  assert.equal(await dragFrom('bid-now', -150), false);
  await leave(ann);
});
