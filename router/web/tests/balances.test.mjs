// A seller's money from the charge to the payout and back, against the demo's simulated Stripe: exposure limits, a
// refund offer, an inquiry, batches with a reserve, the staff's credits, a debt, and the refunds after a ban.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { awaitBalance, decide, stripeAt } from './lib/books.mjs';
import * as b from './lib/browser.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus, openLotDetails, step } from './lib/orders.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const stage = stageWithProvider(
  'balances',
  ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
    RUSHROOM_AUTH_OPERATORS: ['olga', 'oscar'].map((name) => accountOf(issuer, name)).join(','),
    RUSHROOM_ORDERS_COMMISSION_BPS: '500',
    RUSHROOM_PAYMENTS_RESERVE_BPS: '1000',
    // A seller's charges stop at their limit, and a refund waits for their money.
    RUSHROOM_PAYMENTS_FEE_ALLOWANCES: 'USD=1',
    RUSHROOM_PAYMENTS_REFUND_ADVANCES: 'USD=1',
  }),
  'stripe',
);
const { url, member, post, lookTwice, openOrder } = shopOf(stage, 'balances');
const PRICE = 10_000;
/** After a refund of $20.00 and the commission, the first lot earns $76.00, of which a tenth is reserved. */
const RESERVE = 760;
const BATCH = 6_840;
/** Longer than two polls of a balance. */
const WAIT_MS = 45_000;

const openEarnings = ({ page }) => page.goto(url('/sales?tab=earnings'));
const openBooks = ({ page }, seller) => page.goto(url(`/staff?tab=books&seller=${seller.id}`));
const awaitWait = (page, wait, minor) => page.waitForSelector(`[data-wait=${wait}][data-minor="${minor}"]`);
const awaitBatch = (page, status, minor) => page.waitForSelector(`[data-batch=${status}][data-minor="${minor}"]`);

/** Saves the buyer's card and the seller's payout account. Returns the simulated Stripe. */
async function setUp({ seller, buyer }) {
  await post(buyer, '/me/wallet/address', { ...ADDRESS, country: 'KR' }, 'PUT');
  const setup = await post(buyer, '/me/wallet/card-setup', { return_path: '/me' });
  await buyer.page.goto(setup.url);
  await buyer.page.click('[data-card=success]');
  await buyer.page.waitForSelector(`${b.at('wallet-card')}:has-text("4242")`);
  const account = { country: 'US', email: 'sora@example.com', return_path: '/sales?tab=earnings' };
  await seller.page.goto((await post(seller, '/me/payout-account/onboarding', account)).url);
  await seller.page.click('[data-action=complete]');
  await seller.page.waitForSelector(b.at('payout-dashboard'));
  const stripe = stripeAt(new URL(setup.url).origin);
  await stripe.perform({ action: 'top_up', currency: 'usd', amount: 100_000 });
  return stripe;
}

async function sell({ seller, buyer }, title) {
  const lot = { title, currency: 'USD', start_price: PRICE, buy_now: PRICE, duration_ms: 600_000 };
  const { id } = await post(seller, '/auctions', lot);
  await post(seller, `/auctions/${id}/start`);
  await post(buyer, `/auctions/${id}/bids`, { amount: PRICE });
  return id;
}

async function saveLimit(page, reason) {
  await page.fill(`${b.at('limit')} [name=reason]`, reason);
  await page.click(`${b.at('limit')} [type=submit]`);
  await page.waitForSelector('dialog', { state: 'detached' });
}

