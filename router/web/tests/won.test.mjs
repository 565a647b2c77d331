// A sale in won, from the bid to the bank file. PortOne's script comes from the demo's stand-in, and Kakao's from ours.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { describe, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { serveKakao } from './lib/kakao.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus, step } from './lib/orders.mjs';
import { PHONE } from './lib/screens.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const PRICE = 20_000;
/** Two lots, and ₩3,000 plus ₩500 for shipping. */
const TOTAL = 43_500;
/** Less the demo's commission of 5% on the prices. */
const PAYOUT = 41_500;
/** The stand-in's holder of every account. */
const HOLDER = '홍길동';
const ACCOUNT_NUMBER = '110123456789';
/** Longer than two polls of a balance. */
const WAIT_MS = 45_000;
const FORM = b.at('payment-form');
const SEARCH = b.at('address-search');

function startShop(name, env = {}) {
  const settings = ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
    RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
    RUSHROOM_AUTH_TOKEN_S: '3600',
    ...env,
  });
  return shopOf(stageWithProvider(name, settings, 'portone'), name);
}

async function enterAccount(page, number, holder) {
  await page.selectOption('#bank-bank_code', '088');
  await page.fill('#bank-number', number);
  await page.fill('#bank-holder', holder);
  await page.click(`${b.at('bank-account')} [type=submit]`);
}

async function setUpSeller({ url, post, look, seller }) {
  const { page } = seller;
  const shipping = [{ currency: 'KRW', fee: 3_000, additional_fee: 500 }];
  await post(seller, '/me/seller-settings', { shipping, payment_instructions: '' }, 'PUT');
  await page.goto(url('/studio'));
  await page.click('[data-step=payouts][data-done=false] button');
  await enterAccount(page, '110-123-456789', '김철수');
  await page.waitForSelector('#bank-holder[aria-invalid=true]:focus');
  await look(page, 'wrong-holder');
  await enterAccount(page, '110-123-456789', HOLDER);
  await page.waitForSelector(b.at('checklist'), { state: 'detached' });
}

/** Buys two lots of a show in its room, and returns their ids. */
async function winTwoLots({ url, post, look, seller, buyer: { page } }) {
  const show = await post(seller, '/shows', { title: '도자기' });
  const lots = [];
  for (const title of ['달항아리', '청자 찻잔']) {
    const lot = { title, currency: 'KRW', start_price: 10_000, buy_now: PRICE, duration_ms: 600_000 };
    const { id } = await post(seller, '/auctions', lot);
    await post(seller, `/shows/${show.id}/lots`, { auction: id });
    await post(seller, `/shows/${show.id}/next`, { after: lots.at(-1) ?? null });
    if (lots.length === 0) await page.goto(url(`/s/${show.id}`));
    await page.waitForSelector(`.dock-item:has-text("${title}")`);
    await page.click(b.at('buy-now'));
    assert.equal(await page.locator(b.at('card-prompt')).count(), 0);
    await page.click(b.at('yes'));
    const result = `.dock-stack:has(${b.at('outcome')}:has-text("${title}"))`;
    await page.waitForSelector(`${result} ${b.at('win-status')}[data-progress=checkout]`, { state: 'attached' });
    lots.push(id);
  }
  await look(page, 'wins');
  await post(seller, `/shows/${show.id}/end`);
  return lots;
}

/** The site is at 127.0.0.1, so `localhost` is a second host name of the same node. */
async function turnOnSearch({ url, lookTwice, operator: { page } }) {
  await page.goto(url('/staff?tab=site'));
  await page.fill('#site-addressSearch', url('').replace('127.0.0.1', 'localhost'));
  await lookTwice(page, 'setting');
  await page.press('#site-addressSearch', 'Enter');
  await page.waitForSelector(`${b.at('toast')}:has-text("Saved")`);
}

