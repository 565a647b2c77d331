// A shopper who pre-bids, sets a reminder and leaves finds the result in the inbox, and no banner about a sold lot.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { stageWithProvider } from './lib/oidc.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const BANNER_VISIBLE_MS = 12_000;
const stage = stageWithProvider('notices', {}, 'direct', startEmptyNode);
const { url, member, post, lookTwice } = shopOf(stage, 'notices');

/** Creates a show with one lot, which `buy_now` closes at once. */
async function createShow(seller, title) {
  const show = await post(seller, '/shows', { title: 'Pottery night', start_at_ms: Date.now() + 3_600_000 });
  const terms = { currency: 'KRW', start_price: 10_000, buy_now: 50_000, duration_ms: 600_000 };
  const lot = await post(seller, '/auctions', { title, ...terms });
  await post(seller, `/shows/${show.id}/lots`, { auction: lot.id });
  return { show: show.id, lot: lot.id };
}

const buy = (buyer, lot) => post(buyer, `/auctions/${lot}/bids`, { amount: 50_000 });

test('a pre-bidder who has left finds the reminder and the result', { timeout: 90_000 }, async () => {
  const [sora, ann, bob] = [await member('sora'), await member('ann'), await member('bob')];
  const { show, lot } = await createShow(sora, 'Moon jar');
  await post(ann, `/auctions/${lot}/pre-bid`, { amount: 12_000 }, 'PUT');
  for (const who of [ann, bob]) await post(who, `/me/reminders/${lot}`, {}, 'PUT');
  // It has the site's storage, and no script.
  await ann.page.goto(url('/push.js'));
  // The banner's own timer must not be what removes it.
  await bob.page.evaluate((visibleMs) => {
    const schedule = window.setTimeout;
    window.setTimeout = (work, ms, ...rest) => (ms === visibleMs ? 0 : schedule(work, ms, ...rest));
  }, BANNER_VISIBLE_MS);
  await post(sora, `/shows/${show}/next`);

  const banner = bob.page.locator('.notice-reminder');
  await banner.waitFor();
  await buy(bob, lot);
  await banner.waitFor({ state: 'detached' });

  await ann.page.goto(url('/activity'));
  for (const heading of ['Your bid did not win', 'Reminder: a lot is coming up']) {
    await ann.page.getByText(heading).waitFor();
  }
  assert.equal(await ann.page.locator('.notice-reminder').count(), 0);
  await lookTwice(ann.page, 'inbox');
  await ann.page.getByText('Your bid did not win').click();
  await ann.page.waitForURL(new RegExp(lot));
  await ann.page.goto(url('/activity?tab=email'));
  await ann.page.waitForSelector(b.at('channels'));
  await lookTwice(ann.page, 'settings');
  await leave(sora, ann, bob);
});
