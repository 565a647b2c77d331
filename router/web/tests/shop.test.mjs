// The site around the room, with direct payments: a guest's wins from checkout to delivery, sales that go wrong, following a
// seller, and reports.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { eventually } from './lib/eventually.mjs';
import { accountOf, signInAs, stageWithProvider } from './lib/oidc.mjs';
import { ADDRESS, awaitStatus, checkOut, openLotDetails, step } from './lib/orders.mjs';
import { leave, shopOf, write } from './lib/shop.mjs';
import * as studio from './lib/studio.mjs';
import { translate } from './lib/translator.mjs';

const stage = stageWithProvider('shop', ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
  RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
  RUSHROOM_PAYMENTS_PROVIDER: 'direct',
  RUSHROOM_ORDERS_COMMISSION_BPS: '500',
  RUSHROOM_SITE_TERMS_URL: 'https://shop.example/terms',
  RUSHROOM_SITE_CONTACT_URL: 'mailto:help@shop.example',
}));
const options = { timeout: 120_000 };
const PHONE = { lang: 'ko', width: 390, height: 844 };
const { url, member, post, look, openOrder } = shopOf(stage, 'shop');

async function createShow(seller, title, lotTitles) {
  const show = await post(seller, '/shows', { title });
  const lots = [];
  for (const lotTitle of lotTitles) {
    const lot = await post(seller, '/auctions', {
      title: lotTitle,
      currency: 'KRW',
      start_price: 10_000,
      buy_now: 20_000,
      increments: [[0, 1_000]],
      duration_ms: 600_000,
      guests: true,
    });
    await post(seller, `/shows/${show.id}/lots`, { auction: lot.id });
    lots.push(lot.id);
  }
  return { id: show.id, lots };
}

/** Starts each lot of a show in turn, and buys it at once. */
async function winAll(seller, buyer, show) {
  for (const [index, lot] of show.lots.entries()) {
    await post(seller, `/shows/${show.id}/next`, { after: show.lots[index - 1] ?? null });
    await post(buyer, `/auctions/${lot}/bids`, { amount: 20_000 });
  }
  await eventually(
    'every win is in the order',
    () => post(buyer, '/me/purchases', {}, 'GET'),
    ({ items }) => show.lots.every((lot) => items.some(({ auction }) => auction === lot)),
  );
}

const awaitTotal = (page, minor) =>
  page.waitForSelector(`${b.at('total')}[data-minor="${minor}"]:has-text("${minor.toLocaleString('en')}")`);

async function download({ page }, button) {
  const [file] = await Promise.all([page.waitForEvent('download'), page.click(b.at(button))]);
  return { name: file.suggestedFilename(), bytes: await readFile(await file.path()) };
}

async function saveSettings({ page }) {
  await page.goto(url('/sales?tab=settings'));
  await page.selectOption('select[name=currency]', 'KRW');
  await page.fill('input[name=fee]', 'a lot');
  await page.fill('input[name=additional_fee]', '500');
  await page.fill('#payment-instructions', 'Test Bank 123-456\n<b>Sora</b>');
  await page.press('input[name=fee]', 'Enter');
  await page.waitForSelector('input[name=fee][aria-invalid=true]');
  await look(page, 'settings');
  await page.fill('input[name=fee]', '3,000');
  await page.press('input[name=fee]', 'Enter');
  await page.waitForSelector(b.at('toast'));
}

