// A buyer's pages keep what was entered and show what is stored, despite a lost response or a change made elsewhere.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { accountOf, signInAs, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus } from './lib/orders.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const withOperator = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
});
const stage = stageWithProvider('buyer', withOperator, 'direct', startEmptyNode);
const { url, member, post, openOrder } = shopOf(stage, 'buyer');
const OPTIONS = { timeout: 120_000 };
const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: 50_000, duration_ms: 600_000 };
const KEEP_EDITING = `[role=alertdialog] ${b.at('no')}`;
const BACK_TO_LIST = 'main a[href="/purchases"]';

const actOn = (who, lot, action, fields = {}) => post(who, `/orders/${lot}/actions`, { action, ...fields });

async function createShow(seller) {
  const show = (await post(seller, '/shows', { title: 'Pottery' })).id;
  const lots = [(await post(seller, '/auctions', LOT)).id, (await post(seller, '/auctions', LOT)).id];
  for (const auction of lots) await post(seller, `/shows/${show}/lots`, { auction });
  return { show, lot: lots[0], lots };
}

/** Sells a show's first lot to a new buyer, who checks out. */
async function sell(name) {
  const [seller, buyer] = [await member('sora'), await member(name)];
  const { show, lot } = await createShow(seller);
  await post(seller, `/shows/${show}/next`);
  await post(buyer, `/auctions/${lot}/bids`, { amount: LOT.buy_now });
  await post(buyer, `/orders/${lot}/checkout`, { address: { ...ADDRESS, country: 'KR' } }, 'PUT');
  return { seller, buyer, show, lot, page: buyer.page };
}

async function ship(seller, lot, amount = LOT.buy_now) {
  await actOn(seller, lot, 'confirm_payment', { amount });
  await actOn(seller, lot, 'ship', { carrier: 'CJ', tracking_number: '1' });
}

async function loseWriteResponse(route) {
  if (route.request().method() === 'GET') return route.continue();
  await route.fetch();
  return route.abort();
}

/** Holds back the matching requests. Returns the function that lets them through. */
async function hold(page, pattern) {
  const { promise, resolve } = Promise.withResolvers();
  await page.route(pattern, (route) => promise.then(() => route.continue()));
  return resolve;
}

test('a pre-bid whose response is lost shows what the server has, or that it is unknown', OPTIONS, async () => {
  const [seller, bidder] = [await member('sora'), await member('pia')];
  const { page } = bidder;
  const { show, lot } = await createShow(seller);
  const own = b.at('own-pre-bid');
  let canRead = true;
  await page.route('**/pre-bid', (route) =>
    canRead || route.request().method() !== 'GET' ? loseWriteResponse(route) : route.abort(),
  );
  await page.goto(url(`/s/${show}?lot=${lot}`));
  await page.fill('#pre-bid', '12000');
  await page.click(b.at('place-pre-bid'));
  await page.waitForSelector(`${own}[data-minor="12000"]`);
  await page.waitForSelector(`${b.at('place-pre-bid')}[aria-disabled=false]`);
  assert.equal(await page.locator(`${b.at('pre-bid')} .field-error`).count(), 0);

  canRead = false;
  await page.fill('#pre-bid', '14000');
  await page.click(b.at('place-pre-bid'));
  await page.waitForSelector(`${b.at('pre-bid')} .field-error`);
  assert.equal(await page.getAttribute(own, 'data-minor'), null);
  await page.waitForSelector(`${own} >> text=Couldn’t check`);
  canRead = true;
  await page.waitForSelector(`${own}[data-minor="14000"]`);
  await page.waitForSelector(`${b.at('pre-bid')} .field-error`, { state: 'detached' });

  await page.click(b.at('withdraw-pre-bid'));
  await page.waitForSelector(`${own}:not([data-minor])`, { state: 'attached' });
  await page.waitForSelector(`${b.at('place-pre-bid')}[aria-disabled=false]`);
  assert.equal(await page.locator(`${b.at('pre-bid')} .field-error`).count(), 0);
  await leave(seller, bidder);
});