async function findAddress(shop, lot) {
  const { page, context } = shop.buyer;
  const kakao = await serveKakao(context);
  await page.goto(shop.url(`/checkout/${lot}`));
  await page.waitForSelector('#address-postal_code');
  assert.equal(await page.locator(SEARCH).count(), 0, 'the search is off by default');
  await turnOnSearch(shop);
  await page.reload();
  await page.waitForSelector(SEARCH);
  assert.equal(kakao.requests, 0, 'Kakao learns nothing until the buyer searches');

  kakao.isDown = true;
  await page.click(`${SEARCH} button`);
  await page.waitForSelector(`${SEARCH}[data-state=failed]`);
  for (const [field, value] of Object.entries(ADDRESS)) await page.fill(`#address-${field}`, value);
  await shop.look(page, 'search-failed');

  kakao.isDown = false;
  await page.click(`${SEARCH} button`);
  const frame = await (await page.waitForSelector(`${SEARCH}[data-state=ready] iframe`)).contentFrame();
  assert.equal(await frame.evaluate(() => location.hostname), 'localhost');
  await assert.rejects(
    frame.evaluate(() => parent.localStorage.length),
    /cross-origin/,
  );
  await shop.look(page, 'search');
  await frame.frameLocator('iframe').frameLocator('iframe').locator('button').click();
  await page.waitForSelector(`${SEARCH}[data-state=closed]`);
  await page.waitForSelector('#address-line2:focus');
  assert.equal(await page.inputValue('#address-line1'), '서울 중구 세종대로 110 (태평로1가)');
  assert.equal(await page.inputValue('#address-name'), ADDRESS.name);
}

/** The site knows the name and the phone from the shipping address. It sends no e-mail, so it has no address for that. */
async function enterCardholder(page) {
  assert.equal(await page.inputValue(`${FORM} [name=name]`), ADDRESS.name);
  assert.equal(await page.inputValue(`${FORM} [name=phone]`), ADDRESS.phone);
  await page.fill(`${FORM} [name=email]`, 'minji@example.com');
}

async function answerWindow(page, action) {
  await page.click(`${FORM} [type=submit]`);
  await page.frameLocator('iframe[data-portone]').locator(`[data-action=${action}]`).click();
}

async function payOnce({ url, look, lookTwice, buyer: { page } }, lot) {
  await page.click(`${b.at('checkout')} [type=submit]`);
  await page.waitForSelector(`${FORM} ${b.at('total')}[data-minor="${TOTAL}"]`);
  assert.match(await page.textContent(FORM), /주문번호 \w{4}-\w{4}-\w{2}/);
  await page.click(b.at('form-back'));
  await page.click('[data-action=pay_page]');
  await enterCardholder(page);
  const formUrl = page.url();
  await answerWindow(page, 'decline');
  await page.waitForSelector(b.at('form-error'));
  await look(page, 'declined');
  const portOne = new URL(await page.getAttribute('script[src*=browser-sdk]', 'src')).origin;

  // On a phone, the result arrives by a redirect.
  await page.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'iPhone' }));
  await page.check('[name=method][value=kakao_pay]');
  await answerWindow(page, 'approve');
  await awaitStatus(page, 'paid');
  assert.equal(await page.evaluate(() => 'PortOne' in window), false);
  const { charges } = await (await fetch(`${portOne}/control/books`)).json();
  assert.deepEqual(
    charges.map(({ amount }) => amount),
    [TOTAL],
  );

  await page.goto(formUrl);
  await page.waitForSelector(b.at('form-closed'));
  await page.goto(url(`/receipts/${lot}`));
  assert.doesNotMatch(await page.textContent(`${b.at('charges')}:has-text("카카오페이")`), /•/);
  await lookTwice(page, 'receipt');
}

async function deliver({ openOrder, seller, buyer }, lot) {
  await openOrder(seller, lot, 'paid');
  await step(seller.page, 'ship');
  await openOrder(buyer, lot, 'shipped');
  await step(buyer.page, 'confirm_delivery');
}

async function confirm(page) {
  await page.click(b.at('yes'));
  await page.waitForSelector(b.at('bank-decision'), { state: 'detached' });
}

/** Returns the reference of the seller's transfer. */
async function exportFile({ url, look, seller, operator: { page } }) {
  await page.goto(url('/staff?tab=books'));
  await page.click('[data-list=payouts]');
  await page.waitForSelector(`[data-waiting=KRW][data-minor="${PAYOUT}"]`);
  await look(page, 'waiting');
  await page.click('[data-verb=export]');
  await confirm(page);
  return page.getAttribute(`[data-seller="${seller.id}"][data-minor="${PAYOUT}"]`, 'data-reference');
}