test('the studio asks for payment instructions and shipping rates before the first show', options, async () => {
  const seller = await member('yuna', PHONE);
  const { page } = seller;
  await page.goto(url('/studio'));
  await page.waitForSelector(b.at('checklist'));
  assert.deepEqual(
    await page.$$eval('[data-step][data-done=false]', (steps) => steps.map(({ dataset }) => dataset.step)),
    ['instructions', 'shipping'],
  );
  await look(page, 'checklist');

  // A seller who skips the checklist is reminded beside the button that starts the lot.
  await studio.createShow(stage.cluster, seller, 'First show');
  await page.click(b.at('open-panel'));
  await studio.quickAdd(seller, { title: 'Jar' });
  await page.keyboard.press('Escape');
  await page.waitForSelector(`${b.at('setup-reminder')}[data-step=instructions]`);
  await studio.onOneScreen(page, [b.at('setup-reminder'), b.at('next-lot')]);
  await b.shot(page, 'shop-reminder');
  await page.click(b.at('setup-reminder'));
  assert.equal(await page.inputValue('select[name=currency]'), 'KRW');
  await page.fill('input[name=fee]', '3,000');
  await page.fill('#payment-instructions', 'Test Bank 123-456');
  await b.shot(page, 'shop-setup');
  await page.click(`${b.at('setup-dialog')} button[type=submit]`);
  await page.waitForSelector(b.at('setup-reminder'), { state: 'detached' });
  const { etag, ...settings } = await post(seller, '/me/seller-settings', undefined, 'GET');
  assert.ok(etag);
  assert.deepEqual(settings, {
    shipping: [{ currency: 'KRW', fee: 3_000, additional_fee: 0 }],
    payment_instructions: 'Test Bank 123-456',
  });
  await leave(seller);
});