test('a switch shows what is stored after failed taps and after a lost response', OPTIONS, async () => {
  const [seller, shopper] = [await member('sora'), await member('sam')];
  const { page } = shopper;
  const { show, lot } = await createShow(seller);
  const remind = b.at('remind');
  const { promise: bothTapped, resolve: release } = Promise.withResolvers();
  await page.route('**/reminders/*', (route) => bothTapped.then(() => route.fulfill({ status: 400 })));
  await page.goto(url(`/s/${show}?lot=${lot}`));
  for (const isOn of [true, false]) {
    await page.press(remind, 'Enter');
    await page.waitForSelector(`${remind}[aria-pressed=${isOn}]`);
  }
  await page.route('**/reminders/*', (route) =>
    route.request().method() === 'DELETE' ? route.fulfill({ status: 404 }) : route.fallback(),
  );
  const lastRefusal = page.waitForResponse((response) => response.status() === 404);
  release();
  await lastRefusal;
  await page.waitForSelector(`${b.at('toast')}:has-text("find")`);
  assert.equal(await page.getAttribute(remind, 'aria-pressed'), 'false');

  await page.unrouteAll();
  await page.press(remind, 'Enter');
  await page.waitForSelector(`${b.at('toast')}:has-text("We’ll notify you")`);
  await page.route('**/api/v1/me/**', loseWriteResponse);
  await page.press(remind, 'Enter');
  await page.waitForSelector(`${b.at('toast')}:has-text("can’t connect")`);
  await page.waitForSelector(`${remind}[aria-pressed=false]`);

  await page.goto(url('/activity?tab=email'));
  const channel = page.locator('[data-channel][role=switch]').first();
  const before = await channel.getAttribute('aria-checked');
  await channel.click();
  await page.waitForSelector(`${b.at('channels')} .field-error`);
  assert.notEqual(await channel.getAttribute('aria-checked'), before);
  await leave(seller, shopper);
});

test('a message or a payment note that has not been sent asks before the page is left', OPTIONS, async () => {
  const { seller, buyer, lot, page } = await sell('mia');
  const tryToLeave = async () => {
    await page.click(BACK_TO_LIST);
    await page.click(KEEP_EDITING);
  };
  await openOrder(buyer, lot, 'awaiting_payment');
  const photo = { name: 'crack.png', mimeType: 'image/png', buffer: await page.screenshot() };
  await page.setInputFiles(b.at('attach-photos'), photo);
  await page.waitForSelector('.composer-form .thumb');
  await tryToLeave();

  const release = await hold(page, '**/messages*');
  await page.fill('.composer-form textarea', 'It has a crack');
  await page.click('.composer-form button[type=submit]');
  await tryToLeave();
  release();
  await page.waitForSelector('.bubble >> text=It has a crack');

  await page.route('**/actions*', (route) => route.abort());
  await page.fill('input[name=note]', 'From my sister’s account');
  await page.click('[data-action=report_payment]');
  await page.waitForSelector('.order-status .field-error');
  await tryToLeave();
  await page.unroute('**/actions*');
  await page.click('[data-action=report_payment]');
  await awaitStatus(page, 'payment_reported');
  await page.click(BACK_TO_LIST);
  await page.waitForURL('**/purchases');
  await leave(seller, buyer);
});

test('a problem report keeps its text when the other party reports first', OPTIONS, async () => {
  const { seller, buyer, lot, page } = await sell('rob');
  await ship(seller, lot);
  await openOrder(buyer, lot, 'shipped');
  await page.click('[data-action=open_dispute]');
  await page.check(`${b.at('problem')} input[value=damaged]`);
  await page.fill(`${b.at('problem')} textarea`, 'The rim is chipped');
  await actOn(seller, lot, 'open_dispute');
  await awaitStatus(page, 'disputed');
  assert.equal(await page.inputValue(`${b.at('problem')} textarea`), 'The rim is chipped');
  await leave(seller, buyer);
});

