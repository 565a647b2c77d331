// Two operators record the results of one bank file. A failure after a payment is a return, which pays the seller again.
import assert from 'node:assert/strict';
import { afterEach, before, describe, test } from 'node:test';
import { ApiUser, signInUrl } from './lib/api-user.mjs';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS } from './lib/orders.mjs';
import { node } from './lib/people.mjs';

const env = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: ['olga', 'oscar'].map((name) => accountOf(issuer, name)).join(','),
  RUSHROOM_PAYMENTS_PAYOUTS: 'bank_file',
  RUSHROOM_PAYMENTS_AVAILABILITY_DAYS: '0',
  RUSHROOM_PAYMENTS_NEW_SELLER_DELAY_DAYS: '0',
  RUSHROOM_PAYMENTS_RESERVE_BPS: '0',
  RUSHROOM_PAYMENTS_BATCH_HOURS: '0',
});
const stage = stageWithProvider('bank-results', env, 'direct', startEmptyNode);

const PRICE = 20_000;
const LOT = { title: 'Moon jar', currency: 'KRW', start_price: 10_000, buy_now: PRICE, duration_ms: 600_000 };
const SELLERS = ['sora', 'sam', 'sue', 'sid'];
const ERROR = '.field-error';

/** `page` is the operator Olga's, and Oscar is her colleague. Each test has one of the `references`. */
let page, oscar, fileId, references;

const url = (path) => stage.cluster.base(node(stage.cluster, 1)) + path;
const signIn = (name) => ApiUser.signIn(stage.cluster, node(stage.cluster, 1), name);
const row = (reference) => `[data-reference="${reference}"]`;

const record = (reference, outcome, reason = '') =>
  oscar.post(`/admin/bank-files/${fileId}/results`, { results: [{ reference, outcome, reason }] });

async function statusOf(reference) {
  const { transfers } = await oscar.get(`/admin/bank-files/${fileId}`);
  return transfers.find((transfer) => transfer.reference === reference).status;
}

async function earn(name, index) {
  const [seller, buyer] = await Promise.all([name, `${name}-buyer`].map(signIn));
  await seller.put('/me/bank-account', { bank_code: '088', number: `11012345678${index}`, holder: name });
  await buyer.put('/me/wallet/address', { ...ADDRESS, country: 'KR' });
  const { id } = await seller.post('/auctions', LOT);
  await seller.post(`/auctions/${id}/start`);
  await buyer.post(`/auctions/${id}/bids`, { amount: PRICE });
  const read = () => buyer.get(`/orders/${id}`).catch(() => undefined);
  await eventually('the order awaits payment', read, (order) => order?.state === 'awaiting_payment');
  await oscar.post(`/admin/orders/${id}/mark-paid`, { reference: `wire-${index}`, amount: PRICE });
  await seller.post(`/orders/${id}/actions`, { action: 'ship', carrier: 'CJ' });
  await buyer.post(`/orders/${id}/actions`, { action: 'confirm_delivery' });
}

async function openFile() {
  await page.goto(url(`/staff?tab=payouts&file=${fileId}`));
  await page.waitForSelector(b.at('bank-file'));
}

describe('bank results', { timeout: 240_000 }, () => {
  before(async () => {
    oscar = await signIn('oscar');
    await Promise.all(SELLERS.map(earn));
    const isDue = ({ waiting }) => waiting[0]?.transfers === SELLERS.length;
    await eventually('every payout is due', () => oscar.get('/admin/bank-files'), isDue);
    const { summary, transfers } = await oscar.post('/admin/bank-files', { currency: 'KRW' });
    [fileId, references] = [summary.id, transfers.map(({ reference }) => reference)];
    ({ page } = await b.person(stage.chrome));
    page.on('dialog', (dialog) => dialog.accept());
    await page.goto(signInUrl(url(''), 'olga', '/staff'));
    await page.waitForSelector('.tabs');
  });
  afterEach(() => page.unrouteAll({ behavior: 'ignoreErrors' }));

  test('a failure does not return a transfer that a colleague has marked as paid', async () => {
    const [reference] = references;
    await openFile();
    await page.click(`${row(reference)} [data-verb=failed]`);
    await page.fill('dialog [name=reason]', 'Not on the statement');
    await record(reference, 'paid');
    await page.click(b.at('yes'));
    await page.waitForSelector(`dialog ${ERROR}, ${row(reference)}[data-status=returned]`);
    assert.equal(await statusOf(reference), 'paid');
    assert.match(await page.innerText(ERROR), /Nothing was done.*No result → Paid/);
    assert.equal(await page.inputValue('dialog [name=reason]'), 'Not on the statement');
    assert.equal(await page.innerText('dialog h2'), 'Mark as returned');
    await page.click(b.at('yes'));
    await page.waitForSelector(`${row(reference)}[data-status=returned]`);
  });

  test('an import does not return a transfer that its preview showed as failed', async () => {
    const reference = references[1];
    await openFile();
    const buffer = Buffer.from(`reference,amount,status\r\n${reference},${PRICE},failed\r\n`);
    await page.setInputFiles(b.at('result-file'), { name: 'result.csv', mimeType: 'text/csv', buffer });
    await page.waitForSelector('[data-effect=failed]');
    await record(reference, 'paid');
    await page.click('[data-verb=apply]');
    await page.waitForSelector(`${ERROR}, ${b.at('toast')}`);
    assert.equal(await statusOf(reference), 'paid');
    assert.match(await page.innerText(ERROR), /Nothing was done.*Failed → Returned/);
    await page.waitForSelector('[data-effect=returned]');
    await page.click('[data-verb=apply]');
    await page.waitForSelector(`${row(reference)}[data-status=returned]`);
  });

  test('a payment is not shown as recorded after a colleague has recorded its return', async () => {
    const reference = references[2];
    await openFile();
    await page.click(`${row(reference)} [data-verb=paid]`);
    await record(reference, 'paid');
    await record(reference, 'failed', 'Closed account');
    await page.click(b.at('yes'));
    await page.waitForSelector(`${row(reference)}[data-status=returned]`);
    assert.match(await page.innerText(`dialog ${ERROR}`, { timeout: 5_000 }), /No result → Returned/);
  });

  test('a failure whose responses were lost can be sent again', async () => {
    const reference = references[3];
    await openFile();
    await page.click(`${row(reference)} [data-verb=failed]`);
    await page.fill('dialog [name=reason]', 'Closed account');
    await page.route('**/results', (route) => route.fetch().then(() => route.abort()));
    await page.click(b.at('yes'));
    await page.waitForSelector(`dialog ${ERROR}`);
    await page.unrouteAll();
    await page.click(b.at('yes'));
    await page.waitForSelector('dialog', { state: 'detached' });
    assert.equal(await statusOf(reference), 'failed');
  });
});