function uploadResult(page, reference, amount) {
  const buffer = Buffer.from(`reference,amount,status\r\n${reference},${amount},paid\r\n`);
  return page.setInputFiles(b.at('result-file'), { name: '이체결과.csv', mimeType: 'text/csv', buffer });
}

async function payByFile(shop) {
  const { page } = shop.operator;
  const canceled = await exportFile(shop);
  await page.click('[data-verb=cancel-file]');
  await page.fill('dialog [name=reason]', 'Exported too early');
  await page.check('dialog [name=unsent]');
  await confirm(page);
  await page.waitForSelector(`${b.at('bank-file')}[data-status=canceled]`);
  assert.equal(await page.locator('[data-verb=download]').count(), 0);

  const reference = await exportFile(shop);
  assert.notEqual(reference, canceled);
  assert.ok(!(await page.content()).includes(ACCOUNT_NUMBER), 'only the download has the full number');
  const [download] = await Promise.all([page.waitForEvent('download'), page.click('[data-verb=download]')]);
  const csv = (await readFile(await download.path(), 'utf8')).replaceAll('-', '');
  for (const cell of [ACCOUNT_NUMBER, HOLDER, reference, String(PAYOUT)]) assert.ok(csv.includes(cell), cell);

  await uploadResult(page, reference, PAYOUT + 1);
  await page.waitForSelector('[data-error=amount_differs][data-row="2"]');
  assert.equal(await page.locator('[data-verb=apply]').count(), 0);
  await shop.lookTwice(page, 'import-refused');
  await uploadResult(page, reference, PAYOUT);
  await page.waitForSelector('[data-effect=paid]');
  await shop.lookTwice(page, 'import-preview');
  await page.click('[data-verb=apply]');
  await page.waitForSelector(`${b.at('bank-file')}[data-status=settled]`);
}

async function returnTransfer({ url, lookTwice, operator, seller: { page } }) {
  await page.goto(url('/sales?tab=earnings'));
  await page.waitForSelector(`[data-batch=paid][data-minor="${PAYOUT}"]`);
  await operator.page.click('[data-verb=returned]');
  await operator.page.fill('dialog [name=reason]', '<b>해지된 계좌</b>');
  await confirm(operator.page);
  await page.waitForSelector('[data-batch=failed]:has-text("<b>해지된 계좌</b>")');
  assert.match(await page.textContent(`${b.at('bank-details')}[data-verified=true]`), /\*6789/);

  await operator.page.goto(url('/staff?tab=exposures'));
  await operator.page.waitForSelector('[data-wait=release_returned]');
  await lookTwice(operator.page, 'waiting-money');

  await page.click('#bank-change');
  await page.waitForSelector(b.at('bank-change-warning'));
  await lookTwice(page, 'returned');
  await enterAccount(page, '110-987-654321', HOLDER);
  await page.waitForSelector(b.at('bank-delay'));
  await page.goto(url('/activity'));
  await page.waitForSelector('[data-kind=payout_returned]');
  await page.waitForSelector('[data-kind=bank_account_changed]');
  await lookTwice(page, 'inbox');
}

/** This checks only the page: the test supplies the responses of a restored cluster. */
async function resumeAfterRestore({ url, lookTwice, operator: { page } }) {
  const restore = { restored_ms: Date.now(), last_file: 'B000000001', missing_files: ['B000000002'] };
  const waiting = [{ currency: 'KRW', transfers: 1, amount: PAYOUT, since_ms: Date.now() }];
  let sent;
  await page.route('**/admin/bank-files', (route) =>
    route.fulfill({ json: { enabled: true, waiting, items: [], restore: sent ? null : restore } }),
  );
  await page.route('**/admin/bank-restore/confirm', (route) => {
    sent = route.request().postDataJSON();
    return route.fulfill({ status: 204 });
  });
  await page.goto(url('/staff?tab=payouts'));
  await page.waitForSelector(b.at('bank-restore'));
  assert.equal(await page.locator('[data-verb=export]').count(), 0);
  await lookTwice(page, 'restore');
  await page.click('[data-verb=resume]');
  await page.fill('[name=last_file]', 'b000000002');
  await page.check('[name=B000000002]');
  await confirm(page);
  await page.waitForSelector('[data-verb=export]');
  assert.deepEqual(sent, { restored_ms: restore.restored_ms, last_file: 'B000000002', unsent_files: ['B000000002'] });
}

