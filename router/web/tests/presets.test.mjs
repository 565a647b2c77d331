// Under each preset, a new owner sets up an empty site, and a buyer wins, pays for and returns a lot.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus, step } from './lib/orders.mjs';
import { details } from './lib/people.mjs';
import { DESKTOP, PHONE } from './lib/screens.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const CONTACT = { address: '1 Kiln Road', phone: '031-555-0100', email: 'shop@example.com' };
const REGISTERED = { representative: 'Kim Sora', register_number: '123-45-67891' };

/** `tax` is what the preset leaves to the operator. */
const MARKETS = [
  {
    preset: 'kr',
    country: 'KR',
    screen: { ...PHONE, lang: 'ko' },
    business: { ...REGISTERED, permit_number: '2026-경기이천-0001' },
    needsIdentity: true,
    address: { ...ADDRESS, postal_code: '63122', line1: '제주 제주시 문연로 6' },
    lot: { title: '달항아리', currency: 'KRW', price: 22_000, fee: 2_500 },
    shown: {
      preview: /3일 이내 발송.*10%.*UTC\+9/s,
      returns: '7일 이내 반품',
      period: '배송 완료 후 7일',
      shipping: '5,500',
      taxLabel: '세금 포함',
      tax: '2,500',
      total: '27,500',
    },
  },
  {
    preset: 'us',
    country: 'US',
    screen: DESKTOP,
    tax: {
      rates: [
        { country: 'US', region: 'CA', rate_ppm: 72_500, taxes_shipping: false },
        { country: 'US', rate_ppm: 0, taxes_shipping: false },
      ],
    },
    address: {
      name: 'Ann',
      phone: '415-555-0100',
      postal_code: '94103',
      line1: '1 Main St',
      city: 'San Francisco',
      region: 'CA',
    },
    lot: { title: 'Moon jar', currency: 'USD', price: 4_000, fee: 550 },
    shown: {
      preview: /200 sales.*No rates yet/s,
      returns: '14-day returns',
      period: '14 days after delivery',
      shipping: '$5.50',
      taxLabel: 'Plus tax',
      tax: '$2.90',
      total: '$48.40',
    },
  },
  {
    preset: 'eu',
    country: 'DE',
    asksCountry: true,
    screen: DESKTOP,
    business: { register_number: 'HRB 12345', vat_number: 'DE136695976' },
    needsIdentity: true,
    tax: { rates: [{ country: 'DE', rate_ppm: 190_000, taxes_shipping: true }], commission_rate_ppm: 190_000 },
    address: { name: 'Ann', phone: '030 5550100', postal_code: '10115', line1: 'Hauptstraße 1', city: 'Berlin' },
    lot: { title: 'Moon jar', currency: 'EUR', price: 4_760, fee: 595 },
    shown: {
      preview: /Germany.*Reverse charge.*30 sales/s,
      returns: '14-day returns',
      period: '14 days after delivery',
      shipping: '€5.95',
      taxLabel: 'Tax included',
      tax: '€8.55',
      total: '€53.55',
    },
  },
];

const env = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
  RUSHROOM_AUTH_TOKEN_S: '3600',
});
const awaitStep = (page, topic, status) => page.waitForSelector(`[data-step=${topic}][data-status=${status}]`);
const awaitText = (page, id, text) => page.waitForSelector(`${b.at(id)}:has-text("${text}")`);

async function applyPreset({ url, look }, market, { page }) {
  await page.goto(url('/staff'));
  await awaitStep(page, 'preset', 'missing');
  await look(page, 'landing');
  await page.check(`[name=preset][value=${market.preset}]`);
  if (market.asksCountry) await page.selectOption(`${b.at('presets')} [name=country]`, market.country);
  await page.click('[data-action=preview]');
  assert.match(await page.textContent(b.at('preset-preview')), market.shown.preview);
  await look(page, 'preview');
  await page.click('[data-action=apply]');
  await awaitStep(page, 'tax', market.tax ? 'missing' : 'done');
  await look(page, 'checklist');
}

async function followChecklist({ url, post, look }, market, operator) {
  const { page } = operator;
  const tabs = () => page.locator('.tabs > :not([data-list=tax])').allTextContents();
  const tabsOfNewSite = await tabs();
  await awaitStep(page, 'commission', 'missing');
  await page.click('[data-step=business] a');
  await page.check('input[name=operator]');
  await page.selectOption('#identity-country', market.country);
  for (const [field, value] of Object.entries({ legal_name: 'Market Ltd', ...CONTACT, ...market.business }))
    await page.fill(`#identity-${field}`, value);
  await page.fill('[name=footer_note]', 'Hosted by Market Ltd');
  await page.fill('[name=register_url]', 'https://register.example/market');
  await page.click(`${b.at('identity-settings')} button[type=submit]`);
  await page.waitForSelector(b.at('operator-details'));
  await look(page, 'settings');
  const tax = await post(operator, '/admin/site/tax', {}, 'GET');
  await post(operator, '/admin/site/tax', { ...tax, ...market.tax }, 'PUT');
  await page.click('[data-list=setup]');
  await awaitStep(page, 'business', 'done');
  await page.uncheck('[name=landing]');
  await page.goto(url('/staff'));
  await page.waitForSelector('[data-list=reports][aria-pressed=true]');
  assert.deepEqual(await tabs(), tabsOfNewSite);
}

