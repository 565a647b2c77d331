// The operator publishes their business details and requires identities. A trader gives theirs, staff verify it, and a
// buyer sees its public part on the lot and on the order.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { onAir } from './lib/people.mjs';
import { DESKTOP, PHONE } from './lib/screens.mjs';
import { leave, shopOf } from './lib/shop.mjs';
import { confirmImport } from './lib/studio.mjs';

const stage = stageWithProvider(
  'identity',
  ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
    RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
    RUSHROOM_AUTH_TOKEN_S: '3600',
  }),
  'direct',
  startEmptyNode,
);
const { url, member, post, lookTwice } = shopOf(stage, 'identity');

const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: 10_000, duration_ms: 600_000 };
const CONTACT = { address: '경기도 이천시 도자예술로 52', phone: '031-555-0100', email: 'shop@example.com' };
const REGISTER_NUMBER = '123-45-67891';
const TAX_NUMBER = '900101-1234567';

async function submit(page, form, values) {
  for (const [field, value] of Object.entries(values)) await page.fill(`#identity-${field}`, value);
  await page.click(`${b.at(form)} button[type=submit]`);
}

async function requireIdentities({ page }) {
  await page.goto(url('/staff?tab=site&section=identity'));
  for (const name of ['operator', 'sellers', 'trader.tax_number']) await page.check(`input[name="${name}"]`);
  await page.fill('input[name=grace_days]', '0');
  await page.selectOption('#identity-country', 'KR');
  await submit(page, 'identity-settings', { ...CONTACT, legal_name: 'Market Ltd', register_number: REGISTER_NUMBER });
  assert.match(await page.textContent(b.at('operator-details')), /Market Ltd.*not a party/s);
  await lookTwice(page, 'settings');
}

async function giveIdentity({ page }) {
  await page.goto(url('/studio'));
  await page.waitForSelector(b.at('identity-link'));
  await lookTwice(page, 'studio');
  await page.click(b.at('identity-link'));
  await page.check('input[name=kind][value=trader]');
  await submit(page, 'own-identity', {
    ...CONTACT,
    legal_name: 'Icheon Kiln',
    register_number: '123-45-67890',
    tax_number: TAX_NUMBER,
  });
  await page.waitForSelector('#identity-register_number[aria-invalid=true]');
  await submit(page, 'own-identity', { register_number: REGISTER_NUMBER });
  await page.waitForSelector('[data-standing=suspended][data-review=pending]');
  await lookTwice(page, 'form');
}

async function prepareWhileWaiting(seller) {
  const { page } = seller;
  await page.goto(url('/studio'));
  await page.waitForSelector('[data-step=identity]:has-text("Waiting for our staff")');
  await lookTwice(page, 'waiting');
  await page.click(b.at('new-show'));
  await page.fill('#f-show-title', 'First show');
  await page.waitForSelector('#f-show-start:disabled');
  await lookTwice(page, 'waiting-show');
  await page.click(`${b.at('show-form')} button[type=submit]`);
  await page.setInputFiles(b.at('import-file'), {
    name: 'lots.csv',
    mimeType: 'text/csv',
    buffer: Buffer.from('Title,Start price\nCup,5000\n'),
  });
  await page.click('[data-question=currency] [data-option=KRW]');
  await confirmImport(page);
  await page.click(b.at('import-submit'));
  await page.waitForSelector(`${b.at('prepare')}[data-lots="1"]`);
  const show = page.url().split('/').at(-1);

  await page.click(b.at('rehearse'));
  await page.waitForSelector(b.at('rehearsal'));
  await onAir(seller);
  await page.goto(url(`/studio/shows/${show}`));
  await page.click('[data-source=test]');
  await page.click(b.at('go-live'));
  await page.getByText('You can sell once your seller details are accepted').waitFor();
  await b.shot(page, 'identity-waiting-live');
}

async function verify(operator, seller) {
  const { page } = operator;
  const card = page.locator(`[data-identity="${seller.id}"]`);
  await eventually(
    'the identity is in the queue',
    () => post(operator, '/admin/queues', {}, 'GET'),
    ({ identities }) => identities === 1,
  );
  await page.goto(url('/staff?tab=identities'));
  await card.waitFor();
  await lookTwice(page, 'queue');
  await card.getByRole('button', { name: 'Verify', exact: true }).click();
  await card.waitFor({ state: 'detached' });

  await page.fill('#staff-who', seller.id);
  await page.press('#staff-who', 'Enter');
  await page.click(b.at('user-identity'));
  await page.waitForSelector(`${b.at('person')}:has-text("${TAX_NUMBER}")`);
  await lookTwice(page, 'account');
  await page.click('[data-verb=approve-seller]');
  await page.waitForSelector(`${b.at('toast')}:has-text("is approved to sell")`);
  await page.goto(url('/staff?tab=sellers'));
  await page.waitForSelector('[data-list=users][aria-pressed=true]');
  await page.click('[data-list=approved]');
  await page.click(`[data-applicant="${seller.id}"] a`);
  await page.waitForSelector(`[data-person="${seller.id}"]`);
}

async function expectPublicPart(page) {
  assert.match(await page.textContent(b.at('seller-identity')), /Verified.*Icheon Kiln.*123-45-67891/s);
  assert.ok(!(await page.content()).includes(TAX_NUMBER));
}

test('a trader is verified, and a buyer sees who sells', { timeout: 600_000 }, async () => {
  const operator = await member('olga', DESKTOP);
  const seller = await member('sora', DESKTOP);
  const buyer = await member('mina', PHONE);
  await requireIdentities(operator);
  const { id } = await post(seller, '/auctions', LOT);
  await assert.rejects(post(seller, `/auctions/${id}/start`), /403 .*identity_required/s);
  await giveIdentity(seller);
  await prepareWhileWaiting(seller);
  await verify(operator, seller);

  await post(seller, `/auctions/${id}/start`);
  await buyer.page.goto(url(`/a/${id}`));
  await buyer.page.click('.dock-item');
  await expectPublicPart(buyer.page);
  await buyer.page.locator(b.at('seller-identity')).scrollIntoViewIfNeeded();
  await b.shot(buyer.page, 'identity-lot');
  await post(buyer, `/auctions/${id}/bids`, { amount: LOT.buy_now });
  await buyer.page.goto(url(`/orders/${id}`));
  await buyer.page.click(b.at('seller-details'));
  await expectPublicPart(buyer.page);
  await lookTwice(buyer.page, 'order');

  await seller.page.goto(url('/me'));
  await seller.page.click(b.at('erase'));
  assert.match(await seller.page.textContent(b.at('identity-retention')), /kept for 5 years/);
  await b.shot(seller.page, 'identity-erasure');
  await leave(operator, seller, buyer);
});
