// A shopper finds a show by its category and a queued lot by search, sets a reminder, and sees the seller's photo.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { stageWithProvider } from './lib/oidc.mjs';
import { photo } from './lib/pottery.mjs';
import { leave, shopOf } from './lib/shop.mjs';

const HOUR_MS = 3_600_000;
// The demo's own porcelain jar would match the searches.
const stage = stageWithProvider('discovery', {}, 'direct', startEmptyNode);
const { url, member, post, look } = shopOf(stage, 'discovery');

async function createShow(seller) {
  const details = { title: 'Pottery night', category: 'art', start_at_ms: Date.now() + HOUR_MS };
  const show = await post(seller, '/shows', details);
  const lots = [];
  for (const [title, description] of [
    ['Oak stand', 'Made in Icheon'],
    ['달항아리 Porcelain jar', ''],
  ]) {
    const terms = { currency: 'KRW', start_price: 10_000, duration_ms: 600_000 };
    const lot = await post(seller, '/auctions', { title, description, ...terms });
    await post(seller, `/shows/${show.id}/lots`, { auction: lot.id });
    lots.push(`/s/${show.id}?lot=${lot.id}`);
  }
  return { id: show.id, lots };
}

async function addImages({ page }) {
  for (const [kind, pot] of [
    ['photo', 'jar'],
    ['banner', 'vase'],
  ]) {
    await page.getByLabel(`Choose ${kind}`).setInputFiles(await photo(page, pot));
    await page.getByRole('button', { name: `Remove ${kind}` }).waitFor();
  }
  await look(page, 'images');
}

test('a queued lot is found, and its reminder arrives', { timeout: 120_000 }, async () => {
  const [sora, ann] = [await member('sora'), await member('ann')];
  await addImages(sora);
  const show = await createShow(sora);
  const { page } = ann;

  await page.goto(url('/'));
  await page.waitForSelector(`.card:has(a[href="/s/${show.id}"]) .avatar .there`);
  await page.click('.categories a[href="/?category=art"]');
  await page.waitForSelector('.categories a[href="/?category=art"][aria-current]');
  await page.waitForSelector(`a[href="/s/${show.id}"]`);
  await look(page, 'category');
  await page.click('.categories a[href="/?category=cards"]');
  await page.getByText('No shows in this category right now').waitFor();

  const [stand, jar] = show.lots;
  for (const [text, lot] of [
    ['icheon', stand],
    ['sora jar', jar],
    ['ㄷㅎㅇㄹ', jar],
    ['porcelian', jar],
  ]) {
    await page.goto(url(`/search?q=${encodeURIComponent(text)}`));
    await page.waitForSelector(b.at('found'));
    const links = await page.$$eval(`${b.at('found')} .card a`, (all) => all.map((a) => a.getAttribute('href')));
    assert.deepEqual(links, [lot], text);
  }
  await page.getByText('No exact matches').waitFor();
  await look(page, 'search');

  await page.click(`a[href="${jar}"]`);
  await page.click(b.at('remind'));
  await page.getByText('We’ll notify you when this lot is up next.').first().waitFor();
  await page.goto(url(`/u/${sora.id}`));
  await page.waitForSelector('.profile-banner .there');
  await look(page, 'profile');
  await post(sora, `/shows/${show.id}/next`);
  // The notice opens the lot, whose reminder is spent and can be set again.
  const listed = page.waitForResponse('**/api/v1/me/reminders');
  await page.click(`.notice-reminder a[href="${jar}"]`);
  await (await listed).finished();
  await page.click(`${b.at('remind')}[aria-pressed=false]`);
  await page.getByText('We’ll notify you when this lot is up next.').first().waitFor();
  await leave(sora, ann);
});
