// An auction whose seller lets bidders in and which has a price at which it can be had at once: asked, let in, shut out, bought.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';

let cluster;
let chrome;

before(async () => { [chrome, cluster] = await Promise.all([b.launch(), startCluster('terms')]); }, { timeout: 90_000 });
afterEach((t) => b.wreckage(t));
after(async () => { await cluster?.stop(); await chrome?.close(); });

/** Into the room, where the seller has the first word. */
async function come({ page }, where, auction, name) {
  await page.goto(`${cluster.base(act.node(cluster, where))}/a/${auction.id}`);
  await page.waitForSelector(`${b.at('room')}[data-phase=live]`);
  await b.signIn(page, 'bidder', name);
  await page.waitForSelector(`${b.at('admission')}[data-standing=none]`);
}

test('bidders are let in up to an amount, and the item is bought at once', { timeout: 120_000 }, async () => {
  const seller = await b.person(chrome);
  const auction = await act.create(cluster, seller, { title: 'Celadon cup', seconds: 600, buyNow: '90,000', approval: true, rung: ['50,000', '5,000'] });
  assert.deepEqual(auction.increments, [[0, 1_000], [50_000, 5_000]]);
  await act.start(seller);
  const [ann, bob, eve] = await Promise.all([{}, { lang: 'ko', width: 390, height: 844 }, {}].map((how) => b.person(chrome, how)));
  for (const [i, who] of [ann, bob, eve].entries()) await come(who, i + 1, auction, ['Ann', 'Bob', 'Eve'][i]);
  await b.shot(bob.page, 'terms-ask-ko-390', { fullPage: true });
  for (const { page } of [ann, bob, eve]) {
    await page.click(`${b.at('admission')} button`);
    await page.waitForSelector(`${b.at('admission')}[data-standing=asked]`);
  }
  const row = (name) => seller.page.locator(`${b.at('bidders')} li`, { hasText: name });
  await row('Eve').waitFor();
  await b.shot(seller.page, 'terms-bidders-en', { fullPage: true });
  await row('Ann').getByRole('textbox').fill('20,000');
  await row('Ann').getByRole('button', { name: 'Approve' }).click();
  await row('Bob').getByRole('button', { name: 'Approve' }).click();
  await row('Eve').getByRole('button', { name: 'Ban' }).click();
  await eve.page.waitForSelector(`${b.at('admission')}[data-standing=barred]`);
  await Promise.all([ann, bob].map(({ page }) => page.waitForSelector(b.at('bid-now'))));
  assert.match(await ann.page.textContent(b.at('limit')), /20,000/);
  await act.custom(ann, 20_000);
  await act.everyoneSees([seller, ann, bob, eve], 20_000);
  await act.tap(bob);
  await act.everyoneSees([ann, bob], 21_000);
  await act.custom(ann, 22_000);
  await ann.page.waitForSelector(`${b.at('bid-status')} .refused`);
  assert.match(await ann.page.textContent(b.at('bid-status')), /over the bid limit/);
  // The second half of a double tap says neither yes nor no to what it brought up.
  await bob.page.dblclick(b.at('buy-now'));
  await b.shot(bob.page, 'terms-buy-ko-390', { fullPage: true });
  await bob.page.click(b.at('yes'));
  const told = await act.outcomes([seller, ann, bob, eve]);
  assert.deepEqual(told.map(({ outcome, price }) => [outcome, price]), Array(4).fill(['sold', 90_000]));
  assert.match(told[2].headline, /축하/);
  for (const { errors } of [seller, ann, bob, eve]) assert.deepEqual(errors, []);
  await Promise.all([seller, ann, bob, eve].map(({ context }) => context.close()));
});

for (const [lang, width, height] of [['en', 1280, 800], ['ko', 390, 844]]) {
  test(`an auction is changed, and has a time at which it starts, ${lang}, ${width} px`, { timeout: 60_000 }, async () => {
    const seller = await b.person(chrome, { lang, width, height });
    const { page } = seller;
    const auction = await act.create(cluster, seller, { title: 'Tea pot', seconds: 600 });
    await page.click(b.at('edit'));
    assert.equal(await page.inputValue('#f-start'), '10,000', 'as it is');
    await page.fill('#f-title', 'Iron tea pot');
    await page.fill('#f-start', '20,000');
    await b.shot(page, `edit-${lang}-${width}`, { fullPage: true });
    await page.click('form.form button[type=submit]');
    await page.waitForSelector('form.form', { state: 'detached' });
    assert.equal(await page.textContent('.console-title'), 'Iron tea pot');
    // The next full minute but one.
    const at = new Date(Math.ceil(Date.now() / 60_000 + 1) * 60_000);
    await act.startAt(seller, at);
    const now = await cluster.api(act.node(cluster, 2), `/api/v1/auctions/${auction.id}`);
    assert.deepEqual([now.title, now.start_price, now.phase, now.start_at_ms], ['Iron tea pot', 20_000, 'scheduled', at.getTime()]);
    await act.start(seller);
    await page.waitForSelector(`${b.at('console')}[data-phase=live]`);
    assert.equal(await page.isVisible(b.at('edit')), false, 'what runs stays as it is');
    // The log shows what is new; whoever wants sees how it began.
    const headers = await act.asSeller(seller);
    for (let i = 0; i < 70; i += 1) await cluster.api(act.node(cluster, 1), `/api/v1/auctions/${auction.id}/extend`, { method: 'POST', body: '{"ms":1000}', headers });
    if (await page.isVisible(b.at('open-panel'))) await page.click(b.at('open-panel'));
    await page.waitForSelector('[data-seq="70"]');
    assert.equal(await page.locator('[data-seq="1"]').count(), 0);
    await page.click(b.at('earlier'));
    await page.waitForSelector('[data-seq="1"]');
    assert.equal(await page.isVisible(b.at('earlier')), false);
  });
}