/** The operator lowers one party's limit, which holds the next charge until they restore it. */
async function sellOverLimit(people, role, title) {
  const { buyer, operator } = people;
  const { page } = operator;
  const exposure = `[data-exposure=${role}][data-user="${people[role].id}"]`;
  await page.goto(url(`/staff?tab=users&q=${people[role].id}`));
  await page.click('[data-verb=add-limit]');
  await page.selectOption(`${b.at('limit')} [name=role]`, role);
  await page.selectOption(`${b.at('limit')} [name=currency]`, 'USD');
  await page.fill(`${b.at('limit')} [name=limit]`, '1');
  await lookTwice(page, `${role}-limit`);
  await saveLimit(page, 'Not known to us');
  await page.waitForSelector(`${exposure}[data-limit="100"]`);

  const lot = await sell(people, title);
  await openOrder(buyer, lot, 'awaiting_payment');
  await buyer.page.waitForSelector(`[data-hold=${role}_limit]`);
  assert.equal(await buyer.page.locator(b.at('card-payment')).count(), 0);
  await lookTwice(buyer.page, `${role}-hold`);

  await page.click('[data-list=exposures][data-badge="1"]');
  await page.waitForSelector(`article:first-of-type ${exposure}[data-review=true]`);
  await lookTwice(page, `${role}-review`);
  await page.click(`${exposure} [data-verb=change-limit]`);
  await page.check('[name=automatic]');
  await saveLimit(page, 'Checked');
  await awaitStatus(buyer.page, 'paid');
  await page.waitForSelector('[data-list=exposures]:not([data-badge])');
  return lot;
}

async function offerRefund({ seller, buyer }, dollars) {
  await seller.page.click('[data-action=offer_refund]');
  await seller.page.fill('#refund-amount', String(dollars));
  await seller.page.keyboard.press('Enter');
  await seller.page.click(b.at('yes'));
  await buyer.page.waitForSelector(`${b.at('refund-offer')}[data-minor="${dollars * 100}"]`);
}

async function settleComplaint(people, lot) {
  const { seller, buyer } = people;
  await openEarnings(seller);
  await awaitWait(seller.page, 'delivery', 9_500);
  await openOrder(seller, lot, 'paid');
  await step(seller.page, 'ship');
  await awaitStatus(buyer.page, 'shipped');
  await step(buyer.page, 'open_dispute');
  await offerRefund(people, 10);
  await seller.page.waitForSelector('[data-state=disputed] [data-action=refund]');
  await lookTwice(seller.page, 'complaint');
  await step(buyer.page, 'decline_refund', 'disputed');
  await openLotDetails(seller.page);
  await seller.page.waitForSelector('[data-event=refund_offer_declined]:has-text("declined")');

  await offerRefund(people, 5);
  await buyer.page.click('[data-action=accept_refund]');
  await offerRefund(people, 20);
  assert.equal(await buyer.page.locator('dialog').count(), 0, 'a changed offer closes its confirmation');
  await lookTwice(buyer.page, 'offer');
  await step(buyer.page, 'accept_refund', 'shipped');
  await openLotDetails(buyer.page);
  await buyer.page.waitForSelector('[data-transfer=refund][data-status=done]:has-text("$20")');
}

async function answerInquiry({ seller, buyer, operator }, lot, stripe) {
  const [charge] = (await stripe.books()).charges;
  await stripe.perform({ action: 'inquiry', payment_intent: charge.payment_intent, amount: 8_000 });
  const statement = 'The buyer <b>signed</b> for the parcel.';
  const panel = b.at('bank-case');
  await seller.page.fill(`${panel} textarea`, statement);
  assert.match(await seller.page.textContent(panel), /didn’t authorize.*Bank’s deadline.*due by/);
  await lookTwice(seller.page, 'inquiry');
  await seller.page.click(`${panel} [type=submit]`);
  await seller.page.waitForSelector(`${b.at('toast')}:has-text("Saved")`);

  await openOrder(operator, lot, 'shipped');
  assert.equal(await operator.page.textContent(b.at('bank-statement')), statement);
  await step(operator.page, 'release_payout', 'shipped');
  await buyer.page.waitForSelector(b.at('chargeback'));
  assert.equal(await buyer.page.locator(panel).count(), 0);
}

