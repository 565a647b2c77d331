// A shopper's whole visit in WebKitGTK, which shares Safari's layout and script engines, but not its media or its input.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { SHOWN_COLOUR, createBroadcast } from './lib/broadcast.mjs';
import { at } from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { ADDRESS } from './lib/orders.mjs';
import { startErrorProxy } from './lib/page-errors.mjs';
import { HLS_VIDEO } from './lib/player.mjs';
import { startWebKit } from './lib/webkit.mjs';

const SHOWN = `${SHOWN_COLOUR}(document.querySelector('.video[data-transport=hls] ${HLS_VIDEO}') ?? document.querySelector('${at('video')}'))`;
let cluster;

before(
  async () => {
    cluster = await startEmptyNode('webkit', { RUSHROOM_AUTH_GUEST_SELLERS: 'true', RUSHROOM_CLUSTER_SHARDS: '2' });
  },
  { timeout: 120_000 },
);
after(() => cluster?.stop());

test('a shopper finds a show, wins a lot, checks out and reads the inbox', { timeout: 300_000 }, async (t) => {
  const [edge] = cluster.nodes();
  const show = await createBroadcast(t, cluster, edge);
  await show.publish('red');
  await show.startLot('Saucer', 10);
  const site = await startErrorProxy(t, cluster.base(edge));
  const page = await startWebKit(t);
  const look = async (name) => {
    await page.shot(`webkit-${name}`);
    const overflow = await page.evaluate('document.documentElement.scrollWidth - innerWidth');
    assert.ok(overflow <= 0, `${name} is ${overflow} px too wide`);
  };
  await page.resize(390, 900);
  await page.goto(site.url);
  await page.find(`a[href^="/s/${show.id}"]`);
  await look('home');

  await page.type('input[name=q]', 'Colours\uE007');
  await page.find(at('found'));
  await page.find(`a[href^="/s/${show.id}"]`);
  await look('search');
  await page.click(`a[href^="/s/${show.id}"]`);
  await page.click(at('room-signin'));
  await page.type('#signin-bidder', 'Mina');
  await look('sign-in');
  await page.click('.signin button[type=submit]');
  await eventually(
    'the video plays',
    () => page.evaluate(SHOWN),
    (colour) => colour === 'red',
    60_000,
  );
  await page.type('#chat-text', 'Hello\uE007');

  await show.lotCloses();
  await show.startLot('Teapot', 20);
  await page.click(`${at('bid-now')}[data-state=ready]`);
  await page.find(`${at('bid-now')}[data-state=leading], ${at('early-bid')}`);
  // A bid that is ahead of the delayed video needs a confirmation.
  if (await page.evaluate(`!!document.querySelector('${at('early-bid')}')`)) await page.click(at('yes'));
  await page.find(`${at('bid-now')}[data-state=leading]`);
  await look('leading');
  await show.lotCloses();
  await page.find(`${at('celebration')} ${at('checkout')}`);
  await look('won');
  await show.end();

  await page.goto(`${site.url}/purchases`);
  await page.find('a[href^="/checkout/"]');
  await look('purchases');
  await page.click('a[href^="/checkout/"]');
  await page.click('#address-country option[value=KR]');
  for (const [field, value] of Object.entries({
    ...ADDRESS,
    name: 'Kim Minji',
    line1: '110 Sejong-daero',
    line2: '3F',
  }))
    await page.type(`#address-${field}`, value);
  await look('checkout');
  await page.click(`${at('checkout')} button[type=submit]`);
  await page.find(`${at('order-page')}[data-state=awaiting_payment]`);
  await look('order');
  await page.click(at('bell'));
  await page.find(`${at('activity')} a[data-kind]`);
  await look('inbox');
  await page.resize(1280, 900);
  await page.goto(`${site.url}/s/${show.id}`);
  await page.find(at('room'));
  await look('ended-desktop');
  assert.deepEqual(site.errors, []);
  await page.evaluate("setTimeout(() => console.error('probe'))");
  await eventually('the proxy has shown that it receives errors', () => site.errors.length);
});
