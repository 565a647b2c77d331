// Tax: the settings, the room's notice, a checkout with a refused address and a wait, the reports and an invoice.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS } from './lib/orders.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const env = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({ RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga') });
const stage = stageWithProvider('tax', env, 'direct', startEmptyNode);
const { url, member, post, look, lookTwice } = shopOf(stage, 'tax');
const TAX_TAB = '[data-list=tax]';
const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: 20_000, duration_ms: 600_000 };
const MISSPELT_REGION = { ...ADDRESS, line1: '1 George Street', city: 'Sydney', region: 'NWS', postal_code: '2000' };
/** A real node issues one only after the month's end. The tests of `router-books` move their clock there. */
const INVOICE = {
  number: '3FA9C2D41B7E0A55-0001',
  issued_on: '2026-12-01',
  month: '2026-11',
  currency: 'EUR',
  seller: 'm-sora',
  issuer: { legal_name: 'Markt GmbH', country: 'DE', address: 'Hauptstraße 1, Berlin', vat_number: 'DE136695976' },
  customer: { legal_name: 'Kiln SARL', country: 'FR', address: '1 rue Haute, Paris', vat_number: 'FR40303265045' },
  lines: [
    { kind: 'reverse_charge', jurisdiction: '', rate_ppm: 0, net: 12_000, tax: 0 },
    { kind: 'commission', jurisdiction: '', rate_ppm: 190_000, net: -1_000, tax: -190 },
  ],
  net: 11_000,
  tax: -190,
  total: 10_810,
};

async function turnOn({ page }) {
  await page.goto(url('/staff?tab=site&section=tax'));
  await page.check('[name=tax_enabled]');
  assert.equal(await page.locator(TAX_TAB).count(), 0);
  await page.click(b.at('add-tax-rate'));
  await page
    .locator(`${b.at('tax-rate')} select`)
    .first()
    .selectOption('KR');
  await page.fill('[name="0.rate"]', '10');
  await page.fill('[name="0.postal_prefix"]', '06');
  await page.click(b.at('add-tax-rate'));
  await page.locator(b.at('tax-rate')).last().locator('select').first().selectOption('AU');
  await page.fill('[name="1.rate"]', '10');
  await page.fill('[name="1.region"]', 'NSW');
  const [response] = await Promise.all([
    page.waitForResponse((sent) => sent.request().method() === 'PUT'),
    page.click(`${b.at('site-tax')} button[type=submit]`),
  ]);
  assert.equal(response.status(), 200);
  await page.waitForSelector(TAX_TAB, { state: 'attached' });
  await lookTwice(page, 'settings');
}

async function submitAddress(page, country, address) {
  await page.selectOption('#address-country', country);
  for (const [field, value] of Object.entries(address)) await page.fill(`#address-${field}`, value);
  await page.click(`${b.at('checkout')} button[type=submit]`);
}

async function checkOut(buyer, id) {
  const { page } = buyer;
  await page.goto(url(`/checkout/${id}`));
  await page.waitForSelector(b.at('tax-later'));
  await submitAddress(page, 'AU', MISSPELT_REGION);
  await page.waitForSelector(b.at('address-refused'));
  await lookTwice(page, 'refused');
  await submitAddress(page, 'KR', { ...ADDRESS, postal_code: '06236' });
  await page.waitForSelector(`${b.at('total')}[data-minor="22000"]`);
  await lookTwice(page, 'order');

  // The rate table never keeps an order waiting.
  const order = await post(buyer, `/orders/${id}`, {}, 'GET');
  let tax = { ...order.tax, status: 'pending', amount: 0 };
  await page.route(
    ({ pathname }) => pathname === `/api/v1/orders/${id}`,
    (route) => route.fulfill({ json: { ...order, tax } }),
  );
  await page.waitForSelector(b.at('tax-wait'));
  assert.equal(await page.locator('[data-action=report_payment]').count(), 0);
  await look(page, 'waiting');
  tax = order.tax;
  await page.waitForSelector('[data-action=report_payment]');
}

async function readDocuments({ page }, year) {
  await page.route(
    ({ pathname }) => pathname === '/api/v1/invoices',
    (route) => route.fulfill({ json: { items: [INVOICE], next: null } }),
  );
  await page.goto(url('/sales?tab=earnings'));
  await page.click(b.at('tax-documents'));
  await page.selectOption('[name=year]', year);
  await page.waitForSelector(`${b.at('seller-report')} td:has-text("22,000")`);
  await page.click(`${b.at('invoices')} [aria-expanded]`);
  await lookTwice(page, 'documents');
  await page.emulateMedia({ media: 'print' });
  assert.match(await page.innerText(b.at('invoice')), /Reverse charge:/);
  assert.equal(await page.isVisible(b.at('seller-report')), false);
  await look(page, 'invoice-print');
}

test('a taxed sale goes from the room to the reports', { timeout: 180_000 }, async () => {
  const [operator, seller, ann] = await Promise.all([member('olga'), member('sora'), member('ann', { lang: 'en' })]);
  await turnOn(operator);
  const { id } = await post(seller, '/auctions', LOT);
  await post(seller, `/auctions/${id}/start`);
  await ann.page.goto(url(`/a/${id}`));
  await ann.page.waitForSelector(`${b.at('terms-line')}:has-text("Plus tax")`);
  await look(ann.page, 'room');
  await post(ann, `/auctions/${id}/bids`, { amount: 20_000 });
  await checkOut(ann, id);
  const paid = await post(seller, `/orders/${id}/actions`, { action: 'confirm_payment', amount: 22_000 });
  const year = String(new Date(paid.paid_ms).getUTCFullYear());

  const { page } = operator;
  await page.goto(url('/staff?tab=tax'));
  await page.selectOption('[name=year]', year);
  await page.selectOption('[name=period]', '');
  await page.waitForSelector('[data-figure=tax_owed][data-minor="2000"]');
  await lookTwice(page, 'report');
  await page.click(b.at('open-seller-report'));
  await page.selectOption(`${b.at('seller-report')} [name=year]`, year);
  await page.waitForSelector(`[data-seller="${seller.id}"]`);
  await lookTwice(page, 'sellers');
  await readDocuments(seller, year);
  await leave(operator, seller, ann);
});