test('a rating that is being written survives one from another device', OPTIONS, async () => {
  const { seller, buyer, lot, page } = await sell('rae');
  const rating = b.at('rating');
  await ship(seller, lot);
  await actOn(buyer, lot, 'confirm_delivery');
  await openOrder(buyer, lot, 'delivered');
  await page.click(`${rating} label:has(input[value="4"])`);
  await page.fill(`${rating} textarea`, 'Well packed');
  await post(buyer, `/orders/${lot}/rating`, { stars: 2 }, 'PUT');
  await post(seller, `/orders/${lot}/messages`, { text: 'Thank you' });
  // The same poll brings the rating and the message.
  await page.waitForSelector('.bubble >> text=Thank you');
  assert.equal(await page.inputValue(`${rating} textarea`), 'Well packed');
  await leave(seller, buyer);
});

test('an account that returns after its deletion is not shown as the winner of its old lot', OPTIONS, async () => {
  const { seller, buyer, show, lot, page } = await sell('eve');
  await ship(seller, lot);
  await actOn(buyer, lot, 'confirm_delivery');
  await page.click(b.at('erase'));
  await page.click(b.at('yes'));
  await page.waitForSelector(b.at('way-oidc'));
  await buyer.context.clearCookies();
  await signInAs(page, 'eve');
  await page.waitForSelector(b.at('me-id'));
  await page.goto(url(`/s/${show}?panel=lots`));
  await page.waitForSelector(`${b.at('outcome')} >> text=Sold to`);
  assert.doesNotMatch(await page.textContent('body'), /You won|Won ·|Check ?out/i);
  await page.goto(url(`/a/${lot}`));
  await page.waitForSelector(`${b.at('outcome')} >> text=Sold to`);
  await leave(seller, buyer);
});

test('a saved address whose removal got no response is shown as removed', OPTIONS, async () => {
  const buyer = await member('wes');
  const { page } = buyer;
  await post(buyer, '/me/wallet/address', { ...ADDRESS, country: 'KR' }, 'PUT');
  await page.reload();
  await page.route('**/wallet/address', loseWriteResponse);
  await page.click(`${b.at('wallet-address')} [data-action=remove]`);
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('wallet-address')}[data-saved=false]`);
  await leave(buyer);
});

test('a withdrawal is refused if its refund has fallen since the dialog opened', OPTIONS, async () => {
  const [operator, seller, buyer] = [await member('olga'), await member('sid'), await member('will')];
  const { page } = buyer;
  const { etag: _, ...rules } = await post(operator, '/admin/site/returns', {}, 'GET');
  await post(operator, '/admin/site/returns', { ...rules, withdrawal_days: 7, traders_only: false }, 'PUT');
  const shipping = [{ currency: 'KRW', fee: 3_000, additional_fee: 500 }];
  await post(seller, '/me/seller-settings', { shipping, payment_instructions: '' }, 'PUT');
  const { show, lots } = await createShow(seller);
  for (const [index, lot] of lots.entries()) {
    await post(seller, `/shows/${show}/next`, { after: lots[index - 1] ?? null });
    await post(buyer, `/auctions/${lot}/bids`, { amount: LOT.buy_now });
    await post(buyer, `/orders/${lot}`, {}, 'GET');
  }
  const [own, other] = lots;
  await post(buyer, `/orders/${own}/checkout`, { address: { ...ADDRESS, country: 'KR' }, lots }, 'PUT');
  await ship(seller, own, 103_500);
  await actOn(buyer, other, 'withdraw');
  await openOrder(buyer, own, 'shipped');
  await page.click('[data-action=withdraw]');
  await page.waitForSelector(`${b.at('return-refund')}[data-minor="53000"]`);
  await actOn(buyer, other, 'close_return');
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('return-refund')}[data-minor="50500"]`);
  assert.equal((await post(buyer, `/orders/${own}`, {}, 'GET')).withdrawal ?? null, null);
  await leave(operator, seller, buyer);
});
