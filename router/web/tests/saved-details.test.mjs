// A page charges or removes only the card or the e-mail address that it shows, although another device has replaced it.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { eventually } from './lib/eventually.mjs';
import { openMail } from './lib/mail.mjs';
import { stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus } from './lib/orders.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const directory = mkdtempSync(join(tmpdir(), 'rushroom-mail-'));
const settings = { RUSHROOM_AUTH_OIDC_SCOPES: 'openid profile email', RUSHROOM_MAIL_DIRECTORY: directory };
const stage = stageWithProvider('saved-details', settings, 'stripe');
after(() => rmSync(directory, { recursive: true }));
const { url, member, post, openOrder } = shopOf(stage, 'saved-details');
const OPTIONS = { timeout: 120_000 };
const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: 20_000, duration_ms: 600_000 };
const LAST_DIGITS = { declined: '0341', success: '4242' };
const CARD_CHANGE = '.field-error:has-text("Card: Visa •••• 0341 → Visa •••• 4242")';

const get = (who, path) => post(who, path, {}, 'GET');

/** Goes through one of the simulated Stripe's pages on another device. */
async function visitStripe(who, path, body, button) {
  const { page, context } = await b.person(stage.chrome);
  await page.goto((await post(who, path, { ...body, return_path: '/me' })).url);
  await page.click(button);
  await page.waitForSelector(b.at('way-oidc'));
  await context.close();
}

async function saveCard(buyer, card) {
  await visitStripe(buyer, '/me/wallet/card-setup', {}, `[data-card=${card}]`);
  await eventually('the card is saved', async () => (await get(buyer, '/me/wallet')).card?.last4 === LAST_DIGITS[card]);
}

async function buyerWithDeclinedCard(name) {
  const buyer = await member(name);
  await post(buyer, '/me/wallet/address', { ...ADDRESS, country: 'KR' }, 'PUT');
  await saveCard(buyer, 'declined');
  return buyer;
}

test('the pay button charges only the card that it names', OPTIONS, async () => {
  const [seller, buyer] = [await member('sora'), await buyerWithDeclinedCard('ann')];
  const { page } = buyer;
  const account = { country: 'US', email: 'sora@example.test' };
  await visitStripe(seller, '/me/payout-account/onboarding', account, '[data-action=complete]');
  await get(seller, '/me/payout-account');
  const shipping = [{ currency: 'KRW', fee: 3_000, additional_fee: 0 }];
  await post(seller, '/me/seller-settings', { shipping, payment_instructions: '' }, 'PUT');
  const { id } = await post(seller, '/auctions', LOT);
  await post(seller, `/auctions/${id}/start`);
  await post(buyer, `/auctions/${id}/bids`, { amount: LOT.buy_now });
  await openOrder(buyer, id, 'awaiting_payment');
  await page.waitForSelector('[data-action=pay_saved_card]:has-text("0341")');

  await saveCard(buyer, 'success');
  await page.click('[data-action=pay_saved_card]:has-text("0341")');
  await page.waitForSelector(CARD_CHANGE);
  assert.equal((await get(buyer, `/orders/${id}`)).charge.reason, 'declined');
  await page.click('[data-action=pay_saved_card]:has-text("4242")');
  await awaitStatus(page, 'paid');
  await leave(seller, buyer);
});

test('a card that was saved after the question is not removed', OPTIONS, async () => {
  const buyer = await buyerWithDeclinedCard('bea');
  const { page } = buyer;
  const askToRemove = (digits) => page.click(`${b.at('wallet-card')}:has-text("${digits}") [data-action=remove]`);
  await page.reload();
  await askToRemove('0341');
  await saveCard(buyer, 'success');
  await page.click(b.at('yes'));
  await page.waitForSelector(CARD_CHANGE);
  assert.equal((await get(buyer, '/me/wallet')).card.last4, '4242');
  await askToRemove('4242');
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('wallet-card')}[data-saved=false]`);
  await leave(buyer);
});

test(
  'only the e-mail address in the question is removed, and a lost response does not hide that',
  OPTIONS,
  async () => {
    const user = await member('mina');
    const { page } = user;
    const address = 'mina@shop.example';
    await page.goto(url('/activity?tab=email'));
    await page.click(b.at('email-remove'));
    await post(user, '/me/email/address', { address });
    const reader = await openMail({ directory, chrome: stage.chrome }, 'code-en', address, '');
    await post(user, '/me/email/verification', { code: await reader.page.getByText(/^\d{6}$/).textContent() });
    await page.click(b.at('yes'));
    await page.waitForSelector(`.field-error:has-text("mina@example.test → ${address}")`);
    assert.equal((await get(user, '/me/email')).address, address);

    await page.route('**/me/email/address', (route) => route.fetch().then(() => route.abort()));
    await page.click(b.at('email-remove'));
    await page.click(b.at('yes'));
    await page.waitForSelector(b.at('email-address'), { state: 'detached' });
    assert.equal(await page.locator('.field-error').count(), 0);
    await leave(user, reader);
  },
);
