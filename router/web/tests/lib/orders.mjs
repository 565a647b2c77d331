// Drives the checkout and order pages.
import { at } from './browser.mjs';

export const ADDRESS = {
  name: '김민지',
  phone: '010-1234-5678',
  postal_code: '04524',
  line1: '서울특별시 중구 세종대로 110',
  line2: '3층',
};

export const awaitStatus = (page, status) => page.waitForSelector(`${at('order-page')}[data-state=${status}]`);

/** Expands the fees, the transfers and the history of the page's own lot. */
export const openLotDetails = (page) => page.click(`details:not([open]) > ${at('lot-details')}`);

/** Fills in the checkout page with a Korean address and places the order. */
export async function checkOut(page, address = ADDRESS) {
  await page.selectOption('#address-country', 'KR');
  for (const [field, value] of Object.entries(address)) await page.fill(`#address-${field}`, value);
  await page.click(`${at('checkout')} button[type=submit]`);
  await page.waitForSelector(at('order-page'));
}

const RESULTS = {
  report_payment: 'payment_reported',
  reject_payment: 'awaiting_payment',
  confirm_payment: 'paid',
  ship: 'shipped',
  confirm_delivery: 'delivered',
  cancel: 'canceled',
  open_dispute: 'disputed',
  refund_dispute: 'refund_due',
  confirm_refund: 'refunded',
};

/** Takes an action on the order page, and waits for the state that it leads to. */
export async function step(page, action, result = RESULTS[action]) {
  if (action === 'ship') {
    await page.fill('input[name=carrier]', 'CJ대한통운');
    await page.fill('input[name=tracking]', '6889-1234-5678');
  }
  await page.click(`[data-action=${action}]`);
  if (action === 'open_dispute') {
    await page.check(`${at('problem')} input[value=other]`);
    await page.fill(`${at('problem')} textarea`, '<b>Not</b> what we agreed');
    await page.click(`${at('problem')} button[type=submit]`);
  } else if (!['report_payment', 'reject_payment', 'ship'].includes(action)) await page.click(at('yes'));
  await awaitStatus(page, result);
}
