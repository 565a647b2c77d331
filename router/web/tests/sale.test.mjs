// From a form to a sale that is paid and delivered: somebody with an account watches an auction that is still to begin, hears of it on
// another page, is outbid, buys the item and pays. Their hands never leave the keyboard. And what a winner doesn't want: its seller finds
// it among their sales, offers it to the next bidder, who hears of it wherever they are, or puts it up again. And an auction that begins and
// ends by the clock alone.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { signInAs, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus, checkOut, step } from './lib/orders.mjs';

const stage = stageWithProvider('sale', { RUSHROOM_PAYMENTS_PROVIDER: 'fake' });
const { press } = b;
const order = b.at('order');

for (const [lang, width, height, soon] of [['en', 1280, 800, /Inkstone.+ starts in a few minutes/], ['ko', 390, 844, /Inkstone.+ 곧 시작돼요/]]) {
  test(`watched, begun, outbid, bought, paid, delivered, ${lang}, ${width} px`, { timeout: 120_000 }, async () => {
    const [seller, bob, ann] = await Promise.all([{}, {}, { lang, width, height }].map((how) => b.person(stage.chrome, how)));
    const auction = await act.create(stage.cluster, seller, { title: `Inkstone ${width}`, seconds: 600, buyNow: '90,000' });
    const at = act.node(stage.cluster, 1);
    // The form takes whole minutes; this is a matter of seconds.
    const startIn = async (ms) => stage.cluster.api(at, `/api/v1/auctions/${auction.id}/schedule`, {
      method: 'POST', body: JSON.stringify({ start_at_ms: Date.now() + ms }), headers: await act.asSeller(seller),
    });
    await startIn(240_000);

    const { page } = ann;
    await page.goto(`${stage.cluster.base(at)}/a/${auction.id}`);
    await press(page, b.at('room-signin'));
    await press(page, b.at('way-oidc'));
    await page.waitForSelector('input[name=login]');
    await page.focus('input[name=login]');
    await page.keyboard.type(`buyer${width}`);
    await page.keyboard.press('Enter');
    if (width < 1100) for (const id of ['room-menu', 'open-details']) await press(page, b.at(id));
    await press(page, b.at('watch'));
    await page.waitForSelector(`${b.at('watch')}[aria-pressed=true]`);
    await page.keyboard.press('Escape');
    await press(page, 'a.room-home');
    assert.match(await page.textContent('.notice-soon'), soon);
    await b.shot(page, `sale-soon-${lang}-${width}`);
    await startIn(1_000);
    await page.waitForSelector('.notice-begun');
    await b.shot(page, `sale-begun-${lang}-${width}`);
    await press(page, '.notice-begun a');
    await page.waitForSelector(`${b.at('room')}[data-phase=live]`);
    await press(page, `${b.at('bid-now')}[aria-disabled=false]`);
    await page.waitForSelector(`${b.at('room')}[data-bids="1"]`);

    // Elsewhere meanwhile, and somebody else bids.
    await press(page, 'a.room-home');
    await act.enter(stage.cluster, bob, at, auction, 'Bob');
    await act.tap(bob);
    await press(page, '.notice-outbid a');
    await press(page, `${b.at('buy-now')}:not([disabled])`);
    await press(page, b.at('yes'));
    const [told] = await act.outcomes([ann]);
    assert.deepEqual([told.outcome, told.price], ['sold', 90_000]);

    await press(page, `${order} [data-step=checkout]`);
    for (const [field, value] of Object.entries(ADDRESS)) {
      await b.reach(page, `#address-${field}`);
      await page.keyboard.type(value);
    }
    await b.enabled(page, `${b.at('checkout')} button[type=submit]`);
    await page.keyboard.press('Enter');
    await awaitStatus(page, 'paid');
    await b.shot(page, `sale-paid-${lang}-${width}`, { fullPage: true });
    await seller.page.click(`${order} [data-step=view]`);
    await step(seller.page, 'ship');
    await press(page, '[data-action=confirm_delivery]');
    await press(page, b.at('yes'));
    await awaitStatus(page, 'delivered');
    await press(page, '.main-nav a[href="/purchases"]');
    await page.waitForSelector(`[data-order="${auction.id}"][data-state=delivered]`);
    await b.shot(page, `sale-mine-${lang}-${width}`, { fullPage: true });
    for (const list of ['watching', 'bids']) {
      // Until it comes, the list before may stand there.
      await Promise.all([page.waitForResponse((answer) => answer.url().endsWith(`/me/auctions?what=${list}`)), press(page, `[data-list=${list}]`)]);
      await page.waitForSelector(`[data-which=${list}] [data-auction="${auction.id}"]`);
    }
    // All of it can be taken along, and forgotten.
    await page.goto(`${stage.cluster.base(at)}/me`);
    const [saved] = await Promise.all([page.waitForEvent('download'), press(page, b.at('export'))]);
    const all = JSON.parse(await readFile(await saved.path(), 'utf8'));
    assert.deepEqual(all.auctions.map((one) => [one.auction, one.watching, one.bids]), [[auction.id, true, true]]);
    await press(page, b.at('erase'));
    await press(page, 'dialog[open] .danger');
    await page.waitForSelector(b.at('way-oidc'));
    for (const { errors, context } of [seller, bob, ann]) {
      assert.deepEqual(errors, []);
      await context.close();
    }
  });
}

