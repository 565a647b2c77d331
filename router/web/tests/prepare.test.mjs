// Preparing a show: importing a spreadsheet, lots from photos, quantities, duplicates and moderators.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startCluster } from './lib/cluster.mjs';
import * as act from './lib/people.mjs';
import { photo } from './lib/pottery.mjs';
import * as studio from './lib/studio.mjs';

const OPTIONS = { timeout: 180_000 };

let cluster;
let chrome;

before(
  async () => {
    [chrome, cluster] = await Promise.all([b.launch(), startCluster('prepare')]);
  },
  { timeout: 90_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

const csv = (text) => ({ name: 'lots.csv', mimeType: 'text/csv', buffer: Buffer.from(text) });
const lotsOf = async (show) => (await cluster.api(act.node(cluster, 3), `/api/v1/shows/${show}`)).lots;

async function waitForLots(page, count) {
  await page.waitForSelector(`${b.at('prepare')}[data-lots="${count}"]`, { timeout: 90_000 });
  await page.waitForSelector('dialog', { state: 'detached' });
}

test('a hundred lots are imported after a row is corrected in the preview', OPTIONS, async () => {
  const seller = await b.person(chrome, { width: 390, height: 844 });
  const { page } = seller;
  const show = await studio.prepareShow(cluster, seller, 'Friday teaware');
  await page.setInputFiles(b.at('import-file'), csv('%PDF-1.7'));
  assert.match(await page.textContent('.prepare-lots [role=alert]'), /isn’t CSV or XLSX/);

  // Node cannot decode this file, which has a syllable that CP949 adds to EUC-KR.
  await page.setInputFiles(b.at('import-file'), join(import.meta.dirname, 'fixtures/lots/unit-price.csv'));
  await page.click('[data-question=currency] [data-option=KRW]');
  assert.equal(await page.inputValue('[data-line="4"] [name=title]'), '똠방각하 접시');
  assert.equal(await page.inputValue('[data-line="4"] [name=start]'), '35,000');
  await page.uncheck('[data-line="3"] [type=checkbox]');
  assert.equal(await page.textContent(b.at('import-status')), 'Starting bids: ₩12,000 – ₩35,000');
  await page.keyboard.press('Escape');
  await page.click(b.at('yes'));
  await page.waitForSelector('dialog', { state: 'detached' });

  const rows = Array.from({ length: 100 }, (_, index) => `찻잔 ${index + 1};${index === 6 ? '문의' : '1.2만'}`);
  await page.setInputFiles(b.at('import-file'), csv(['금요 경매', '', '상품명;시작가', ...rows].join('\r\n')));
  await studio.confirmImport(page);
  await page.click(b.at('import-errors'));
  assert.equal(await page.textContent(b.at('import-submit')), 'Add 99 lots');
  await b.shot(page, 'prepare-import-en-390');
  await page.fill('[data-line="10"] [name=start]', '30,000');
  await page.click(b.at('import-submit'));
  await waitForLots(page, 100);
  assert.deepEqual(
    (await lotsOf(show)).map((lot) => [lot.title, lot.start_price, lot.currency]),
    rows.map((_, index) => [`찻잔 ${index + 1}`, index === 6 ? 30_000 : 12_000, 'KRW']),
  );
  await b.fits(page);

  // The next show starts in the seller's currency, although the page is in English.
  const nextShow = await studio.prepareShow(cluster, seller, 'Saturday teaware');
  await page.click(b.at('add-lot'));
  assert.equal(await page.inputValue('#f-start'), '10,000');

  // The lots that the first show did not run move to the next one together.
  const headers = await act.asSeller(seller);
  await cluster.api(act.node(cluster, 1), `/api/v1/shows/${show}/end`, { method: 'POST', headers, body: '{}' });
  await page.click('[data-mode=drafts]');
  await page.fill(`dialog ${b.at('lot-search')}`, '57');
  await page.waitForSelector('[data-draft]:only-child:has-text("찻잔 57")');
  await page.fill(`dialog ${b.at('lot-search')}`, '');
  await page.waitForSelector(`${b.at('add-all-drafts')}:has-text("100")`);
  await b.shot(page, 'prepare-drafts-en-390');
  await page.click(b.at('add-all-drafts'));
  await page.waitForSelector(`${b.at('prepare')}[data-lots="100"]`, { timeout: 90_000 });
  assert.deepEqual(
    (await lotsOf(nextShow)).map(({ title }) => title),
    rows.map((_, index) => `찻잔 ${index + 1}`),
  );
  assert.deepEqual(seller.errors, []);
  await seller.context.close();
});

const STOCK_LIST = `Lot #,Item name,Price,Starting amount,Qty,Status
1,Soup bowl,₩15000,₩3000,2,Listed
2,Butter dish,₩42000,₩8000,1,Picked up
3,Cake stand,₩60000,₩15000,1,Listed`;

for (const [lang, width] of [
  ['ko', 390],
  ['en', 1280],
]) {
  test(`a seller's own layout is confirmed and filtered, and keeps its lot numbers (${lang})`, OPTIONS, async () => {
    const seller = await b.person(chrome, { lang, width });
    const { page } = seller;
    const show = await studio.prepareShow(cluster, seller, 'Kitchenware');
    await page.setInputFiles(b.at('import-file'), csv(STOCK_LIST));
    await page.waitForSelector(`${b.at('import-first')} li:first-child:has-text("15,000")`);
    await b.shot(page, `prepare-review-${lang}-${width}`);
    await page.check('[data-confirm=lots]');
    await page.click(b.at('import-unconfirmed'));
    await page.waitForSelector('[data-part=D] [data-confirm]:focus');
    await page.click('[data-part=D] [aria-expanded]');
    await b.shot(page, `prepare-left-out-${lang}-${width}`);
    await page.click('[data-field=start]');
    await page.waitForSelector(`${b.at('import-first')} li:first-child:has-text("3,000")`);
    assert.equal(await page.isChecked('[data-confirm=lots]'), false);
    await page.getByRole('checkbox', { name: 'Picked up' }).uncheck();
    for (const box of ['[data-confirm=lots]', '[data-part=C] [data-confirm]', '[data-part=F] [data-confirm]']) {
      assert.equal(await page.locator(b.at('import-submit')).count(), 0);
      await page.check(box);
    }
    await page.click(b.at('import-submit'));
    await waitForLots(page, 3);

    await page.setInputFiles(b.at('import-file'), csv('Lot,Title,Price\n3,Jug,₩5000'));
    await page.click('[name=label][aria-invalid=true]');
    assert.match(await page.textContent('.import-note'), /already has a lot with this number|이미 있는 번호/);
    await b.shot(page, `prepare-clash-${lang}-${width}`);
    await page.fill('[name=label]', '2');
    await studio.confirmImport(page);
    await page.click(b.at('import-submit'));
    await waitForLots(page, 4);
    assert.deepEqual(
      (await lotsOf(show)).map((lot) => `${lot.label} ${lot.title} ${lot.start_price}`),
      ['1a Soup bowl 3000', '1b Soup bowl 3000', '3 Cake stand 15000', '2 Jug 5000'],
    );
    assert.deepEqual(seller.errors, []);
    await seller.context.close();
  });
}

test('lots are made from photos, and a duplicate runs as numbered lots with its photos', OPTIONS, async () => {
  const seller = await b.person(chrome);
  const { page } = seller;
  const show = await studio.prepareShow(cluster, seller, 'Pots');
  await page.setInputFiles(b.at('lot-photos'), [await photo(page, 'jar'), await photo(page, 'vase')]);
  await page.fill('[data-line="1"] [name=title]', 'Moon jar');
  await page.click(b.at('import-submit'));
  await waitForLots(page, 2);

  await page.click(`${studio.row('Moon jar')} [data-action=edit]`);
  await page.waitForSelector(`dialog ${b.at('goods')}[data-ready="1"]`, { timeout: 60_000 });
  await page.click('[data-action=duplicate]');
  await page.fill('#f-quantity', '2');
  await page.click(`${b.at('add-lot-form')} button[type=submit]`);
  await waitForLots(page, 4);
  const lots = await lotsOf(show);
  assert.deepEqual(
    lots.map((lot) => [lot.title, lot.media_of]),
    [
      ['Moon jar', undefined],
      ['vase', undefined],
      ['Moon jar #1', lots[0].auction],
      ['Moon jar #2', lots[0].auction],
    ],
  );

  await page.fill('#moderator-name', '@nobody');
  await page.press('#moderator-name', 'Enter');
  assert.match(await page.textContent(`${b.at('moderators')} [role=alert]`), /No one has that username/);
  await page.fill('#moderator-name', '/u/guest-mina-abcdefgh');
  await page.press('#moderator-name', 'Enter');
  await page.waitForSelector(`${b.at('moderators')} .chip`);
  await b.shot(page, 'prepare-en-1280', { fullPage: true });
  await page.click(`${b.at('moderators')} .chip`);
  await page.waitForSelector(`${b.at('moderators')} .chip`, { state: 'detached' });

  const edge = act.node(cluster, 1);
  const copy = lots[3].auction;
  await cluster.api(edge, `/api/v1/shows/${show}/lots/${copy}`, {
    method: 'DELETE',
    headers: await act.asSeller(seller),
  });
  await page.goto(`${cluster.base(edge)}/studio/${copy}`);
  await page.waitForSelector(`.desk-next img.cover[src*="/${lots[0].auction}/"]`);
  await b.shot(page, 'copy-outside-show-en-1280');
  assert.deepEqual(seller.errors, []);
  await seller.context.close();
});

test('the lists on the moderation page hold in an open show and in the next one', OPTIONS, async () => {
  const seller = await b.person(chrome, { width: 390, height: 844 });
  const { page } = seller;
  const base = cluster.base(act.node(cluster, 1));
  const openShow = await studio.prepareShow(cluster, seller, 'Monday teaware');
  await page.goto(`${base}/studio`);
  await page.click(b.at('open-moderation'));
  const entries = { barred: 'guest-eve-abcdefgh', words: 'wire transfer', moderators: '/u/guest-mina-abcdefgh' };
  for (const [list, value] of Object.entries(entries)) {
    await page.fill(`#${list}-value`, value);
    await page.press(`#${list}-value`, 'Enter');
    await page.waitForSelector(`[data-list=${list}] .chip`);
    await page.waitForSelector(`[data-list=${list}] [type=submit][aria-disabled=false]`);
  }
  await b.shot(page, 'seller-moderation-en-390', { fullPage: true });
  await page.click('[data-list=words] .chip');
  await page.waitForSelector('[data-list=words] .chip', { state: 'detached' });

  // On a phone, the studio's tabs are in a sheet.
  await page.setViewportSize({ width: 1280, height: 800 });
  const nextShow = await studio.prepareShow(cluster, seller, 'Tuesday teaware');
  for (const show of [openShow, nextShow]) {
    await page.goto(`${base}/studio/prepare/${show}`);
    await page.waitForSelector(`${b.at('moderators')} .chip[aria-label^=Remove]`);
    await page.click(b.at('open-studio'));
    await page.click('[data-tab=bids]');
    await page.waitForSelector(`[data-who=${entries.barred}][data-standing=barred]`, { state: 'attached' });
  }
  assert.deepEqual(seller.errors, []);
  await seller.context.close();
});
