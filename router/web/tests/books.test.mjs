// A seller and an accomplice try to refund with the operator's money, against the demo's simulated Stripe: fee rules,
// holds, stuck orders, balances and statements.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { strFromU8, unzipSync } from 'fflate';
import { awaitBalance, decide, stripeAt } from './lib/books.mjs';
import * as b from './lib/browser.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus, checkOut, openLotDetails, step } from './lib/orders.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const stage = stageWithProvider(
  'books',
  ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
    RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
    RUSHROOM_ORDERS_COMMISSION_BPS: '500',
    // A real site's default. The demo has no delay.
    RUSHROOM_PAYMENTS_NEW_SELLER_DELAY_DAYS: '7',
    // The refund waits for its deadline, unless an operator advances it.
    RUSHROOM_PAYMENTS_REFUND_ADVANCES: 'USD=1',
    // Its default follows the key above.
    RUSHROOM_PAYMENTS_STAFF_CREDITS: 'USD=50000',
  }),
  'stripe',
);
const { url, member, post, lookTwice, openOrder } = shopOf(stage, 'books');
/** Each lot costs $100.00, of which the seller pays $5.00 of commission and a processing fee of $3.20. */
const PRICE = 10_000;
const PAYOUT = 9_180;

async function setFees({ page }) {
  await page.goto(url('/staff?tab=site'));
  await page.fill('#site-processing', '2.9');
  await page.click('[data-verb=add-fee-currency]');
  await page.selectOption('.site-fee-row select', 'USD');
  await page.fill('[name=processing_fixed]', '0.30');
  await lookTwice(page, 'fees');
  await page.press('#site-processing', 'Enter');
  await page.waitForSelector(b.at('toast'));
}

async function sell({ seller, buyer }, title) {
  const lot = { title, currency: 'USD', start_price: PRICE, buy_now: PRICE, duration_ms: 600_000 };
  const { id } = await post(seller, '/auctions', lot);
  await post(seller, `/auctions/${id}/start`);
  await post(buyer, `/auctions/${id}/bids`, { amount: PRICE });
  return id;
}

/** Checkout leads to no payment page while the seller cannot be paid. Returns the simulated Stripe. */
async function payOnceOnboarded({ seller, buyer }, lot) {
  await buyer.page.goto(url(`/checkout/${lot}`));
  await checkOut(buyer.page);
  await buyer.page.waitForSelector('[data-hold=seller_account]');
  assert.equal(await buyer.page.locator(b.at('card-payment')).count(), 0);
  await post(buyer, '/me/wallet/address', { ...ADDRESS, country: 'KR' }, 'PUT');
  const setup = await post(buyer, '/me/wallet/card-setup', { return_path: '/me' });
  await buyer.page.goto(setup.url);
  await buyer.page.click('[data-card=success]');
  await buyer.page.waitForSelector(`${b.at('wallet-card')}:has-text("4242")`);
  const stripe = stripeAt(new URL(setup.url).origin);

  const { page } = seller;
  await openOrder(seller, lot, 'awaiting_payment');
  await lookTwice(page, 'payment-hold');
  assert.deepEqual((await stripe.books()).charges, []);
  await page.click(`${b.at('payment-hold')} a`);
  await page.waitForSelector('[data-block=no_account]');
  await page.selectOption('#payout-country', 'US');
  await page.fill('#payout-email', 'sora@example.com');
  await page.click(b.at('onboard'));
  await page.click('[data-action=complete]');
  await page.waitForSelector(b.at('payout-dashboard'));
  return stripe;
}

/** The buyer's confirmation does not pay a new seller, and the operator's does not pay one who is on hold. */
async function deliverAndRelease({ seller, buyer, operator }, lot) {
  await openOrder(seller, lot, 'paid');
  await seller.page.waitForSelector('[data-deadline=ship]');
  await openLotDetails(seller.page);
  assert.match(await seller.page.textContent(b.at('processing-fee')), /\$3\.20/);
  await step(seller.page, 'ship');
  await openOrder(buyer, lot, 'shipped');
  await buyer.page.waitForSelector('[data-deadline=complete]');
  await step(buyer.page, 'confirm_delivery');

  const { page } = operator;
  await page.goto(url(`/staff?tab=books&seller=${seller.id}`));
  await awaitBalance(page, 'pending', PAYOUT);
  await decide(page, 'hold', '<b>Same</b> address as the buyer');
  await openOrder(operator, lot, 'delivered');
  await step(page, 'accept_delivery', 'delivered');
  await page.waitForSelector('[data-event=delivery_accepted]');
  await seller.page.goto(url('/sales?tab=earnings'));
  await awaitBalance(seller.page, 'held', PAYOUT);
  assert.match(await seller.page.textContent(b.at('hold-reason')), /<b>Same<\/b> address/);
  await lookTwice(seller.page, 'balance');

  await page.click('a[href*="tab=books"]');
  await decide(page, 'release', 'Explained');
  await decide(page, 'end_delay', 'Known seller');
  await openOrder(seller, lot, 'delivered');
  await seller.page.waitForSelector(`${b.at('payout')}[data-status=paid]`);
}

