// A checkout keeps the address that the buyer typed, and never replaces one that it did not show.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { checkEditor } from './lib/editors.mjs';
import { stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS } from './lib/orders.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const stage = stageWithProvider('checkout', {}, 'direct', startEmptyNode);
const { url, member, post } = shopOf(stage, 'checkout');
const OPTIONS = { timeout: 120_000 };
const HOME = { ...ADDRESS, country: 'KR' };
const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: 50_000, duration_ms: 600_000 };
const SUBMIT = `${b.at('checkout')} button[type=submit]`;

/** Sells the first of two lots of a show to `buyer`. */
async function sell(seller, buyer) {
  const show = (await post(seller, '/shows', { title: 'Pottery' })).id;
  const lots = [(await post(seller, '/auctions', LOT)).id, (await post(seller, '/auctions', LOT)).id];
  for (const auction of lots) await post(seller, `/shows/${show}/lots`, { auction });
  await post(seller, `/shows/${show}/next`);
  await post(buyer, `/auctions/${lots[0]}/bids`, { amount: LOT.buy_now });
  return { show, lot: lots[0] };
}

async function loseResponse(route) {
  await route.fetch();
  await route.abort();
}

test('a checkout does not overwrite an address that was changed elsewhere', OPTIONS, async () => {
  const [sora, ann] = [await member('sora'), await member('ann')];
  const { lot } = await sell(sora, ann);
  const checkOut = (address) => post(ann, `/orders/${lot}/checkout`, { address }, 'PUT');
  await checkOut(HOME);
  await checkEditor({
    source: 'ui/orders/checkout.tsx',
    page: ann.page,
    open: () => ann.page.goto(url(`/checkout/${lot}?edit`)),
    form: b.at('checkout'),
    read: async () => (await post(ann, `/orders/${lot}`, {}, 'GET')).address,
    control: '#address-line2',
    values: ['4층', '5층'],
    path: 'line2',
    interfere: () => checkOut({ ...HOME, line2: '4층', name: '박민지' }),
    difference: /박민지/,
    onConflict: () => b.shot(ann.page, 'checkout-conflict'),
  });
  await ann.page.waitForSelector(b.at('order-page'));
  await leave(sora, ann);
});

test('a checkout in the room asks before it closes, and survives a refusal and a lost response', OPTIONS, async () => {
  const [sue, amy] = [await member('sue'), await member('amy', { width: 375, height: 720 })];
  const { show, lot } = await sell(sue, amy);
  const { page } = amy;
  await page.goto(url(`/s/${show}?checkout=${lot}`));
  await page.selectOption('#address-country', 'KR');
  for (const [field, value] of Object.entries({ ...ADDRESS, phone: 'none' }))
    await page.fill(`#address-${field}`, value);
  for (const close of [() => page.keyboard.press('Escape'), () => page.dispatchEvent(b.at('up-next'), 'click')]) {
    await close();
    await page.click(`[role=alertdialog] ${b.at('no')}`);
    assert.equal(await page.inputValue('#address-name'), ADDRESS.name);
  }

  await page.click(SUBMIT);
  await page.waitForSelector('#address-phone[aria-invalid=true]');
  await page.fill('#address-phone', ADDRESS.phone);
  await page.route('**/orders/*/checkout', loseResponse);
  await page.click(SUBMIT);
  await page.waitForSelector('.checkout-pay .field-error');
  await page.unroute('**/orders/*/checkout');
  await page.click(SUBMIT);
  await page.waitForSelector(`${b.at('room-order')}[data-state=awaiting_payment]`);
  await page.keyboard.press('Escape');
  await page.waitForSelector(b.at('checkout-sheet'), { state: 'detached' });
  await leave(sue, amy);
});
