// Drives a seller's balance panel, and the simulated Stripe behind it.
import assert from 'node:assert/strict';
import { at } from './browser.mjs';

export const awaitBalance = (page, name, minor) =>
  page.waitForSelector(`[data-balance=${name}][data-minor="${minor}"]`);

/** Takes one of an operator's decisions. `amount` is the text to type, for a decision that has one. */
export async function decide(page, decision, reason, amount) {
  await page.click(`[data-decision=${decision}]`);
  if (amount) await page.fill(`${at('decision')} [name=amount]`, amount);
  await page.fill(`${at('decision')} [name=reason]`, reason);
  await page.click(`${at('decision')} [type=submit]`);
  if (amount) await page.click(at('yes'));
  await page.waitForSelector('dialog', { state: 'detached' });
}

export function stripeAt(origin) {
  async function send(method, path, body) {
    const request = { method, headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) };
    const response = await fetch(`${origin}/control/${path}`, request);
    assert.ok(response.ok, await response.text());
  }
  return {
    books: async () => (await fetch(`${origin}/control/books`)).json(),
    perform: (action) => send('POST', 'actions', action),
    setDispute: (paymentIntent, status) => send('POST', 'disputes', { payment_intent: paymentIntent, status }),
    setFaults: (faults) => send('PUT', 'faults', faults),
    setAccount: (settings) => send('PUT', 'account', settings),
  };
}
