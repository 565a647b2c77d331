// The life of a marketplace, from one empty node. The operator brands the site and approves a seller, who undoes a wrong
// import, imports 100 lots, sells three of them (one to a pre-bid), runs lot 57 from a phone, and ships two parcels from
// the packing slips. On a site with cards, a buyer follows the e-mail about a declined card. Every screen on the way is
// photographed and checked in both languages, sizes and themes.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import * as b from './lib/browser.mjs';
import { ARTIFACTS, binary, startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { runLot57OnPhone } from './lib/longqueue.mjs';
import { followDeclinedCardMail } from './lib/mail.mjs';
import { accountOf, stageWithProvider } from './lib/oidc.mjs';
import * as orders from './lib/orders.mjs';
import * as act from './lib/people.mjs';
import { installCamera, photo, showPot } from './lib/pottery.mjs';
import { DESKTOP, PHONE, screenRecorder } from './lib/screens.mjs';
import { leave, shopOf } from './lib/shop.mjs';
import * as studio from './lib/studio.mjs';

const stage = stageWithProvider(
  'marketplace',
  ({ RUSHROOM_AUTH_OIDC_ISSUER: issuer }) => ({
    RUSHROOM_AUTH_OPERATORS: accountOf(issuer, 'olga'),
    // The test's own API calls borrow a page's token, and cannot renew it.
    RUSHROOM_AUTH_TOKEN_S: '3600',
  }),
  'direct',
  startEmptyNode,
);
const { url, member, post } = shopOf(stage, 'marketplace');
const { capture, faults } = screenRecorder('marketplace');

const HOUR_MS = 3_600_000;
const SLOW = { timeout: 90_000 };
const FIRST_LOAD_MAX_BYTES = 100_000;
const STUDIO_MAX_BYTES = 125_000;
const ACCENT = '#0a8048';
const TERMS = {
  en: '# Bids\nA bid is a promise to buy.\n- Pay within two days.\n- Sellers ship within three days.',
  ko: '# 입찰\n입찰은 구매 약속입니다.\n- 2일 안에 결제해 주세요.\n- 판매자는 3일 안에 발송합니다.',
};
const [JAR, VASE, BOWL] = ['White porcelain moon jar', 'Celadon maebyeong vase', 'Amber glaze tea bowl'];
const CUPS = Array.from({ length: 97 }, (_, index) => `찻잔 ${index + 1}`);
/** As a spreadsheet saves it: a byte order mark, a title row and semicolons. Only the vase closes by the clock. */
const CATALOGUE = [
  '\ufeff상품명;시작가;수량;설명;입찰 단위;최저 낙찰가;즉시 구매가;경매 시간(초);사진',
  `${JAR};3만;;Thrown in two halves;;;9만;20분;jar.png`,
  `${VASE};1.2만;;Inlaid with cranes;;;;30초;vase.png`,
  `${BOWL};5,000;;Wood-fired;;;2만;20분;bowl.png`,
  ...CUPS.map((title) => `${title};8천;;;;;;30초;`),
].join('\r\n');
const TOM_ADDRESS = {
  ...orders.ADDRESS,
  name: 'Tom Hale',
  postal_code: '47545',
  line1: '부산광역시 연제구 중앙대로 1001',
};
const CHECKOUT = b.at('checkout-sheet');

const get = (person, path) => post(person, path, {}, 'GET');
const csv = (text) => ({ name: 'table.csv', mimeType: 'text/csv', buffer: Buffer.from(text) });
const figure = (name) => `[data-figure=${name}]`;
const awaitVideo = (page) => page.waitForFunction((video) => document.querySelector(video)?.videoWidth, b.at('video'));

async function closeWithEscape(page, selector) {
  await page.keyboard.press('Escape');
  await page.waitForSelector(selector, { state: 'detached' });
}

async function brandSite({ page }) {
  await page.goto(url('/staff?tab=site'));
  await page.fill('#site-name', 'Kiln');
  await page.fill('#site-accent', ACCENT);
  await page.fill('#site-currencies', 'KRW');
  await page.fill('#site-commission', '8');
  await page.check('input[name=selling][value=approval]');
  await page.click('form[aria-labelledby=site-general] button[type=submit]');
  await page.waitForSelector('header .brand[aria-label=Kiln]');
  await page.setInputFiles(b.at('logo-file'), await photo(page, 'jar'));
  await page.waitForSelector('header img.brand-mark');
  await capture(page, 'site-settings', '#site-name');
  await page.click('[data-section=documents]');
  for (const [lang, text] of Object.entries(TERMS)) await page.fill(`#terms-${lang}`, text);
  await page.click(`${b.at('document-terms')} button[type=submit]`);
  await capture(page, 'site-documents', `${b.at('document-terms')} a[href="/terms"]`);
}

async function readTerms({ page }) {
  await page.goto(url('/terms'));
  await capture(page, 'terms', '.legal-text li');
  assert.match(await page.textContent('.legal-text'), /A bid is a promise to buy/);
  assert.equal(await page.title(), 'Terms of Service · Kiln');
  assert.equal(await page.evaluate(() => getComputedStyle(document.body).getPropertyValue('--brand').trim()), ACCENT);
  await page.waitForFunction(() => document.querySelector('header img.brand-mark')?.naturalWidth);
}

async function acceptTerms({ page }) {
  await page.check(`${b.at('consent')} input[name=terms]`);
  await page.click(`${b.at('consent')} button[type=submit]`);
  await page.waitForSelector(b.at('consent'), { state: 'detached' });
}

async function addProfileImages({ page }) {
  await page.goto(url('/me'));
  for (const [kind, pot] of [
    ['photo', 'bowl'],
    ['banner', 'vase'],
  ]) {
    await page.getByLabel(`Choose ${kind}`).setInputFiles(await photo(page, pot));
    await page.getByRole('button', { name: `Remove ${kind}` }).waitFor();
  }
  await capture(page, 'profile-images', `${b.at('profile-images')} .profile-banner .there`);
}

async function applyToSell(seller) {
  const { page } = seller;
  await page.goto(url('/studio'));
  await capture(page, 'consent', b.at('consent'));
  await acceptTerms(seller);
  await page.fill('#apply-message', 'Hand-thrown pottery from Icheon');
  await capture(page, 'application', `${b.at('seller-application')}[data-status=new]`);
  await page.click(`${b.at('seller-application')} button[type=submit]`);
  await capture(page, 'application-pending', `${b.at('seller-application')}[data-status=pending]`);
  await assert.rejects(post(seller, '/shows', { title: 'Too early' }), /403 .*seller_not_approved/s);
}

async function approve({ page }, seller) {
  const application = `[data-applicant="${seller.id}"]`;
  await page.click('[data-list=users]');
  await page.click('[data-list=sellers]');
  await capture(page, 'sellers', application);
  assert.match(await page.textContent(application), /Hand-thrown pottery from Icheon/);
  await page.locator(application).getByRole('button', { name: 'Approve', exact: true }).click();
  await page.waitForSelector(application, { state: 'detached' });
  await seller.page.waitForSelector(b.at('new-show'));
}

async function createShow({ page }) {
  const startAt = new Date(Date.now() + HOUR_MS);
  const localStart = new Date(startAt - startAt.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
  await page.click(b.at('new-show'));
  await page.fill('#f-show-title', 'Friday night Korean ceramics');
  await page.selectOption('#f-show-category', 'art');
  await page.fill('#f-show-start', localStart);
  await page.selectOption('select[name=bidder_level]', 'account');
  await capture(page, 'new-show', b.at('show-form'));
  await page.click(`${b.at('show-form')} button[type=submit]`);
  await page.waitForSelector(b.at('prepare'));
  await page.setInputFiles(`${b.at('show-cover')} ${b.at('add-goods')}`, await photo(page, 'jar'));
  await page.waitForSelector(`${b.at('show-cover')} ${b.at('goods')}[data-ready="1"]`, SLOW);
  await capture(page, 'prepare-empty', b.at('checklist'));
  return new URL(page.url()).pathname.split('/').at(-1);
}

async function chooseFiles(page, testId, files) {
  const [chooser] = await Promise.all([page.waitForEvent('filechooser'), page.click(b.at(testId))]);
  await chooser.setFiles(files);
}

/**
 * The workbook has a hidden sheet, a band over three prices in ten thousands of won, a filtered row, a struck row and a
 * total. The seller picks the wrong price, and takes the import back.
 */
async function importAndUndo(seller, show) {
  const { page } = seller;
  await chooseFiles(page, 'import-file', join(import.meta.dirname, 'fixtures/lots/misleading.xlsx'));
  await capture(page, 'import-question', '[data-question=column-start]');
  assert.equal(await page.locator(b.at('import-submit')).count(), 0);
  await page.getByRole('button', { name: '소매가' }).click();
  await page.click('[data-question=unit-start] [data-option="4"]');
  await page.click('[data-question=rows-sum] [data-option=skip]');
  await capture(page, 'import-doubt', '[data-question=rows-struck]');
  await page.click('[data-option=skip]');
  await capture(page, 'import-reading', '#import-rows-hidden');
  const lastRow = page.locator('[data-doubt=sum]');
  await capture(page, 'import-rows', '[data-doubt=sum]', () => lastRow.scrollIntoViewIfNeeded());
  assert.equal(await page.textContent(b.at('import-status')), 'Starting bids: ₩25,000 – ₩300,000');
  await studio.confirmImport(page);
  await page.click(b.at('import-submit'));
  await page.waitForSelector(b.at('import-undo'));
  const { lots } = await get(seller, `/shows/${show}`);
  assert.deepEqual(
    lots.map(({ title, start_price: price }) => `${title} ${price}`),
    ['청자 찻잔 25000', '백자 달항아리 300000', '분청 접시 #1 70000', '분청 접시 #2 70000'],
  );

  await page.reload();
  await capture(page, 'import-undo', b.at('import-undo'));
  await page.click(b.at('import-undo'));
  await page.click(b.at('yes'));
  await page.waitForSelector(`${b.at('toast')}:has-text("4 lots removed")`);
  assert.deepEqual((await get(seller, `/shows/${show}`)).lots, []);
  for (const { auction } of lots) await assert.rejects(get(seller, `/auctions/${auction}`), /404/);
}

/** Returns the number of taps on the page between choosing the file and having all its lots in the show. */
async function importLots({ page }) {
  const photos = await Promise.all(['jar', 'vase', 'bowl'].map((pot) => photo(page, pot)));
  await chooseFiles(page, 'lot-photos', photos);
  await capture(page, 'import-photos', `${b.at('import')} [data-line="3"]`);
  await closeWithEscape(page, b.at('import'));

  await chooseFiles(page, 'import-file', csv(CATALOGUE));
  const counter = await page.evaluateHandle(() => {
    const seen = { taps: 0 };
    addEventListener('pointerdown', () => (seen.taps += 1), true);
    return seen;
  });
  await chooseFiles(page, 'import-photos', photos);
  await capture(page, 'import', `${b.at('import')} [data-line="101"][data-valid=true]`);
  assert.equal(await page.textContent(b.at('import-submit')), 'Add 100 lots');
  await page.click(b.at('import-submit'));
  await page.waitForSelector(`${b.at('prepare')}[data-lots="100"]`, SLOW);
  await page.waitForSelector(b.at('import'), { state: 'detached' });
  for (const title of [JAR, VASE, BOWL]) await page.waitForSelector(`${studio.row(title)} .photo.there`, SLOW);
  return counter.evaluate(({ taps }) => taps);
}

async function setUpShipping({ page }) {
  await page.click(`${b.at('checklist')} [data-step=shipping] button`);
  await page.fill(`${b.at('setup-dialog')} input[name=fee]`, '3,000');
  await page.fill(`${b.at('setup-dialog')} input[name=additional_fee]`, '500');
  await page.fill('#payment-instructions', 'Test Bank 123-456');
  await page.click(`${b.at('setup-dialog')} button[type=submit]`);
  await capture(page, 'prepare', `${b.at('checklist')} [data-step=shipping][data-done=true]`);
}

/** The gzipped size of a page's scripts. A signed-in user also loads the check for consent. */
async function scriptBytes({ page }, path) {
  await page.goto(url(path));
  await page.waitForSelector(b.at('up-next'));
  await page.waitForLoadState('networkidle');
  const loaded = await page.evaluate(() => performance.getEntriesByType('resource').map(({ name }) => name));
  const scripts = [...new Set(loaded)].filter((name) => name.endsWith('.js'));
  assert.ok(scripts.length >= 3, 'the entry point, the strings and the page were loaded');
  const bodies = await Promise.all(scripts.map(async (script) => (await fetch(script)).arrayBuffer()));
  return bodies.reduce((sum, body) => sum + gzipSync(body).length, 0);
}

async function findAndPreBid(shopper, show, lot) {
  const { page } = shopper;
  const result = `${b.at('found')} a[href="/s/${show}?lot=${lot}"]`;
  const search = () => get(shopper, '/search/shows?q=celadon');
  await eventually('the search finds the queued lot', search, ({ lots }) => lots.length > 0);
  await page.goto(url('/search?q=celadon'));
  await capture(page, 'search', result);
  await page.click(result);
  await page.fill('#pre-bid', '25000');
  await page.click(b.at('place-pre-bid'));
  await capture(page, 'pre-bid', `${b.at('lot-sheet')} ${b.at('own-pre-bid')}[data-minor="25000"]`);
}

async function startLot(seller, lot, pot) {
  await showPot(seller.page, pot);
  await act.start(seller, 'next-lot');
  await seller.page.waitForSelector(`${b.at('console')}[data-lot="${lot}"][data-phase=live]`);
}

async function browseToRoom({ page }, seller, show) {
  const card = `${b.at('featured')} a[href="/s/${show}"]`;
  await page.goto(url(`/u/${seller.id}`));
  await capture(page, 'profile', '.profile-banner .there');
  await page.click('header .brand');
  await capture(page, 'home', card);
  await page.click('.categories a[href="/?category=art"]');
  await page.waitForSelector('.categories a[href="/?category=art"][aria-current]');
  await page.click(card);
  await capture(page, 'room', b.at('bid-now'), () => awaitVideo(page));
  await page.goto(url(`/s/${show}?panel=lots`));
  await capture(page, 'room-lots', b.at('lots'), () => awaitVideo(page));
  await page.goto(url(`/s/${show}`));
  await capture(page, 'room-menu', b.at('bid-now'), async () => {
    await awaitVideo(page);
    await page.click(b.at('room-menu'));
    await page.waitForSelector(b.at('open-report'));
  });
  await closeWithEscape(page, b.at('open-report'));
}

/** The operator gets as far as the confirmation, and lets the show continue. */
async function reviewReport({ page }, reporter, show) {
  await post(reporter, '/reports', { kind: 'show', id: show, reason: 'counterfeit' });
  await page.goto(url('/staff?tab=reports'));
  await page.click(`[data-case="${show}"] [data-verb=end-show]`);
  await capture(page, 'end-reported-show', b.at('yes'));
  await page.click(b.at('no'));
}

async function buyNow({ page }) {
  await page.click(b.at('buy-now'));
  await page.click(b.at('yes'));
}

async function openCheckout({ page }, lotTitle) {
  await page.waitForSelector(`.room-dock ${b.at('outcome')}.won:has-text("${lotTitle}")`, SLOW);
  await page.click(`.room-dock ${b.at('checkout')}`);
}

/** Without `address`, the sheet must already have one. */
async function placeOrder({ page }, address) {
  if (address) {
    await page.selectOption('#address-country', 'KR');
    for (const [field, value] of Object.entries(address)) await page.fill(`#address-${field}`, value);
  }
  await page.click(`${CHECKOUT} button[type=submit]`);
  await page.waitForSelector(`${b.at('room-order')}[data-state=awaiting_payment]`);
}

async function reportPayment({ page }) {
  assert.equal(await page.textContent(b.at('instructions')), 'Test Bank 123-456');
  await page.click('[data-action=report_payment]');
  await page.waitForSelector(`${b.at('room-order')}[data-state=payment_reported]`);
  await closeWithEscape(page, CHECKOUT);
}

async function sellJar(tom) {
  await buyNow(tom);
  await openCheckout(tom, JAR);
  await capture(tom.page, 'checkout', `${CHECKOUT} #address-country`);
  await placeOrder(tom, TOM_ADDRESS);
  await capture(tom.page, 'checkout-payment', `${CHECKOUT} ${b.at('instructions')}`);
  await reportPayment(tom);
}

/** The pre-bid leads at the start price, and answers Tom's bid without Mina touching her phone. */
async function sellVase(mina, tom, vase) {
  await mina.page.waitForSelector(b.at('lot-sheet'), { state: 'detached' });
  await mina.page.waitForSelector(`${b.at('leader')}[data-standing=leading]`);
  assert.match(await mina.page.textContent(b.at('maximum')), /25,000/);
  await tom.page.waitForSelector(`${b.at('room')}[data-lot="${vase}"][data-bids="1"]`);
  assert.equal(await b.price(tom.page), 12_000);
  assert.doesNotMatch(await tom.page.textContent('main'), /25,000/, 'the maximum is hidden');
  assert.equal(await act.tap(tom), 13_000);
  await act.everyoneSees([mina, tom], 14_000);
  await openCheckout(mina, VASE);
  await placeOrder(mina, orders.ADDRESS);
  await closeWithEscape(mina.page, CHECKOUT);
}

/** The bowl joins the vase's parcel, for 500 more in shipping. */
async function sellBowl(mina) {
  await buyNow(mina);
  await openCheckout(mina, BOWL);
  await capture(mina.page, 'checkout-saved-address', `${CHECKOUT} ${b.at('address')}`);
  assert.match(await mina.page.textContent(CHECKOUT), /세종대로 110.*37,500/s);
  await placeOrder(mina);
  await reportPayment(mina);
}

async function verifyPreBid(lot) {
  const file = join(ARTIFACTS, 'marketplace-pre-bid.jsonl');
  writeFileSync(file, await (await fetch(url(`/api/v1/auctions/${lot}/export`))).text());
  const report = execFileSync(binary(), ['verify', file], { encoding: 'utf8' });
  assert.match(report, /pre-bids that took effect at the opening and left the deadline unchanged: 1; closed/);
}

async function endShow({ page }) {
  await page.click(b.at('end-show'));
  await page.click(b.at('yes'));
  await capture(page, 'recap', `${figure('unpaid')}:has-text("130,500")`);
  assert.match(await page.textContent('.recap-summary'), /3 lots sold · ₩124,000 · 2 parcels/);
}

async function confirmPayments({ page }, buyers) {
  await page.getByRole('link', { name: 'View parcels' }).click();
  for (const { id } of buyers) {
    await page.click(`[data-buyer="${id}"] [data-action=open-transfers]`);
    await page.click(b.at('yes'));
    await page.waitForSelector(`[data-buyer="${id}"] [data-ready=true]`);
  }
  await capture(page, 'parcels', `${figure('paid')}:has-text("130,500")`);
  assert.equal(await page.locator('[data-parcel]').count(), 2);
}

async function previewTrackingImport({ page }) {
  const reference = await page.locator('[data-parcel]').first().getAttribute('data-parcel');
  const file = csv(`택배사,주문번호,운송장번호\n한진,${reference},0123456789\n한진,ZZZZ-0000-00,1\n`);
  await page.click(b.at('open-tracking-import'));
  await page.setInputFiles(`${b.at('tracking-import')} input[type=file]`, file);
  await capture(page, 'tracking-import', '[data-row="2"][data-change=ship]');
  await closeWithEscape(page, b.at('tracking-import'));
}

async function shipFromSlips({ page }, parcels) {
  await page.click(b.at('open-slips'));
  await capture(page, 'slips', b.at('slips'));
  assert.equal(await page.locator('[data-slip]').count(), parcels.length);
  for (const { lots, address, total, tracking } of parcels) {
    const slip = page.locator(`[data-slip]:has([data-lot="${lots[0]}"])`);
    const listed = await slip.locator('[data-lot]').evaluateAll((rows) => rows.map((row) => row.dataset.lot));
    assert.deepEqual(new Set(listed), new Set(lots));
    assert.match(await slip.textContent(), new RegExp(`${address.line1}.*${total}`, 's'));
    await slip.locator('input[name=carrier]').fill('CJ대한통운');
    await slip.locator('input[name=tracking]').fill(tracking);
    await slip.locator('[data-action=ship]').click();
    await slip.locator(b.at('slip-shipped')).waitFor();
  }
}

async function followParcel({ buyer: { page }, lots, tracking }) {
  for (const lot of lots) {
    await page.goto(url(`/orders/${lot}`));
    await orders.awaitStatus(page, 'shipped');
    assert.match(await page.getAttribute(`${b.at('tracking')} a`, 'href'), new RegExp(tracking));
  }
}

async function readSales(operator) {
  const { page } = operator;
  await eventually(
    'all sales are listed',
    () => get(operator, '/admin/orders'),
    ({ items }) => items.length === 3,
  );
  await page.goto(url('/staff?tab=orders'));
  await page.waitForSelector('[data-sold]');
  await capture(page, 'sales-dashboard', figure('paid'));
  assert.equal(await page.textContent(figure('paid')), '₩130,500');
  assert.equal(await page.textContent(figure('commission')), '₩9,920');
}

test(
  'an empty node becomes a marketplace that ships its first parcels',
  {
    timeout: 1_200_000,
  },
  async (t) => {
    const operator = await member('olga', DESKTOP);
    const home = await get(operator, '/home');
    assert.deepEqual([...home.items, ...home.shows], []);
    await brandSite(operator);

    const seller = await member('sora', DESKTOP);
    await installCamera(seller.page);
    await readTerms(seller);
    await addProfileImages(seller);
    await applyToSell(seller);
    await approve(operator, seller);

    const show = await createShow(seller);
    await importAndUndo(seller, show);
    const taps = await importLots(seller);
    t.diagnostic(`importing 100 lots with their photos took ${taps} taps after choosing the file`);
    assert.ok(taps > 0 && taps <= 3, `${taps} taps`);
    await setUpShipping(seller);
    const { lots } = await get(seller, `/shows/${show}`);
    assert.deepEqual(
      lots.map(({ title, start_price: price }) => [title, price]),
      [[JAR, 30_000], [VASE, 12_000], [BOWL, 5_000], ...CUPS.map((title) => [title, 8_000])],
    );
    const [jar, vase, bowl] = lots.map(({ auction }) => auction);

    const [mina, tom] = [await member('mina', { lang: 'ko', ...PHONE }), await member('tom', DESKTOP)];
    for (const shopper of [mina, tom]) {
      await shopper.page.goto(url('/'));
      await acceptTerms(shopper);
    }
    const bytes = await scriptBytes(mina, `/s/${show}`);
    t.diagnostic(`the room loads ${bytes} bytes of gzipped JavaScript`);
    if (bytes >= FIRST_LOAD_MAX_BYTES) faults.push(`the room's first load is ${bytes} bytes`);
    await findAndPreBid(mina, show, vase);

    const studioBytes = await scriptBytes(seller, await seller.page.getAttribute(b.at('open-studio'), 'href'));
    t.diagnostic(`the live studio loads ${studioBytes} bytes of gzipped JavaScript`);
    if (studioBytes >= STUDIO_MAX_BYTES) faults.push(`the live studio's first load is ${studioBytes} bytes`);
    await act.onAir(seller, 'camera');
    await startLot(seller, jar, 'jar');
    await browseToRoom(tom, seller, show);
    await reviewReport(operator, tom, show);
    await sellJar(tom);
    await startLot(seller, vase, 'vase');
    await sellVase(mina, tom, vase);
    await verifyPreBid(vase);
    await startLot(seller, bowl, 'bowl');
    await sellBowl(mina);
    await runLot57OnPhone(seller, tom);
    await endShow(seller);

    const parcels = [
      { buyer: tom, lots: [jar], address: TOM_ADDRESS, total: '₩93,000', tracking: '688912340001' },
      { buyer: mina, lots: [vase, bowl], address: orders.ADDRESS, total: '₩37,500', tracking: '688912340002' },
    ];
    await confirmPayments(seller, [tom, mina]);
    await previewTrackingImport(seller);
    await shipFromSlips(seller, parcels);
    for (const parcel of parcels) await followParcel(parcel);
    await readSales(operator);

    assert.deepEqual(faults.splice(0), []);
    await leave(operator, seller, mina, tom);
  },
);

test('a buyer follows the e-mail about a declined card to payment', { timeout: 600_000 }, async () => {
  await followDeclinedCardMail(stage, capture);
  assert.deepEqual(faults.splice(0), []);
});
