// The staff's decisions about money and people, while a colleague decides too or a response is lost.
import assert from 'node:assert/strict';
import { afterEach, before, describe, test } from 'node:test';
import { ApiUser, signInUrl } from './lib/api-user.mjs';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS } from './lib/orders.mjs';
import { node } from './lib/people.mjs';
import { shopOf } from './lib/shop.mjs';

const env = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: ['olga', 'oscar'].map((name) => accountOf(issuer, name)).join(','),
  RUSHROOM_PAYMENTS_PAYOUTS: 'bank_file',
});
const stage = stageWithProvider('decisions', env, 'direct', startEmptyNode);
const { url } = shopOf(stage, 'decisions');

const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: 20_000, duration_ms: 600_000 };
/** How often the page sends a request before it gives up. */
const TRIES = 4;
const SUBMIT = 'dialog [type=submit]';
const ERROR = 'dialog .field-error';

/** `page` is the operator Olga's, and Oscar is her colleague. */
let page, oscar, sora, ann;

const signIn = (name) => ApiUser.signIn(stage.cluster, node(stage.cluster, 1), name);
const balanceOf = (seller) => oscar.get(`/balance?seller=${seller.id}`);
const closed = () => page.waitForSelector('dialog', { state: 'detached' });

/** The next requests reach the server, and their responses do not reach the page. */
const loseResponses = (pattern, times = 1) =>
  page.route(pattern, (route) => route.fetch().then(() => route.abort()), { times });

/** Whether each of the latest audit entries with these words was a retry, newest first. */
async function auditEffects(words, count) {
  const { items } = await oscar.get('/admin/audit?kind=action');
  const entries = items.filter(({ what }) => what.startsWith(words)).slice(0, count);
  return entries.map(({ what }) => (what.includes('effect: repeat') ? 'repeat' : 'done'));
}

async function paidOrder() {
  await ann.put('/me/wallet/address', { ...ADDRESS, country: 'KR' });
  const { id } = await sora.post('/auctions', LOT);
  await sora.post(`/auctions/${id}/start`);
  await ann.post(`/auctions/${id}/bids`, { amount: LOT.buy_now });
  const read = () => ann.get(`/orders/${id}`).catch(() => undefined);
  const { total } = await eventually('the order awaits payment', read, (order) => order?.state === 'awaiting_payment');
  await sora.post(`/orders/${id}/actions`, { action: 'confirm_payment', amount: total });
  return id;
}

