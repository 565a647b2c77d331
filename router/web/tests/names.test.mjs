// Names after an account's deletion, failed sign-outs, and sessions that outlast their storage or a lost response.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { signInAs, stageWithProvider } from './lib/oidc.mjs';
import * as act from './lib/people.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const stage = stageWithProvider('names', {}, 'direct', startEmptyNode);
const { url, member, post, look } = shopOf(stage, 'names');
const TIMEOUT = { timeout: 120_000 };
const PRICE = 10_000;

async function openLot(seller, id) {
  const terms = { currency: 'KRW', start_price: PRICE, buy_now: 2 * PRICE, duration_ms: 600_000 };
  await post(seller, '/auctions', { id, title: `Lot ${id}`, guests: true, bidder_level: 'anyone', ...terms });
  await post(seller, `/auctions/${id}/start`);
  return { id };
}

async function guestIn(lot, name) {
  const guest = await b.person(stage.chrome);
  await act.enter(stage.cluster, guest, act.node(stage.cluster, 1), lot, name);
  return guest;
}

const buy = (buyer, lot) => post(buyer, `/auctions/${lot.id}/bids`, { amount: 2 * PRICE });
const userOf = ({ page }) => page.getAttribute(b.at('account-menu'), 'data-user');
const hasGuestCookie = async ({ context }) => (await context.cookies()).some(({ httpOnly }) => httpOnly);

async function deleteAccount({ page }) {
  await page.goto(url('/me'));
  await page.click(b.at('erase'));
  await page.click(b.at('yes'));
}

/** Everything that a new visitor gets from these pages: the responses, the socket's frames and the text. */
async function publicTraffic(paths) {
  const visitor = await b.person(stage.chrome);
  const { page } = visitor;
  const received = [];
  page.on('response', (response) => {
    if (!response.url().includes('/assets/')) received.push(response.text().catch(() => ''));
  });
  page.on('websocket', (socket) => socket.on('framereceived', ({ payload }) => received.push(String(payload))));
  for (const path of paths) {
    if (path.startsWith('/api/')) {
      received.push(await (await fetch(url(path))).text());
      continue;
    }
    const seen = received.length;
    await page.goto(url(path));
    if (path.startsWith('/a/')) {
      const hasNames = async () => (await Promise.all(received.slice(seen))).join().includes('"t":"names"');
      await eventually('the room sends its names', hasNames);
      await page.waitForSelector(b.at('outcome'));
    }
    received.push(await page.content());
  }
  const all = (await Promise.all(received)).join('\n');
  await leave(visitor);
  return all;
}

const pathsAbout = (lot, id) => [
  `/a/${lot.id}`,
  ...['', '/events', '/export', '/chat', '/chat/history'].map((part) => `/api/v1/auctions/${lot.id}${part}`),
  `/api/v1/users?id=${id}`,
  `/api/v1/sellers/${id}`,
  `/api/v1/search?q=${lot.id}`,
  `/u/${id}`,
  '/',
];

test('a deleted name that began as a guest is in no public response, frame or page', TIMEOUT, async () => {
  const seller = await member('sora');
  const lot = await openLot(seller, 'vase');
  const guest = await guestIn(lot, 'Zephyrine');
  const watcher = await guestIn(lot, 'Tom');
  await buy(guest, lot);
  await watcher.page.waitForSelector(`${b.at('outcome')} >> text=Zephyrine`);
  await act.say(guest, 'Lovely');
  await act.chatHas([watcher], 'Zephyrine');
  const { buyer } = await post(seller, '/orders/vase', {}, 'GET');
  assert.match(buyer.name, /zephyrine/i);
  assert.match(await publicTraffic(pathsAbout(lot, buyer.id)), /Zephyrine/);

  await guest.page.goto(url('/me'));
  await signInAs(guest.page, 'account');
  await guest.page.waitForFunction(() => localStorage.getItem('rushroom.session.bidder') === null);
  await deleteAccount(guest);
  await guest.page.waitForSelector(b.at('way-oidc'));
  assert.doesNotMatch(await publicTraffic(pathsAbout(lot, buyer.id)), /zephyrine/i);
  assert.doesNotMatch(JSON.stringify(await post(seller, '/orders/vase', {}, 'GET')), /zephyrine/i);
  await watcher.page.waitForSelector(`${b.at('room')}:not(:has-text("Zephyrine"))`);
  assert.doesNotMatch(JSON.stringify(await guest.context.cookies()), /rushroom-guest/);
  await leave(seller, guest, watcher);
});