describe('without saved cards', () => {
  const helpers = startShop('won');

  test('a show’s wins are paid at once, and the seller is paid by bank file', { timeout: 420_000 }, async () => {
    const seller = await helpers.member('sora', { lang: 'ko', ...PHONE });
    const buyer = await helpers.member('minji', { lang: 'ko', ...PHONE });
    const operator = await helpers.member('olga');
    for (const { page } of [seller, buyer, operator]) page.setDefaultTimeout(WAIT_MS);
    const shop = { ...helpers, seller, buyer, operator };
    await setUpSeller(shop);
    const [lot] = await winTwoLots(shop);
    await findAddress(shop, lot);
    await payOnce(shop, lot);
    await deliver(shop, lot);
    await payByFile(shop);
    await returnTransfer(shop);
    await resumeAfterRestore(shop);
    await leave(seller, buyer, operator);
  });

  for (const lang of ['en', 'ko']) {
    test(`all staff tabs and their badges fit one row at 1366 px, ${lang}`, { timeout: 120_000 }, async () => {
      const operator = await helpers.member('olga', { lang, width: 1366 });
      const { page } = operator;
      const queues = { reports: 100, disputes: 100, applications: 100, identities: 0, exposures: 0 };
      await page.route('**/admin/queues', (route) => route.fulfill({ json: queues }));
      // This site has no tax settings, so only a link shows that tab.
      await page.goto(helpers.url('/staff?tab=tax'));
      await page.waitForSelector('.tabs:has([data-list=payouts]):has([data-list=tax]) [data-list=users][data-badge]');
      const tops = await page.locator('.tabs > *').evaluateAll((tabs) => tabs.map((tab) => tab.offsetTop));
      assert.equal(new Set(tops).size, 1, `the tabs are at ${tops.join()}`);
      await helpers.look(page, `staff-tabs-${lang}`);
      await leave(operator);
    });
  }
});

/** A second host name for the site, whose port must be known before the site starts. */
const formHost = createServer().listen(0, '127.0.0.1').unref();
await once(formHost, 'listening');
const FORM_ORIGIN = `http://localhost:${formHost.address().port}`;

function forwardFormHost(siteUrl) {
  formHost.on('connection', (client) => {
    const site = connect(new URL(siteUrl).port, '127.0.0.1');
    for (const socket of [client, site]) socket.on('error', () => undefined).unref();
    client.pipe(site).pipe(client);
  });
}

describe('with saved cards, and forms on a second origin', () => {
  const { url, member, post, look } = startShop('won-cards', {
    RUSHROOM_PAYMENTS_PORTONE_BILLING_CHANNEL_KEY: 'channel-key-simulated',
    RUSHROOM_PAYMENTS_PORTONE_FORM_ORIGIN: FORM_ORIGIN,
  });

  test('a buyer saves a card after a blocked script and a canceled window', { timeout: 120_000 }, async () => {
    const buyer = await member('minji', PHONE);
    const { page } = buyer;
    await post(buyer, '/me/wallet/address', { ...ADDRESS, country: 'KR' }, 'PUT');
    const setup = await post(buyer, '/me/wallet/card-setup', { return_path: '/me' });
    await page.route('**/browser-sdk.js', (route) => route.abort(), { times: 1 });
    forwardFormHost(url(''));
    await page.route('**/me/email', (route) => route.fulfill({ json: { address: 'saved@example.com' } }));
    await page.goto(url(setup.url), { waitUntil: 'commit' });
    await page.click(`${b.at('script-failed')} button`);
    assert.equal(await page.inputValue(`${FORM} [name=email]`), 'saved@example.com');
    await enterCardholder(page);
    assert.equal(page.url(), FORM_ORIGIN + setup.url);
    assert.equal(await page.evaluate(() => localStorage.getItem('rushroom.account')), null);
    await answerWindow(page, 'cancel');
    await page.waitForSelector(b.at('form-error'));
    await look(page, 'form');
    await page.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'iPhone' }));
    await answerWindow(page, 'approve');
    await page.waitForSelector(`${b.at('wallet-card')}:has-text("••••")`);
    await leave(buyer);
  });
});
