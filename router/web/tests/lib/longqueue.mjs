// A viewer asks for one lot of a long queue, and the seller runs it from a phone.
import assert from 'node:assert/strict';
import * as b from './browser.mjs';
import { PHONE } from './screens.mjs';
import { onOneScreen } from './studio.mjs';

const SHEET = 'dialog.console-sheet';
const ROWS = `${b.at('waiting')} li`;

/**
 * Runs lot 57 and cancels it, so that it leaves no order. The seller must be in the live studio between two lots, and
 * `shopper` in the show's room. The seller's window gets its size back.
 */
export async function runLot57OnPhone({ page }, shopper, prefix = 'marketplace') {
  const size = page.viewportSize();
  const numbers = () => page.locator(`${ROWS} .lot-number`).allTextContents();
  const look = async (name) => {
    await b.fits(page);
    await b.shot(page, `${prefix}-${name}`);
  };
  await page.setViewportSize(PHONE);
  await page.click(b.at('open-panel'));
  await page.waitForSelector(ROWS);
  const before = await numbers();
  await look('queue-phone');

  await page.fill(b.at('lot-search'), '57');
  const row = `${ROWS}:first-child:has(.lot-number:text-is("57"))`;
  const lot = await page.getAttribute(row, 'data-lot');
  await onOneScreen(page, [`${row} [data-action=run]`]);
  await page.click(`${row} [data-action=run]`);
  await b.enabled(page, b.at('yes'));
  await look('run-now');
  await page.click(b.at('yes'));
  await page.waitForSelector(SHEET, { state: 'detached' });
  await page.waitForSelector(`${b.at('console')}[data-lot="${lot}"] .desk-live .lot-number:text-is("57")`);
  const dock = shopper.page.locator(`${b.at('room')}[data-lot="${lot}"] .dock-lot`);
  assert.match(await dock.textContent(), /Lot 57|57번 상품/);
  await page.click(b.at('cancel'));
  await page.click(b.at('yes'));
  await page.waitForSelector(b.at('next-lot'));

  await page.click(b.at('open-panel'));
  await page.waitForSelector(ROWS);
  assert.deepEqual(
    await numbers(),
    before.filter((number) => number !== '57'),
    'the other lots keep their numbers and their order',
  );
  await page.click('[data-tab=sold]');
  await onOneScreen(page, [`${b.at('started')} [data-lot="${lot}"] [data-action=relist]`]);
  await look('sold-phone');

  await page.goBack();
  await page.waitForSelector(SHEET, { state: 'detached' });
  assert.equal(await page.locator('dialog').count(), 0, 'Back closes the sheet, and does not ask to stop streaming');
  await page.setViewportSize(size);
  return lot;
}