test('a new sign-in brings back neither the name nor the orders', TIMEOUT, async () => {
  const [seller, buyer] = await Promise.all([member('sora'), member('quillon')]);
  const lot = await openLot(seller, 'bowl');
  await buy(buyer, lot);
  assert.equal((await post(buyer, '/orders/bowl', {}, 'GET')).buyer.name, 'Quillon');
  await deleteAccount(buyer);
  await buyer.page.waitForSelector(b.at('way-oidc'));
  await buyer.context.clearCookies();
  await signInAs(buyer.page, 'quillon');
  assert.equal(await buyer.page.textContent(b.at('me-id')), buyer.id);
  assert.doesNotMatch(await publicTraffic(pathsAbout(lot, buyer.id)), /quillon/i);
  await assert.rejects(post(buyer, '/orders/bowl', {}, 'GET'), /not_sold/);
  await leave(seller, buyer);
});

test('a leading bidder whose deletion is refused is sent to their bids', TIMEOUT, async () => {
  const [seller, buyer] = await Promise.all([member('sora'), member('lena', { width: 375, height: 740 })]);
  await openLot(seller, 'cup');
  await post(buyer, '/auctions/cup/bids', { amount: PRICE });
  await deleteAccount(buyer);
  const links = buyer.page.locator(`${b.at('erase-refused')} a`);
  await links.first().waitFor();
  assert.deepEqual(await links.allTextContents(), ['See my bids']);
  await look(buyer.page, 'refused');
  await links.click();
  await buyer.page.waitForSelector('text=Lot cup');
  await leave(seller, buyer);
});

test('a sign-out whose request fails says so, and leaves the user signed in', TIMEOUT, async () => {
  const [phone, laptop] = [await member('otto', { width: 375, height: 740 }), await member('otto')];
  const { page } = phone;
  await page.route('**/auth/sign-out', (route) => route.abort());
  await page.click(b.at('sign-out-everywhere'));
  await page.waitForSelector('text=Your devices may still be signed in');
  await look(page, 'sign-out-failed');
  await page.click(`main ${b.at('sign-out')}`);
  await page.waitForSelector(`${b.at('toast')} >> text=Couldn’t sign you out`);
  await page.reload();
  await page.waitForSelector(b.at('me-id'));

  await page.unroute('**/auth/sign-out');
  await page.click(b.at('sign-out-everywhere'));
  await page.waitForSelector(b.at('way-oidc'));
  await laptop.page.reload();
  await laptop.page.waitForSelector(b.at('way-oidc'));
  await leave(phone, laptop);
});

test('a guest keeps their orders when the browser deletes its storage, until they sign out', TIMEOUT, async () => {
  const seller = await member('sora');
  const lot = await openLot(seller, 'jar');
  const guest = await guestIn(lot, 'Mina');
  const { page } = guest;
  await buy(guest, lot);
  await page.goto(url('/purchases'));
  const id = await userOf(guest);
  await eventually('the cookie is set', () => hasGuestCookie(guest));

  // The first attempt to restore the guest fails, and must not clear the cookie.
  await page.evaluate(() => localStorage.clear());
  await page.route('**/auth/guest', (route) => route.abort(), { times: 1 });
  await page.reload();
  await page.waitForSelector('text=Lot jar');
  assert.equal(await userOf(guest), id);

  await page.goto(url('/me'));
  await page.route('**/auth/guest/cookie', (route) => route.abort(), { times: 1 });
  for (const outcome of [`${b.at('toast')} >> text=Couldn’t sign you out`, '#me-guest']) {
    await page.click(`main ${b.at('sign-out')}`);
    await page.click(b.at('yes'));
    await page.waitForSelector(outcome);
  }
  assert.equal(await hasGuestCookie(guest), false);
  await leave(seller, guest);
});

const cutOff = async (route) => route.fulfill({ response: await route.fetch(), body: '{"tok' });

test('a refresh whose response breaks off is repeated', TIMEOUT, async () => {
  const user = await member('rita');
  const { page } = user;
  await page.route('**/auth/refresh', cutOff, { times: 1 });
  const stored = await page.evaluate(() => {
    const account = JSON.parse(localStorage.getItem('rushroom.account'));
    localStorage.setItem('rushroom.account', JSON.stringify({ ...account, expires_at_ms: 0 }));
    return account.key;
  });
  await page.reload();
  await page.waitForFunction((key) => JSON.parse(localStorage.getItem('rushroom.account')).key !== key, stored);
  await page.waitForSelector(b.at('me-id'));
  await leave(user);
});
