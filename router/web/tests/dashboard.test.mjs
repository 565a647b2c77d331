// The staff's sales dashboard, the search and export of orders, recording commission, and ending a reported show.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { awaitBalance, decide } from './lib/books.mjs';
import * as b from './lib/browser.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const stage = stageWithProvider('dashboard', ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
  RUSHROOM_PAYMENTS_PROVIDER: 'direct',
  RUSHROOM_ORDERS_COMMISSION_BPS: '500',
}));
const { url, member, post, look } = shopOf(stage, 'dashboard');
const LOT = { currency: 'KRW', start_price: 10_000, buy_now: 20_000, increments: [[0, 1_000]], duration_ms: 600_000 };

test(
  'an operator reads the sales, finds and exports an order, records commission, and ends a reported show',
  {
    timeout: 120_000,
  },
  async () => {
    const [seller, buyer, operator] = await Promise.all(['sora', 'minji', 'olga'].map((name) => member(name)));
    const show = await post(seller, '/shows', { title: 'Pottery' });
    const lots = [];
    for (const title of ['Teapot', 'Moon jar']) {
      const { id } = await post(seller, '/auctions', { ...LOT, title });
      await post(seller, `/shows/${show.id}/lots`, { auction: id });
      lots.push(id);
    }
    await post(seller, `/shows/${show.id}/next`, { after: null });
    await post(buyer, `/auctions/${lots[0]}/bids`, { amount: 20_000 });
    await post(operator, `/admin/orders/${lots[0]}/mark-paid`, { reference: 'tx-1' });
    await post(seller, `/shows/${show.id}/next`, { after: lots[0] });
    await post(buyer, `/auctions/${lots[1]}/bids`, { amount: 20_000 });
    await post(buyer, '/reports', { kind: 'show', id: show.id, reason: 'counterfeit' });

    const { page } = operator;
    await page.goto(url('/staff?tab=orders'));
    // The archive lists a sale moments after its close.
    await b.until(page, async () => {
      const { token } = JSON.parse(localStorage.getItem('rushroom.account'));
      const response = await fetch('/api/v1/admin/orders', { headers: { authorization: `Bearer ${token}` } });
      return (await response.json()).items?.length === 2;
    });
    await page.reload();
    const figures = ['paid', 'commission', 'unpaid'].map((name) => page.textContent(`[data-figure=${name}]`));
    assert.deepEqual(await Promise.all(figures), ['₩20,000', '₩1,000', '₩20,000']);
    assert.equal(await page.isVisible('.main-nav'), false, 'staff pages have no shopping navigation');
    await page.getByText('Top sellers').click();
    await page.waitForSelector(`[data-sold="${lots[1]}"]`);
    await look(page, 'sales');

    await page.getByRole('searchbox', { name: 'Search orders' }).fill('teapot');
    await page.keyboard.press('Enter');
    await page.waitForSelector(`[data-sold="${lots[1]}"]`, { state: 'detached' });
    await page.click(`[data-sold="${lots[0]}"] [data-verb=manage]`);
    await page.waitForSelector(b.at('order-page'));
    await page.goBack();
    assert.equal(await page.inputValue('.order-search [name=q]'), 'teapot', 'Back returns to the search');
    const [file] = await Promise.all([page.waitForEvent('download'), page.click(b.at('export-csv'))]);
    const csv = await readFile(await file.path(), 'utf8');
    assert.match(csv, /Teapot/);
    assert.doesNotMatch(csv, /Moon jar/);

    await page.click('[data-list=books]');
    await page.click(`[data-seller="${seller.id}"] a`);
    await awaitBalance(page, 'commission_owed', 1_000);
    await decide(page, 'commission_paid', 'Invoice 12', '600');
    await awaitBalance(page, 'commission_owed', 400);
    await page.waitForSelector('[data-event=commission_paid]:has-text("Invoice 12")');
    await look(page, 'commission');

    await page.click('[data-list=reports]');
    await page.click(`[data-case="${show.id}"] [data-verb=end-show]`);
    await look(page, 'end-show');
    await page.click(b.at('yes'));
    await page.waitForSelector(`[data-case="${show.id}"]`, { state: 'detached' });
    assert.equal((await (await fetch(url(`/api/v1/shows/${show.id}`))).json()).phase, 'ended');
    await leave(seller, buyer, operator);
  },
);