test('a time is set, the clock runs out, and the item is paid but never delivered', { timeout: 240_000 }, async () => {
  const [seller, ann] = [await b.person(stage.chrome), await b.person(stage.chrome)];
  const auction = await act.create(stage.cluster, seller, { title: 'Incense burner', seconds: 30, preset: 'soft' });
  await act.startAt(seller, new Date(Math.ceil(Date.now() / 60_000 + 0.1) * 60_000));
  await ann.page.goto(`${stage.cluster.base(act.node(stage.cluster, 1))}/a/${auction.id}`);
  await b.signIn(ann.page, 'bidder', 'Ann');
  await ann.page.waitForSelector(`${b.at('room')}[data-phase=live]`, { timeout: 90_000 });
  // A bid in the last ten seconds gives time back.
  const isLate = () => Number(document.querySelector('[data-testid=countdown] span')?.dataset.leftMs) < 9_000;
  await ann.page.waitForFunction(isLate, undefined, { timeout: 40_000 });
  await act.tap(ann);
  await ann.page.waitForSelector(`${b.at('cut-chip')}.more`);
  const [told] = await act.outcomes([ann]);
  assert.deepEqual([told.outcome, told.price], ['sold', 10_000]);

  await seller.page.waitForSelector(`${order}:has-text("Payment is due")`);
  await ann.page.click(`${order} [data-step=checkout]`);
  await checkOut(ann.page);
  await awaitStatus(ann.page, 'paid');
  await seller.page.click(`${order} [data-step=view]`);
  await awaitStatus(seller.page, 'paid');
  await step(seller.page, 'cancel', 'refunded');
  for (const { page, errors, context } of [seller, ann]) {
    await awaitStatus(page, 'refunded');
    assert.deepEqual(errors, []);
    await context.close();
  }
});

/** An item for which Bob named 10,000, and which Ann then bought for 90,000. */
async function sold(title, seller, ann, bob) {
  const auction = await act.create(stage.cluster, seller, { title, seconds: 600, buyNow: '90,000' });
  await act.start(seller);
  await act.enter(stage.cluster, bob, act.node(stage.cluster, 1), auction, 'Bob');
  await act.tap(bob);
  await act.enter(stage.cluster, ann, act.node(stage.cluster, 1), auction, 'Ann');
  await ann.page.waitForSelector(`${b.at('room')}[data-bids="1"]`);
  await ann.page.click(`${b.at('buy-now')}:not([disabled])`);
  await ann.page.click(b.at('yes'));
  const [told] = await act.outcomes([ann]);
  assert.deepEqual([told.outcome, told.price], ['sold', 90_000]);
  return auction;
}

/** Asked once more, they still don't want it. */
async function decline({ page }) {
  await page.click(`${order} [data-step=decline]`);
  await page.click(b.at('yes'));
  await page.waitForSelector(`${order}[data-state=canceled]`);
}