async function payOut({ seller, buyer, operator }, stripe) {
  await step(buyer.page, 'confirm_delivery');
  await seller.page.waitForSelector(`${b.at('payout')}[data-status=paid]`);
  assert.match(await seller.page.textContent(b.at('payout-reserve')), /\$7\.60.*until/);
  await openEarnings(seller);
  await awaitWait(seller.page, 'reserve', RESERVE);
  await awaitBatch(seller.page, 'paid', BATCH);
  assert.match(await seller.page.textContent(b.at('payout-schedule')), /10%.*90 days/);
  assert.equal(await seller.page.textContent(`${b.at('month-summary')} [data-figure=closing]`), '$7.60');
  await lookTwice(seller.page, 'earnings');

  const [transfer] = (await stripe.books()).balance_transfers;
  await stripe.perform({ action: 'dashboard_reversal', transfer: transfer.id, amount: 1_000 });
  await seller.page.goto(url('/activity'));
  await seller.page.waitForSelector('[data-kind=payout_returned]:has-text("reversed")');
  await lookTwice(seller.page, 'inbox');
  const { page } = operator;
  await openBooks(operator, seller);
  await awaitWait(page, 'returned', 1_000);
  await decide(page, 'paid_by_hand', 'Bank transfer', '4');
  await awaitBatch(page, 'by_hand', 400);
  await lookTwice(page, 'returned');
  await decide(page, 'release', 'Reversed by mistake');
  await awaitBatch(page, 'paid', 600);
}

async function approveCredit({ seller, operator: { page }, approver }) {
  await decide(page, 'credit', 'Lost parcel', '6000');
  await page.waitForSelector(`${b.at('pending-credits')}:has-text("$6,000")`);
  assert.equal(await page.locator('[data-decision=approve_credit]').count(), 0);
  await decide(page, 'cancel_credit', 'Mistyped');
  await decide(page, 'credit', 'Lost parcel', '600');
  await openBooks(approver, seller);
  await approver.page.waitForSelector(`${b.at('pending-credits')}:has-text("$600")`);
  await lookTwice(approver.page, 'credit');
  await decide(approver.page, 'approve_credit', 'Checked');
  await awaitBatch(approver.page, 'paid', 60_000);
}

async function payDebt({ seller, buyer, operator }, lot) {
  const { page } = seller;
  await openOrder(seller, lot, 'delivered');
  await step(page, 'refund', 'refund_due');
  await buyer.page.waitForSelector('[data-deadline=refund]');
  await lookTwice(buyer.page, 'refund-deadline');
  await page.click('[data-deadline=refund] a');
  await awaitBalance(page, 'owed', BATCH);
  await lookTwice(page, 'debt');
  await page.click(b.at('pay-debt'));
  await page.click('[data-card=success]');
  await awaitBalance(page, 'owed', 0);
  await awaitStatus(buyer.page, 'refunded');

  await decide(operator.page, 'charge', 'Return label', '7');
  await page.goto(url('/me'));
  await page.click(b.at('erase'));
  await page.click(b.at('yes'));
  assert.match(await page.textContent(b.at('erase-refused')), /you owe the site/);
}

/** The site's balance at Stripe is empty, so the first refund stays pending there. */
async function refundAfterBan(people, stripe) {
  const { seller, buyer, operator } = people;
  const teapot = await sellOverLimit(people, 'buyer', 'Celadon teapot');
  const cups = await sell(people, 'Two tea cups');
  await openOrder(buyer, cups, 'paid');
  await stripe.setAccount({ needs_cover: true });
  await stripe.perform({ action: 'bank_payout', currency: 'usd', amount: (await stripe.books()).balance.usd });
  await post(operator, `/admin/users/${seller.id}`, { blocked: 'Fraud' }, 'PUT');
  await openOrder(buyer, teapot, 'paid');
  await buyer.page.waitForSelector('[data-deadline=abandon]');
  await lookTwice(buyer.page, 'banned');
  await step(buyer.page, 'cancel', 'refund_due');
  await buyer.page.waitForSelector('[data-obstacle=accepted]');

  const { page } = operator;
  await page.goto(url('/staff?tab=books'));
  await page.click(`${b.at('reconciliation')} [type=submit]`);
  await page.waitForSelector('[data-progress=done]');
  assert.match(await page.textContent('[data-advice=add_funds]'), /Add funds/);
  await lookTwice(page, 'reconciliation');
  await stripe.perform({ action: 'top_up', currency: 'usd', amount: 2 * PRICE });
  await awaitStatus(buyer.page, 'refunded');
  await openBooks(operator, seller);
  await decide(page, 'refund_unshipped', 'Banned');
  await openOrder(buyer, cups, 'refunded');
}