async function refundAfterWithdrawing({ seller, buyer, operator }, lot, stripe) {
  const charge = async () => (await stripe.books()).charges[0];
  await stripe.perform({ action: 'withdraw', account: (await stripe.books()).balance_transfers[0].destination });
  await step(seller.page, 'refund', 'refund_due');
  for (const { page } of [seller, buyer]) {
    await page.waitForSelector('[data-obstacle=needs_funds]');
    assert.equal(await page.locator('[data-action=advance_refund]').count(), 0);
  }
  assert.deepEqual((await charge()).refunds, []);

  const { page } = operator;
  await page.reload();
  await awaitBalance(page, 'owed', PAYOUT + 320);
  await lookTwice(page, 'debt');
  assert.equal(await page.locator(b.at('stuck-orders')).count(), 0, 'a refund with a deadline needs no operator');
  const booksUrl = page.url();
  await openOrder(operator, lot, 'refund_due');
  await page.waitForSelector('[data-transfer=refund][data-status=needs_funds]');
  await lookTwice(page, 'stuck');
  await step(page, 'advance_refund', 'refunded');

  await stripe.perform({ action: 'fail_refund', refund: (await charge()).refunds[0].id });
  await page.waitForSelector('[data-obstacle=refused]');
  await page.goto(booksUrl);
  await page.click(`${b.at('stuck-orders')} a`);
  await step(page, 'retry_transfers', 'refunded');
  assert.deepEqual(
    (await charge()).refunds.map(({ amount }) => amount),
    [PRICE],
  );
}

/** A second sale repays most of the debt, and the operator settles the rest. */
async function repay(people) {
  const { seller, buyer, operator } = people;
  const lot = await sell(people, 'Celadon teapot');
  await openOrder(seller, lot, 'paid');
  await step(seller.page, 'ship');
  await post(buyer, `/orders/${lot}/actions`, { action: 'confirm_delivery' });
  await awaitStatus(seller.page, 'delivered');
  assert.match(await seller.page.textContent(b.at('debt-repaid')), /\$91\.80/);

  const { page } = operator;
  await page.click('a[href*="tab=books"]');
  await awaitBalance(page, 'owed', 320);
  await page.click('[data-decision=debt_paid]');
  await page.fill('[name=amount]', '3.21');
  await page.fill('[name=reason]', 'Bank transfer');
  await page.click(`${b.at('decision')} [type=submit]`);
  assert.match(await page.textContent('#decision-error'), /\$3\.20/);
  await b.shot(page, 'books-decision');
  await page.keyboard.press('Escape');
  await page.click(b.at('yes'));
  await decide(page, 'charge', 'Return label', '7');
  await decide(page, 'debt_paid', 'Bank transfer', '10');
  await awaitBalance(page, 'owed', 20);
}

async function downloadWorkbook(page) {
  const [file] = await Promise.all([page.waitForEvent('download'), page.click(b.at('export-xlsx'))]);
  return Object.values(unzipSync(await readFile(await file.path())))
    .map((part) => strFromU8(part))
    .join('');
}

const figure = async (page, scope, name) =>
  Number(await page.getAttribute(`${b.at(scope)} [data-figure=${name}]`, 'data-minor'));

async function readStatements({ seller, operator }, stripe) {
  await stripe.perform({ action: 'bank_payout', currency: 'usd', amount: 100 });
  const { balance_transfers: batches, balance } = await stripe.books();
  const transferId = batches[0].id;
  await seller.page.goto(url('/sales?tab=earnings'));
  await seller.page.waitForSelector('[data-list=earnings][aria-pressed=true]');
  assert.equal(await figure(seller.page, 'month-summary', 'closing'), -20);
  await seller.page.click(b.at('statement-entries'));
  await seller.page.waitForSelector(`[data-event=credit_payout]:has-text("${transferId}")`);
  assert.ok((await downloadWorkbook(seller.page)).includes(transferId));
  await lookTwice(seller.page, 'statement');
  await seller.page.selectOption('[name=month]', { index: 2 });
  await seller.page.waitForSelector(b.at('no-entries'));

  const { page } = operator;
  await page.click('[data-list=books]');
  assert.equal(await figure(page, 'processor', 'closing'), balance.usd);
  assert.equal(await page.getAttribute(b.at('processor'), 'data-difference'), '0');
  assert.equal(await figure(page, 'statement', 'revenue'), 500 + 700, "the processing fees equal Stripe's");
  assert.ok((await downloadWorkbook(page)).includes(transferId));
  await lookTwice(page, 'site');
}

async function resetPayoutAccount({ seller, operator: { page } }) {
  await page.goto(url(`/staff?tab=users&q=${seller.id}`));
  await page.fill(`${b.at('staff-payout-account')} [name=reason]`, 'Closed by Stripe');
  await lookTwice(page, 'payout-account');
  await page.click('[data-verb=reset-payout-account]');
  await page.click(b.at('yes'));
  await page.waitForSelector(b.at('staff-payout-account'), { state: 'detached' });
  await page.click('a[href*="tab=books"]');
  await page.waitForSelector('[data-block=no_account]');
}

test("a withdrawn payout becomes the seller's debt, and the books match Stripe's", { timeout: 420_000 }, async () => {
  const [seller, buyer, operator] = await Promise.all(['sora', 'minji', 'olga'].map((name) => member(name)));
  const people = { seller, buyer, operator };
  await setFees(operator);
  const lot = await sell(people, 'Moon jar');
  const stripe = await payOnceOnboarded(people, lot);
  await deliverAndRelease(people, lot);
  await refundAfterWithdrawing(people, lot, stripe);
  await repay(people);
  await readStatements(people, stripe);
  await resetPayoutAccount(people);
  await leave(seller, buyer, operator);
});
