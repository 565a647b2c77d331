// After a show: its recap, the parcels by buyer, packing slips, and tracking numbers from the shipping list and a file.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS } from './lib/orders.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const stage = stageWithProvider('parcels', () => ({ RUSHROOM_PAYMENTS_PROVIDER: 'direct' }));
const { url, member, post, look } = shopOf(stage, 'parcels');
const LOT = { currency: 'KRW', start_price: 10_000, buy_now: 20_000, increments: [[0, 1_000]], duration_ms: 600_000 };

/** Sells one lot to each of `buyers` in a new show, and ends it. */
async function runShow(seller, buyers) {
  const shipping = [{ currency: 'KRW', fee: 3_000, additional_fee: 500 }];
  await post(seller, '/me/seller-settings', { shipping, payment_instructions: 'Test Bank 123-456' }, 'PUT');
  const show = await post(seller, '/shows', { title: 'Pottery' });
  const lots = [];
  for (const buyer of buyers) {
    const { id } = await post(seller, '/auctions', { ...LOT, title: `Bowl ${lots.length + 1}` });
    await post(seller, `/shows/${show.id}/lots`, { auction: id });
    await post(seller, `/shows/${show.id}/next`, { after: lots.at(-1) ?? null });
    await post(buyer, `/auctions/${id}/bids`, { amount: 20_000 });
    // Reading the order waits for it to exist.
    await post(buyer, `/orders/${id}`, {}, 'GET');
    lots.push(id);
  }
  await post(seller, `/shows/${show.id}/end`);
  return { id: show.id, lots };
}

async function pay(seller, buyer, [lot, ...others]) {
  await post(buyer, `/orders/${lot}/checkout`, { address: { ...ADDRESS, country: 'KR' }, lots: others }, 'PUT');
  await post(seller, `/orders/${lot}/actions`, { action: 'confirm_payment' });
}

const awaitFigure = (page, name, text) => page.waitForSelector(`[data-figure=${name}]:text-is("${text}")`);

test('a seller ships from packing slips and from a file', { timeout: 120_000 }, async () => {
  const [seller, ann, bob] = await Promise.all([member('sora', { lang: 'en' }), member('ann'), member('bob')]);
  const { page } = seller;
  const show = await runShow(seller, [ann, ann, bob, bob]);
  await pay(seller, ann, show.lots.slice(0, 2));
  await pay(seller, bob, [show.lots[2]]);

  await page.goto(url(`/studio/shows/${show.id}`));
  await awaitFigure(page, 'paid', '₩66,500');
  await awaitFigure(page, 'unpaid', '₩20,000');
  assert.match(await page.textContent(b.at('show-summary')), /4 lots sold · ₩80,000 · 3 parcels/);
  await look(page, 'recap');

  await page.getByRole('link', { name: 'View parcels' }).click();
  await page.waitForSelector(`[data-buyer="${ann.id}"] [data-sum=paid]:has-text("₩43,500")`);
  assert.equal(await page.locator(`[data-buyer="${ann.id}"] [data-parcel]`).count(), 1);
  const bobs = await page.getAttribute(`[data-buyer="${bob.id}"] [data-ready=true]`, 'data-parcel');
  await look(page, 'list');

  const [download] = await Promise.all([page.waitForEvent('download'), page.click(b.at('shipping-list'))]);
  await page.click(b.at('open-tracking-import'));
  await page.setInputFiles(`${b.at('tracking-import')} input[type=file]`, await download.path());
  await page.getByText('The column of tracking numbers is empty.').waitFor();
  const csv = `택배사;고객주문번호;운송장번호\n한진;${bobs};0123456789\n한진;ZZZZ-0000-00;1\n`;
  const file = { name: 'carrier.csv', mimeType: 'text/csv', buffer: Buffer.from(csv) };
  await page.setInputFiles(`${b.at('tracking-import')} input[type=file]`, file);
  await page.waitForSelector('[data-row="3"][data-error=unknown]');
  await look(page, 'import');
  await page.click('[data-action=import-tracking]');
  await page.waitForSelector(`${b.at('tracking-counts')}:has-text("1 parcel saved")`);
  await page.keyboard.press('Escape');
  await page.waitForSelector(`[data-parcel="${bobs}"] a[href*="hanjin.com"][href$="0123456789"]`);

  await page.click(b.at('open-slips'));
  assert.match(await page.textContent('[data-slip]'), /세종대로 110.*Bowl 1.*Bowl 2.*₩43,500/);
  await look(page, 'slips');
  await page.emulateMedia({ media: 'print' });
  assert.equal(await page.locator('h1:visible, nav:visible, input:visible, button:visible').count(), 0);
  await page.emulateMedia({ media: 'screen' });
  await page.fill('[data-slip] input[name=tracking]', '9876543210');
  await page.click('[data-slip] [data-action=ship]');
  await page.waitForSelector(b.at('slip-shipped'));
  const { state, carrier } = await post(ann, `/orders/${show.lots[1]}`, {}, 'GET');
  assert.deepEqual([state, carrier], ['shipped', '한진택배']);
  await leave(seller, ann, bob);
});