test('each party sees why money waits, and can do what ends the wait', { timeout: 600_000 }, async () => {
  const members = await Promise.all(['sora', 'minji', 'olga', 'oscar'].map((name) => member(name)));
  for (const { page } of members) page.setDefaultTimeout(WAIT_MS);
  const [seller, buyer, operator, approver] = members;
  const people = { seller, buyer, operator, approver };
  const stripe = await setUp(people);
  const jar = await sellOverLimit(people, 'seller', 'Moon jar');
  await settleComplaint(people, jar);
  await answerInquiry(people, jar, stripe);
  await payOut(people, stripe);
  await approveCredit(people);
  await payDebt(people, jar);
  await refundAfterBan(people, stripe);
  await leave(...members);
});

/** Takes a step in the panel for returns, and waits for its stage. */
async function returnStep({ page }, action, result) {
  await page.click(`[data-action=${action}]`);
  if (action === 'ship_return') {
    await page.fill('dialog [name=carrier]', 'CJ대한통운');
    await page.fill('dialog [name=tracking]', '6889-0000-1111');
  }
  await lookTwice(page, `${action}-dialog`);
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('returns')}[data-stage=${result}]`);
  await lookTwice(page, `return-${result}`);
}

test('a buyer cancels one lot and returns another', { timeout: 300_000 }, async () => {
  const members = await Promise.all(['hana', 'jun', 'olga'].map((name) => member(name)));
  for (const { page } of members) page.setDefaultTimeout(WAIT_MS);
  const [seller, buyer, operator] = members;
  await setUp({ seller, buyer });
  await operator.page.goto(url('/staff?tab=site&section=returns'));
  await operator.page.fill('[name=withdrawal_days]', '14');
  await operator.page.click(`${b.at('return-rules')} [type=submit]`);
  await operator.page.waitForSelector(b.at('toast'));
  await lookTwice(operator.page, 'return-rules');
  const settings = { shipping: [], payment_instructions: '', return_address: '12 Kiln Road' };
  await post(seller, '/me/seller-settings', settings, 'PUT');

  await openOrder(buyer, await sell({ seller, buyer }, 'Tea bowl'), 'paid');
  await returnStep(buyer, 'withdraw', 'canceled');
  await awaitStatus(buyer.page, 'refunded');

  const vase = await sell({ seller, buyer }, 'Vase');
  await openOrder(seller, vase, 'paid');
  await step(seller.page, 'ship');
  await openOrder(buyer, vase, 'shipped');
  await step(buyer.page, 'confirm_delivery');
  await returnStep(buyer, 'withdraw', 'requested');
  assert.equal(await buyer.page.textContent(b.at('return-address')), '12 Kiln Road');
  assert.match(await buyer.page.textContent(b.at('withdrawal-receipt')), /Vase.*\$100/);
  await returnStep(buyer, 'ship_return', 'shipped');
  for (const [{ page }, list] of [
    [seller, 'sales'],
    [buyer, 'purchases'],
  ]) {
    await page.goto(url(`/${list}`));
    await page.waitForSelector('[data-return=shipped]');
    await lookTwice(page, `return-in-${list}`);
  }
  await openOrder(seller, vase, 'delivered');
  await returnStep(seller, 'receive_return', 'received');
  await returnStep(seller, 'accept_return', 'accepted');
  await openOrder(buyer, vase, 'refunded');
  await leave(...members);
});