test(
  'a guest combines two wins, keeps them at sign-in, and the order is paid, shipped and delivered',
  options,
  async () => {
    const [seller, buyer] = await Promise.all([member('sora'), b.person(stage.chrome, PHONE)]);
    const { page } = buyer;
    await saveSettings(seller);
    const show = await createShow(seller, 'Teaware', ['Teapot', '=1+1 cups']);
    await page.goto(url('/'));
    await page.click(b.at('sign-in'));
    await b.signIn(page, 'bidder', '민지');
    await page.waitForSelector(b.at('account-menu'));
    await winAll(seller, buyer, show);

    await page.goto(url(`/checkout/${show.lots[0]}`));
    await awaitTotal(page, 43_500);
    await translate(page);
    await page.click('#combine');
    await awaitTotal(page, 23_000);
    await page.click('#combine');
    await awaitTotal(page, 43_500);
    await page.click(`${b.at('checkout')} button[type=submit]`);
    await page.waitForSelector('#address-name[aria-invalid=true]:focus');
    // Only the server knows the format of a postal code.
    for (const [field, value] of Object.entries({ ...ADDRESS, postal_code: '12' }))
      await page.fill(`#address-${field}`, value);
    await page.click(`${b.at('checkout')} button[type=submit]`);
    await page.waitForSelector('#address-postal_code[aria-invalid=true]:focus');
    await look(page, 'checkout');
    // As pasted from a contacts app, with direction marks and a zero-width space.
    await checkOut(page, {
      ...ADDRESS,
      phone: `\u202d${ADDRESS.phone}\u202c`,
      postal_code: `${ADDRESS.postal_code}\u200b`,
    });
    await awaitStatus(page, 'awaiting_payment');
    assert.equal(await page.textContent(b.at('instructions')), 'Test Bank 123-456\n<b>Sora</b>');
    await look(page, 'pay');

    await page.click(`${b.at('account-menu')} summary`);
    await page.click(b.at('sign-out'));
    await page.waitForSelector(`[role=alertdialog] ${b.at('way-oidc')}`);
    await b.shot(page, 'shop-sign-out');
    await signInAs(page, 'minji');
    await page.waitForSelector(`${b.at('account-menu')}[data-user^="m-"]`);
    await awaitStatus(page, 'awaiting_payment');
    assert.equal(await page.evaluate(() => localStorage.getItem('rushroom.session.bidder')), null);
    await page.click(`[data-lot="${show.lots[0]}"] a`);
    await page.click('[data-step=view]');

    await page.fill('input[name=note]', '김민지');
    await step(page, 'report_payment');
    await seller.page.goto(url('/sales?tab=orders'));
    await seller.page.click(`[data-order~="${show.lots[1]}"][data-state=payment_reported] a`);
    assert.equal(await seller.page.textContent(b.at('payment-note')), '김민지');
    assert.equal(
      await seller.page.locator('[data-milestone=paid].done, [data-action=ship]').count(),
      0,
      'a reported payment is not a payment',
    );
    await look(seller.page, 'confirm');
    await translate(seller.page);
    await b.strayTap(seller.page, '[data-state=awaiting_payment] [data-action=confirm_payment]', () =>
      step(seller.page, 'reject_payment'),
    );
    assert.equal(await seller.page.locator('[role=alertdialog]').count(), 0, 'the buttons have just moved');
    await awaitStatus(page, 'awaiting_payment');
    await step(page, 'report_payment');
    await awaitStatus(seller.page, 'payment_reported');
    await step(seller.page, 'confirm_payment');
    assert.match(await seller.page.textContent(b.at('address')), /김민지.*010-1234-5678.*04524.*세종대로 110/);
    await step(seller.page, 'ship');
    assert.match(await page.textContent(b.at('tracking')), /CJ대한통운6889-1234-5678/);
    await look(page, 'shipped');
    await step(page, 'confirm_delivery');

    await page.click('.main-nav a[href="/purchases"]');
    for (const lot of show.lots) await page.waitForSelector(`[data-order~="${lot}"][data-state=delivered]`);
    await look(page, 'purchases');
    await seller.page.click('.main-nav a[href="/sales"]');
    const workbook = await download(seller, 'export-xlsx');
    assert.equal(workbook.name, 'rushroom-sales.xlsx');
    assert.ok(workbook.bytes.includes('xl/workbook.xml'));
    const csv = (await download(seller, 'export-csv')).bytes.toString();
    assert.match(csv, /Teapot.*세종대로 110/);
    assert.match(csv, /'=1\+1 cups/);

    const [stranger, operator] = await Promise.all([member('eve'), member('olga')]);
    await stranger.page.goto(url(`/orders/${show.lots[0]}`));
    await stranger.page.getByText('Order not found').waitFor();
    await operator.page.goto(url('/staff?tab=orders'));
    const row = operator.page.locator(`[data-sold="${show.lots[0]}"][data-state=delivered]`);
    assert.match(await row.textContent(), /Teapot.*Sora.*(민지|Minji)/);
    await look(operator.page, 'staff-orders');
    await row.locator('[data-verb=manage]').click();
    await operator.page.waitForSelector(`${b.at('order-page')}[data-role=operator]`);
    await leave(seller, buyer, stranger, operator);
  },
);

const setRates = (seller, fee) =>
  post(
    seller,
    '/me/seller-settings',
    { shipping: [{ currency: 'KRW', fee, additional_fee: 500 }], payment_instructions: 'Test Bank 123-456' },
    'PUT',
  );
const DIALOG = '[role=alertdialog]';

/** The seller and staff find a dispute, and the buyer's open page receives their messages. Leaves staff on the order. */
async function talkAboutDispute({ seller, buyer, operator }, lot) {
  await seller.page.goto(url('/sales'));
  await seller.page.waitForSelector(b.at('unread-orders'));
  await look(seller.page, 'unread');
  await seller.page.click(`${b.at('unread-orders')} a`);
  await seller.page.waitForSelector('[data-by=buyer]:has-text("<b>Not</b> what we agreed")');
  await write(seller, 'Sorry, that bowl broke while I packed it.');
  await operator.page.setViewportSize({ width: 1440, height: 900 });
  await operator.page.goto(url('/staff?tab=disputes'));
  assert.match(await operator.page.textContent(`[data-dispute="${lot}"]`), /Something else · Opened by the buyer/);
  await look(operator.page, 'disputes');
  await operator.page.click(`[data-dispute="${lot}"] a`);
  assert.match(await operator.page.textContent(b.at('no-clip')), /no video of this sale/);
  await write(operator, 'We will refund this lot.');
  for (const { page } of [buyer, operator]) await page.waitForSelector('[data-by=seller] + [data-by=operator]');
  await look(buyer.page, 'thread');
  await look(operator.page, 'dispute');
}

async function rateAndModerate({ seller, buyer, operator }, lot, show) {
  const { page } = buyer;
  await openOrder(buyer, lot, 'shipped');
  assert.match(await page.getAttribute(`${b.at('tracking')} a`, 'href'), /^https:.+=688912345678$/);
  await page.click('[data-action=open_dispute]');
  await b.shot(page, 'shop-problem');
  await page.keyboard.press('Escape');
  await step(page, 'confirm_delivery');
  await page.check('input[name=stars][value="4"]');
  await page.fill('textarea[name=comment]', '포장이 꼼꼼했어요');
  await look(page, 'rate');
  await page.click(`${b.at('rating')} button[type=submit]`);
  await page.waitForSelector(`${b.at('rating')} [data-stars="4"]`);
  // The refunded lot does not count as sold.
  await page.goto(url(`/s/${show.id}`));
  assert.equal(await page.textContent(b.at('reputation')), '4.0 (1)판매 1건');
  await b.shot(page, 'shop-reputation');
  await operator.page.goto(url(`/u/${seller.id}`));
  assert.match(await operator.page.textContent(b.at('seller-ratings')), /포장이 꼼꼼했어요/);
  await look(operator.page, 'ratings');
  await operator.page.click(`${b.at('seller-ratings')} a`);
  await operator.page.click('[data-action=remove_rating]');
  await operator.page.click(b.at('yes'));
  await operator.page.waitForSelector(b.at('rating-removed'));
}

test('a changed amount is confirmed again, a parcel is split, and a dispute ends in a refund', options, async () => {
  const [seller, buyer, operator] = await Promise.all([
    member('dana', { ...PHONE, lang: 'en' }),
    member('ben', PHONE),
    member('olga'),
  ]);
  const { page } = seller;
  await setRates(seller, 3_000);
  const show = await createShow(seller, 'Bowls', ['Rice bowl', 'Soup bowl']);
  const [rice, soup] = show.lots;
  await winAll(seller, buyer, show);
  const address = { ...ADDRESS, country: 'KR' };
  await post(buyer, `/orders/${rice}/checkout`, { address }, 'PUT');

  await openOrder(seller, rice, 'awaiting_payment');
  assert.match(await page.textContent(b.at('deadline')), /Payment is due/);
  await openLotDetails(page);
  assert.match(await page.textContent(b.at('commission')), /₩1,000/);
  await page.click('[data-action=confirm_payment]');
  await post(buyer, `/orders/${rice}/checkout`, { address, lots: show.lots }, 'PUT');
  await awaitTotal(page, 43_500);
  assert.equal(await page.textContent(`${DIALOG} h2`), 'Did you receive ₩23,000?');
  const [request] = await Promise.all([page.waitForRequest('**/actions?offer=1'), page.click(b.at('yes'))]);
  assert.deepEqual(request.postDataJSON(), { action: 'confirm_payment', amount: 23_000 });
  assert.ok(request.headers()['idempotency-key']);
  assert.match(await page.textContent(b.at('amount-changed')), /from ₩23,000 to ₩43,500/);
  await b.shot(page, 'shop-stale');
  await page.click(b.at('yes'));
  await awaitStatus(page, 'paid');

  await openOrder(buyer, soup, 'paid');
  await openLotDetails(buyer.page);
  await buyer.page.waitForSelector(b.at('order-history'));
  assert.equal(await buyer.page.locator('[data-event=checked_out]').count(), 1);
  assert.equal(await buyer.page.locator(b.at('commission')).count(), 0);
  await buyer.page.click('[data-action=correct_address]');
  await buyer.page.fill('#address-line2', '4층');
  await b.shot(buyer.page, 'shop-correct-address');
  await buyer.page.click(`${b.at('correct-address')} button[type=submit]`);
  await page.waitForSelector(`${b.at('address')}:has-text("4층")`);
  await page.uncheck(`input[name=lot][value="${soup}"]`);
  await look(page, 'split');
  await step(page, 'ship');
  // An open order page would mark the buyer's messages as read.
  await page.goto(url('/me'));

  await step(buyer.page, 'open_dispute');
  await step(buyer.page, 'withdraw_dispute', 'paid');
  await step(buyer.page, 'open_dispute');
  await talkAboutDispute({ seller, buyer, operator }, soup);
  await step(operator.page, 'refund_dispute');
  await page.goto(url('/me'));
  await page.click(b.at('erase'));
  await b.shot(page, 'shop-erase');
  await page.click(b.at('yes'));
  await page.waitForSelector(b.at('erase-refused'));
  await page.goto(url('/sales?tab=orders'));
  await page.click(`[data-order~="${soup}"][data-state=refund_due] a`);
  await step(page, 'confirm_refund');
  await awaitStatus(buyer.page, 'refunded');
  await buyer.page.waitForSelector(`${b.at('order-history')} li:first-child[data-event=refunded]`);
  await look(buyer.page, 'refunded');

  // The rice bowl with its shipping, less 5% of its price.
  await page.goto(url('/sales?tab=earnings'));
  assert.match(await page.textContent(b.at('net-sales')), /₩22,000$/);
  await page.click(b.at('statement-entries'));
  assert.match(await page.textContent('[data-event=refunded]'), /Soup bowl.*₩20,500/);
  await look(page, 'earnings');
  await rateAndModerate({ seller, buyer, operator }, rice, show);
  await leave(seller, buyer, operator);
});

test(
  'shipping is fixed at the start, an unpaid lot is offered on or run again, and a banned seller is not paid',
  options,
  async () => {
    const [seller, winner, second, operator] = await Promise.all([
      member('erin', { ...PHONE, lang: 'en' }),
      member('will'),
      member('sam', { ...PHONE, lang: 'en' }),
      member('olga'),
    ]);
    const { page } = seller;
    await setRates(seller, 3_000);
    const show = await post(seller, '/shows', { title: 'Prints' });
    const { id: lot } = await post(seller, '/auctions', {
      title: 'Woodcut',
      currency: 'KRW',
      start_price: 10_000,
      reserve: 15_000,
      buy_now: 20_000,
      increments: [[0, 1_000]],
      duration_ms: 600_000,
    });
    await post(seller, `/shows/${show.id}/lots`, { auction: lot });
    await post(seller, `/shows/${show.id}/next`, { after: null });
    await setRates(seller, 300_000);
    await post(second, `/auctions/${lot}/bids`, { amount: 10_000 });
    await second.page.goto(url(`/s/${show.id}`));
    await second.page.waitForSelector(`${b.at('terms-line')}:text-is("₩3,000 shipping · Pay the seller directly")`);
    await b.shot(second.page, 'shop-room-shipping');
    await second.page.click('.dock-item');
    assert.match(await second.page.textContent(b.at('sale-terms')), /₩3,000 shipping₩500 instead[^%]*$/);
    await post(winner, `/auctions/${lot}/bids`, { amount: 20_000 });

    await openOrder(seller, lot, 'awaiting_checkout');
    await step(page, 'cancel');
    assert.match(await page.textContent(b.at('cancel-reason')), /The seller canceled/);
    await page.click('[data-step=offer]');
    assert.equal(await page.textContent(`${DIALOG} h2`), 'Offer it to the next bidder for ₩10,000?');
    await page.click(b.at('yes'));
    await page.waitForSelector('input[name=below_reserve]:invalid:focus');
    await b.shot(page, 'shop-offer');
    await page.check('input[name=below_reserve]');
    await page.click(b.at('yes'));
    await page.waitForSelector(`${b.at('order-page')}[data-offer="2"]`);
    await page.goto(url('/sales?tab=orders'));
    await page.waitForSelector(`[data-order~="${lot}"][data-offer="2"][data-state=awaiting_checkout]`);
    await look(page, 'offers');
    await page.click(`[data-order~="${lot}"][data-offer="1"] a`);
    await page.click('[data-step=latest]');
    await awaitStatus(page, 'awaiting_checkout');
    await step(page, 'cancel');
    await page.click('[data-step=relist]');
    await page.waitForURL(`**/studio/shows/${show.id}`);

    const { lots } = await post(seller, `/shows/${show.id}/next`, { after: lot });
    const copy = lots.find(({ auction }) => auction !== lot).auction;
    await post(second, `/auctions/${copy}/bids`, { amount: 20_000 });
    await second.page.goto(url(`/checkout/${copy}`));
    await checkOut(second.page);
    await step(second.page, 'report_payment');
    await post(operator, `/admin/users/${seller.id}`, { blocked: 'Fraud' }, 'PUT');
    await second.page.waitForSelector(b.at('do-not-pay'));
    assert.equal(await second.page.locator(b.at('instructions')).count(), 0);
    await look(second.page, 'do-not-pay');
    await leave(seller, winner, second, operator);
  },
);

test('a follower is told when the seller goes live, and a report reaches the staff', options, async () => {
  const [seller, fan, operator] = await Promise.all([member('narae'), member('finn'), member('olga', PHONE)]);
  const { page } = fan;
  const show = await createShow(seller, 'Friday lamps', ['Lamp']);
  await fan.context.grantPermissions(['clipboard-read', 'clipboard-write']);
  await page.goto(url(`/u/${seller.id}`));
  await page.click(b.at('follow'));
  await page.waitForSelector(`${b.at('followers')}:text-is("1 follower")`);
  await page.click(b.at('share'));
  await page.waitForSelector(b.at('toast'));
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), url(`/u/${seller.id}`));
  const links = await page.$$eval('footer [data-site]', (all) => all.map((link) => link.href));
  assert.deepEqual(links, ['https://shop.example/terms', 'mailto:help@shop.example']);

  await page.click(b.at('report-user'));
  await page.check('input[value=fraud]');
  await page.fill(`${b.at('report')} textarea`, 'Asks for <cash>');
  await b.shot(page, 'shop-report');
  await page.click(`${b.at('report')} button[type=submit]`);
  await page.waitForSelector(b.at('report'), { state: 'detached' });

  await page.click('a.brand');
  await post(seller, `/shows/${show.id}/next`, { after: null });
  assert.equal(await page.textContent(`.notice-live a[href="/s/${show.id}"]`), 'Narae is live: Friday lamps');
  await page.waitForSelector(`main a[href="/s/${show.id}"]`);
  assert.equal(
    await page.locator(`main a[href="/a/${show.lots[0]}"]`).count(),
    0,
    'the running lot has no card of its own',
  );
  await look(page, 'home');

  const staff = operator.page;
  const reported = `[data-case="${seller.id}"]`;
  await staff.goto(url('/staff?tab=reports'));
  assert.match(await staff.textContent(reported), /Narae.*사기 의심.*Finn.*Asks for <cash>/);
  await look(staff, 'reports');
  await staff.click(`${reported} [data-verb=dismiss]`);
  await staff.click(b.at('yes'));
  await staff.waitForSelector(reported, { state: 'detached' });
  await staff.click('[data-filter=closed]');
  await staff.waitForSelector(reported);
  await staff.click('[data-list=users]');
  await staff.fill('#staff-who', 'nara');
  await staff.press('#staff-who', 'Enter');
  await staff.waitForSelector(`[data-person="${seller.id}"]`);
  await leave(seller, fan, operator);
});