for (const [lang, width, height, lost, offered] of [
  ['en', 1280, 800, 'Order canceled', /Second chance: buy “Cup” for ₩10,000/],
  ['ko', 390, 844, '주문이 취소됐어요', /‘Cup’ 상품을 10,000원에 구매할 기회/],
]) {
  test(`what its winner doesn't want goes to the next bidder, or is put up again, ${lang}, ${width} px`, { timeout: 120_000 }, async () => {
    const people = await Promise.all(Array.from({ length: 3 }, () => b.person(stage.chrome, { lang, width, height })));
    const [seller, ann, bob] = people;
    const base = stage.cluster.base(act.node(stage.cluster, 1));
    await Promise.all(['seller', 'ann', 'bob'].map(async (name, i) => {
      const { page } = people[i];
      await page.goto(`${base}/me`);
      await signInAs(page, `${name}${width}`);
      await page.waitForSelector(b.at('me-id'));
    }));
    const [cup, fan] = [await sold('Cup', seller, ann, bob), await sold('Fan', seller, ann, bob)];
    await ann.page.click(`${order} [data-step=decline]`);
    await b.shot(ann.page, `chance-ask-${lang}-${width}`, { fullPage: true });
    await ann.page.keyboard.press('Escape');
    await decline(ann);
    await ann.page.goto(`${base}/a/${cup.id}`);
    await decline(ann);
    await ann.page.waitForSelector(`${b.at('outcome')} h2:text-is("${lost}")`);

    // The seller's list says how each of them stands.
    const openSale = async (auction, status, number = 1) => {
      await seller.page.goto(`${base}/sales?tab=orders`);
      await seller.page.click(`[data-order="${auction.id}"][data-offer="${number}"][data-state=${status}] a`);
    };
    const offer = async (auction) => {
      await openSale(auction, 'canceled');
      await seller.page.click('[data-step=offer]');
      await seller.page.click(b.at('yes'));
      await awaitStatus(seller.page, 'awaiting_checkout');
    };
    await offer(fan);
    // Bob still looks at the fan. It is his for what he named, not for what Ann would have paid.
    await bob.page.waitForSelector(`${order}[data-state=awaiting_checkout][data-offer="2"]`);
    assert.match(await bob.page.textContent(order), /\b10,000/);
    await b.shot(bob.page, `chance-offered-${lang}-${width}`, { fullPage: true });
    await decline(bob);
    // Of the cup he hears on another page.
    await offer(cup);
    await bob.page.click('a.room-home');
    assert.match(await bob.page.textContent('.notice-offered'), offered);
    await bob.page.click('.notice-offered a');
    await bob.page.click(`${order} [data-step=checkout]`);
    await checkOut(bob.page);
    await awaitStatus(bob.page, 'paid');
    // Ann's own list says so, too.
    await ann.page.goto(`${base}/purchases?tab=bids`);
    await ann.page.waitForSelector(`${b.at('mine')} [data-auction="${cup.id}"]:has-text("${lang === 'ko' ? '주문 취소' : 'Order canceled'}")`);
    await openSale(cup, 'paid', 2);
    await step(seller.page, 'ship');

    // Nobody is left who would have the fan.
    await openSale(fan, 'canceled', 2);
    await seller.page.waitForSelector(b.at('again'));
    await b.fits(seller.page);
    await b.shot(seller.page, `chance-sales-${lang}-${width}`, { fullPage: true });
    await seller.page.click(b.at('again'));
    await seller.page.waitForFunction(() => document.querySelector('#f-title')?.value === 'Fan');
    await seller.page.click('form.form button[type=submit]');
    await seller.page.waitForSelector(`${b.at('console')}[data-phase=draft]`);
    const again = new URL(seller.page.url()).pathname.split('/').at(-1);
    const now = await stage.cluster.api(act.node(stage.cluster, 1), `/api/v1/auctions/${again}`, { headers: await act.asSeller(seller) });
    assert.deepEqual([now.relist_of, now.title, now.start_price, now.buy_now], [fan.id, 'Fan', 10_000, 90_000]);
    await seller.page.goto(`${base}/a/${again}`);
    await act.details(seller);
    await seller.page.waitForSelector(`${b.at('earlier-auction')}[href="/a/${fan.id}"]`);
    // On second thoughts: of a draft that is deleted nothing stays.
    await seller.page.goto(`${base}/studio/${again}`);
    await seller.page.click(b.at('delete'));
    await b.shot(seller.page, `draft-delete-${lang}-${width}`);
    await seller.page.click(b.at('yes'));
    await seller.page.waitForSelector(`${b.at('listings')} [data-auction="${fan.id}"]`);
    assert.equal(await seller.page.locator(`[data-auction="${again}"]`).count(), 0);
    for (const { errors, context } of people) {
      assert.deepEqual(errors, []);
      await context.close();
    }
  });
}
