// Somebody looks for things on the front page, in both languages: what is live, what has ended, and what nobody sells.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';

let cluster;
let chrome;

before(async () => {
  cluster = await startCluster('search');
  chrome = await b.launch();
}, { timeout: 90_000 });
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});
afterEach((t) => b.wreckage(t));

test('auctions are found by their words, live and ended', { timeout: 120_000 }, async () => {
  const seller = await b.person(chrome);
  const made = [];
  for (const title of ['Brass kettle · 놋주전자', 'Paper lantern']) {
    made.push(await act.create(cluster, seller, { title, seconds: 600 }));
    await act.start(seller);
    await seller.page.waitForSelector(`${b.at('console')}[data-phase=live]`);
  }
  await seller.page.click(b.at('cancel'));
  await seller.page.click('[role=alertdialog] .danger');
  await seller.page.waitForSelector(`${b.at('console')}[data-phase=closed]`);

  for (const [lang, width, height] of [['en', 1280, 800], ['ko', 390, 844]]) {
    const { page, context, errors } = await b.person(chrome, { lang, width, height });
    const found = (count) => page.waitForSelector(`${b.at('found')}[data-count="${count}"]`);
    const find = async (q, state, count) => {
      await page.fill('input[name=q]', q);
      await page.press('input[name=q]', 'Enter');
      await page.click(`.chip[data-state="${state}"]`);
      await found(count);
    };
    const filter = async (min, days) => {
      if (!(await page.$('dialog'))) await page.click(b.at('filters'));
      await page.fill('input[name=min]', min);
      await page.selectOption('select[name=currency]', 'KRW');
      await page.selectOption('select[name=days]', days);
      await page.press('input[name=min]', 'Enter');
    };
    await page.goto(`${cluster.base(act.node(cluster, 2))}/`);
    await find('주전자', '', 1);
    await page.waitForSelector(`a[href="/a/${made[0].id}"]`);
    await find('lantern', 'closed', 1);
    await b.shot(page, `search-${lang}-${width}`, { fullPage: true });
    // What was found can be sent to somebody.
    assert.equal(new URL(page.url()).search, '?q=lantern&state=closed');
    // A price that cannot be read is refused, not ignored. The lantern costs 10,000.
    await filter('cheap', '7');
    await page.waitForSelector('dialog [role=alert]');
    await b.shot(page, `search-narrow-${lang}-${width}`);
    await filter('2만', '7');
    await found(0);
    await filter('1만', '7');
    await found(1);
    await filter('', '7');
    await page.waitForURL('**/search?q=lantern&state=closed&days=7');
    await filter('', '');
    await found(1);
    await page.reload();
    await page.waitForSelector(`a[href="/a/${made[1].id}"]`);
    await find('spaceship', 'closed', 0);
    await page.goBack();
    await page.waitForSelector(`${b.at('found')}[data-count="1"]`);
    // Home shows no trace of the search.
    await page.click('.main-nav a[href="/"]');
    await page.waitForSelector(b.at('all-ended'));
    await page.waitForFunction(() => document.querySelector('input[name=q]').value === '');
    assert.equal(await page.locator(b.at('found')).count(), 0);
    await page.click(b.at('all-ended'));
    await page.waitForSelector(`${b.at('found')} a[href="/a/${made[1].id}"]`);
    await b.fits(page);
    assert.deepEqual(errors, []);
    await context.close();
  }
  await seller.context.close();
});

test('a search that has found nothing yet goes on by itself, and one that gets no answer says so', { timeout: 60_000 }, async () => {
  const { page, context } = await b.person(chrome);
  const home = cluster.base(act.node(cluster, 1));
  // From the beginning, as after a place that nothing has come to yet.
  const empty = { items: [], next: Buffer.from('9999999999999:z').toString('base64url') };
  let asked = 0;
  await page.route(/v1\/search\?.*q=lantern/, (route) => ((asked += 1) > 2 ? route.continue() : route.fulfill({ json: empty })));
  await page.goto(`${home}/search?q=lantern`);
  await page.waitForSelector(`${b.at('found')}[data-count="1"]`);
  assert.equal(asked, 3);

  const away = { type: '/problems/unavailable', title: 'away', status: 503, code: 'unavailable' };
  await page.route(/api\/v1\/search/, (route) => route.fulfill({ status: 503, json: away }));
  await page.reload();
  await page.getByText('Search is temporarily unavailable').waitFor();
  await page.route('**/api/v1/home', (route) => route.fulfill({ json: { items: [], more_live: false, more_scheduled: false, archive_unavailable: true } }));
  await page.goto(home);
  await page.getByText('Ended auctions are temporarily unavailable').waitFor();
  await context.close();
});