describe('decisions', { timeout: 240_000 }, () => {
  before(async () => {
    [oscar, sora, ann] = await Promise.all(['oscar', 'sora', 'ann'].map(signIn));
    ({ page } = await b.person(stage.chrome));
    page.on('dialog', (dialog) => dialog.accept());
    await page.goto(signInUrl(url(''), 'olga', '/staff'));
    await page.waitForSelector('.tabs');
  });
  afterEach(() => page.unrouteAll({ behavior: 'ignoreErrors' }));

  test('a charge keeps its input, is refused after a colleague’s, and is made once', async () => {
    await page.goto(url(`/staff?tab=books&seller=${sora.id}`));
    await page.click('[data-decision=charge]');
    await page.selectOption('dialog [name=currency]', 'KRW');
    await page.fill('dialog [name=amount]', '2000');
    await page.fill('dialog [name=reason]', 'Return label');
    await page.click(SUBMIT);
    await page.click(b.at('no'));
    assert.equal(await page.inputValue('dialog [name=reason]'), 'Return label');
    await page.click(SUBMIT);
    const charge = { action: 'adjust', currency: 'KRW', amount: -3_000, reason: 'Fee' };
    await oscar.post(`/admin/users/${sora.id}/balance/actions`, charge);
    await page.click(b.at('yes'));
    assert.match(await page.innerText(ERROR), /Nothing was done.*₩3,000/);
    await loseResponses('**/balance/actions');
    await page.click(b.at('yes'));
    await closed();
    assert.equal((await balanceOf(sora)).currencies[0].owed, 5_000);
    assert.deepEqual(await auditEffects('Adjusted the balance', 2), ['repeat', 'done']);
  });

  test('a partial refund without a response is not called failed, and is made once', async () => {
    const id = await paidOrder();
    await page.goto(url(`/orders/${id}`));
    await page.click('[data-action=refund_part]');
    await page.fill('#refund-amount', '2000');
    await page.click(SUBMIT);
    await loseResponses('**/actions*', TRIES);
    await page.click(b.at('yes'));
    assert.match(await page.innerText(ERROR), /couldn’t confirm whether this went through/);
    await page.click(b.at('no'));
    await page.click(SUBMIT);
    await page.click(b.at('yes'));
    await closed();
    assert.equal((await oscar.get(`/orders/${id}`)).refunded, 2_000);
    assert.deepEqual(await auditEffects('Refunded part', TRIES + 1), [...Array(TRIES).fill('repeat'), 'done']);
  });

  test('releasing a hold does not waive a ban unseen', async () => {
    const mal = await signIn('mal');
    await oscar.post(`/admin/users/${mal.id}/balance/actions`, { action: 'hold', reason: 'Review' });
    const { etag } = await balanceOf(mal);
    await page.goto(url(`/staff?tab=books&seller=${mal.id}`));
    await page.click('[data-decision=release]');
    await page.fill('dialog [name=reason]', 'Cleared');
    await oscar.put(`/admin/users/${mal.id}`, { blocked: 'Fraud' });
    await eventually('the ban has reached the balance', async () => (await balanceOf(mal)).etag !== etag);
    await page.click(SUBMIT);
    await page.waitForSelector('dialog .banner:has-text("Banned: Fraud")');
    assert.match(await page.innerText(ERROR), /Nothing was done/);
    assert.equal((await balanceOf(mal)).block, 'held');
  });

  test('a first limit does not replace a colleague’s', async () => {
    const nia = await signIn('nia');
    const limits = async () => (await oscar.get(`/admin/users/${nia.id}/exposures`)).items.map(({ limit }) => limit);
    // A single node has no card processor, without which the page offers no limits.
    await page.route('**/api/v1/payments', async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, json: { ...(await response.json()), takes_cards: true } });
    });
    await page.goto(url(`/staff?tab=users&q=${nia.id}`));
    await page.click('[data-verb=add-limit]');
    await page.selectOption('dialog [name=currency]', 'KRW');
    await page.fill('dialog [name=limit]', '9000000');
    await page.fill('dialog [name=reason]', 'Known dealer');
    const theirs = { role: 'seller', currency: 'KRW', limit: 1_000, reason: 'Suspect' };
    await oscar.put(`/admin/users/${nia.id}/exposure-limit`, theirs);
    await page.click(SUBMIT);
    assert.match(await page.innerText(ERROR), /₩1,000 \(Set by staff\)/);
    assert.deepEqual(await limits(), [1_000]);
    await loseResponses('**/exposure-limit');
    await page.click(SUBMIT);
    await closed();
    assert.deepEqual(await limits(), [9_000_000]);
  });

  test('a case closes after a lost response, and says so if a colleague was first', async () => {
    const dismissAfter = async (meanwhile) => {
      await ann.post('/reports', { kind: 'user', id: sora.id, reason: 'spam' });
      await page.goto(url('/staff?tab=reports'));
      await page.click('[data-verb=dismiss]');
      await meanwhile();
      await page.click(b.at('yes'));
      await page.waitForSelector('[data-case]', { state: 'detached' });
    };
    await dismissAfter(() => loseResponses('**/resolve'));
    assert.equal(await page.locator(b.at('toast')).count(), 0);
    await dismissAfter(() => oscar.post(`/admin/reports/user-${sora.id}/resolve`, { outcome: 'actioned' }));
    assert.match(await page.innerText(b.at('toast')), /somebody else has already decided/);
  });

  test('a refused decision on an application is shown although its row is gone', async () => {
    const path = `/admin/seller-applications/${ann.id}`;
    await oscar.put(path, { approved: true });
    await page.goto(url('/staff?tab=approved'));
    await page.waitForSelector('[data-applicant]');
    await oscar.put(path, { approved: false, note: 'Sells fakes' });
    await page.click('[data-applicant] button:has-text("Revoke")');
    assert.match(await page.innerText(b.at('toast')), /somebody else has already decided/);
  });

  test('a direct approval shows an application or a decision before it replaces one', async () => {
    const dan = await signIn('dan');
    const path = `/admin/seller-applications/${dan.id}`;
    const isApproved = async () =>
      (await oscar.get('/admin/seller-applications?status=approved')).items.some(({ user }) => user === dan.id);
    await page.goto(url(`/staff?tab=users&q=${dan.id}`));
    await page.waitForSelector(b.at('person'));
    await oscar.put(path, { approved: false, note: 'Sells fakes' });
    await page.click('[data-verb=approve-seller]');
    await page.waitForSelector(`dialog, ${b.at('toast')}`);
    assert.equal(await isApproved(), false);
    assert.match(await page.innerText('dialog'), /was declined.*Sells fakes/s);
    await oscar.put(path, { approved: false, note: 'Stolen goods' });
    await page.click(b.at('yes'));
    await page.waitForSelector('dialog:has-text("Stolen goods") :text("Nothing was done")');
    assert.equal(await isApproved(), false);
    await page.click(b.at('yes'));
    await page.waitForSelector(`${b.at('toast')}:has-text("is approved to sell")`);
    assert.equal(await isApproved(), true);

    const { etag } = await oscar.put(path, { approved: true, note: 'Welcome' });
    await page.reload();
    await page.click('[data-verb=approve-seller]');
    await page.waitForSelector(`${b.at('toast')}:has-text("is approved to sell")`);
    assert.equal((await oscar.put(path, { approved: true, note: 'Welcome' })).etag, etag);
  });

  test('a slow ban does not replace the account that was opened next', async () => {
    const [first, second] = await Promise.all(['kai', 'lea'].map(signIn));
    const released = Promise.withResolvers();
    await page.goto(url(`/staff?tab=users&q=${first.id}`));
    await page.getByLabel('Reason for the ban').fill('Sells fakes');
    await page.route(`**/admin/users/${first.id}`, (route) => released.promise.then(() => route.continue()));
    await page.click('[data-verb=ban]');
    await page.click(b.at('yes'));
    await page.fill('#staff-who', second.id);
    await page.press('#staff-who', 'Enter');
    const next = `[data-person="${second.id}"]`;
    await page.waitForSelector(`${next}, dialog`);
    if (await page.isVisible('dialog')) await page.click(b.at('yes'));
    await page.fill(`${next} [name=blocked]`, 'Threats');
    released.resolve();
    await page.waitForSelector(b.at('toast'));
    assert.equal(await page.getAttribute(b.at('person'), 'data-person'), second.id);
    assert.equal(await page.inputValue('[name=blocked]'), 'Threats');
  });

  test('a document is shown as published although it cannot be read back', async () => {
    const panel = b.at('document-privacy');
    await page.goto(url('/staff?tab=site&section=documents'));
    await page.fill('#privacy-en', 'We keep nothing.');
    await page.route('**/api/v1/site/documents/privacy*', (route) => route.fulfill({ status: 500, json: {} }));
    await page.click(`${panel} [type=submit]`);
    await page.waitForSelector(`${b.at('toast')}, ${panel} .field-error`);
    assert.equal(await page.locator(`${panel} .field-error`).count(), 0);
    await page.unrouteAll();
    await page.click(`${panel} .ghost-danger`);
    await page.click(b.at('yes'));
    await page.waitForSelector(`${panel} .badge`);
  });

  test('a ban does not promise to end nothing while a shard is down', async () => {
    await page.route('**/api/v1/auctions?*', (route) => route.fulfill({ json: { items: [], missing: [1] } }));
    await page.goto(url(`/staff?tab=users&q=${sora.id}`));
    await page.getByLabel('Reason for the ban').fill('Sells fakes');
    await page.click('[data-verb=ban]');
    assert.match(await page.innerText(`${b.at('ban-ends')} p`), /couldn’t list all their auctions/);
  });
});