async function verifyTrader({ post }, { country }, { operator, seller }) {
  const identity = {
    kind: 'trader',
    details: { legal_name: 'Sora Kiln', country, ...CONTACT, ...REGISTERED },
    tax_number: REGISTERED.register_number,
    tax_country: country,
    bank_account: 'Test Bank 123456',
  };
  const { latest } = await post(seller, '/me/seller-identity', identity, 'PUT');
  await post(operator, `/admin/seller-identities/${seller.id}`, { revision: latest.revision, verified: true }, 'PUT');
}

/** Returns the lot's id. Its win is checked out to the saved address. */
async function win({ url, post, look }, { lot, shown, ...market }, { seller, buyer }) {
  const { title, currency, price, fee } = lot;
  const { page } = buyer;
  const shipping = [{ currency, fee, additional_fee: 0 }];
  await post(
    seller,
    '/me/seller-settings',
    { shipping, payment_instructions: 'Test Bank 123456', return_address: CONTACT.address },
    'PUT',
  );
  await page.click(`${b.at('wallet-address')} [data-action=edit]`);
  await page.selectOption('#address-country', market.country);
  for (const [field, value] of Object.entries(market.address)) await page.fill(`#address-${field}`, value);
  await page.click('form:has(#address-country) button[type=submit]');
  await page.waitForSelector(`${b.at('wallet-address')}[data-saved=true]`);

  const { id } = await post(seller, '/auctions', {
    title,
    currency,
    start_price: price,
    buy_now: price,
    duration_ms: 600_000,
  });
  await post(seller, `/auctions/${id}/start`);
  await page.goto(url(`/a/${id}`));
  await awaitText(page, 'terms-line', shown.shipping);
  await awaitText(page, 'terms-line', shown.taxLabel);
  await look(page, 'room');
  await details(buyer);
  await awaitText(page, 'sale-terms', shown.returns);
  await page.locator(b.at('sale-terms')).scrollIntoViewIfNeeded();
  await look(page, 'room-terms');
  await post(buyer, `/auctions/${id}/bids`, { amount: price });
  return id;
}

async function payAndDeliver({ look, openOrder }, { shown, needsIdentity }, { seller, buyer }, id) {
  const { page } = buyer;
  await openOrder(buyer, id, 'awaiting_payment');
  await awaitText(page, 'order-page', shown.total);
  await step(page, 'report_payment');
  await openOrder(seller, id, 'payment_reported');
  await step(seller.page, 'confirm_payment');
  await step(seller.page, 'ship');
  await openOrder(buyer, id, 'shipped');
  await step(page, 'confirm_delivery');
  await page.waitForSelector('[data-action=withdraw]');
  await look(page, 'order');
  await page.click(b.at('open-receipt'));
  for (const text of [shown.shipping, shown.tax, shown.total, shown.period])
    await awaitText(page, 'parcel-receipt', text);
  if (needsIdentity) await awaitText(page, 'parcel-receipt', 'Sora Kiln');
  await look(page, 'receipt');
}

async function confirmReturnStep(page, stage) {
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('returns')}[data-stage=${stage}]`);
}

async function returnLot({ look, openOrder }, { shown }, { seller, buyer }, id) {
  const { page } = buyer;
  await openOrder(buyer, id, 'delivered');
  await page.click('[data-action=withdraw]');
  await confirmReturnStep(page, 'requested');
  await awaitText(page, 'withdrawal-receipt', shown.total);
  await look(page, 'return');
  await page.click('[data-action=ship_return]');
  await page.fill('dialog [name=carrier]', 'Post');
  await page.fill('dialog [name=tracking]', '6889-0000-1111');
  await confirmReturnStep(page, 'shipped');
  await openOrder(seller, id, 'delivered');
  await seller.page.click('[data-action=accept_return]');
  await confirmReturnStep(seller.page, 'accepted');
  await awaitStatus(seller.page, 'refund_due');
  await step(seller.page, 'confirm_refund');
  await openOrder(buyer, id, 'refunded');
  await page.waitForSelector('[data-milestone=returned].done');
  await look(page, 'refunded');
  await page.click(b.at('bell'));
  await page.waitForSelector('[data-kind=return_accepted]');
  assert.equal(await page.locator('[data-kind=canceled]').count(), 0);
}

for (const market of MARKETS) {
  describe(`the ${market.preset} preset`, () => {
    const name = `presets-${market.preset}`;
    const shop = shopOf(stageWithProvider(name, env, 'direct', startEmptyNode), name);
    test(`a lot is sold and returned in ${market.country}`, { timeout: 300_000 }, async () => {
      const operator = await shop.member('olga', market.screen);
      await applyPreset(shop, market, operator);
      await followChecklist(shop, market, operator);
      const seller = await shop.member('sora', market.screen);
      const buyer = await shop.member('mina', market.screen);
      const people = { operator, seller, buyer };
      if (market.needsIdentity) await verifyTrader(shop, market, people);
      const id = await win(shop, market, people);
      await payAndDeliver(shop, market, people, id);
      await returnLot(shop, market, people, id);
      await leave(operator, seller, buyer);
    });
  });
}
