// Video, the Korean keyboard and pull to refresh, in a Chromium that follows the rules of iOS (lib/ios.mjs).
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { SHOWN_COLOUR, createBroadcast } from './lib/broadcast.mjs';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { followKoreanKeyboard, followWebKit } from './lib/ios.mjs';
import * as act from './lib/people.mjs';
import { HLS_VIDEO } from './lib/player.mjs';

const OPTIONS = { timeout: 180_000 };
const TRANSPORTS = [
  ['WebRTC', b.at('video'), '0'],
  ['HLS', HLS_VIDEO, 'delete window.RTCPeerConnection'],
];
let cluster;
let chrome;

const edge = () => act.node(cluster, 1);

before(
  async () => {
    chrome = await b.launch();
    cluster = await startEmptyNode('ios', {
      RUSHROOM_AUTH_GUEST_SELLERS: 'true',
      RUSHROOM_CLUSTER_SHARDS: '2',
      RUSHROOM_MEDIA_RECORD: 'true',
      RUSHROOM_MEDIA_RECORD_FREE_BYTES: String(64 << 20),
    });
  },
  { timeout: 120_000 },
);
afterEach(async (t) => {
  await b.wreckage(t);
  await Promise.all(chrome?.contexts().map((context) => context.close()) ?? []);
});
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

async function iPhone({ isLowPower = false, initScript = '0' } = {}) {
  const person = await b.person(chrome, { width: 390, height: 844 });
  await person.page.addInitScript(followWebKit, { isLowPower });
  await person.page.addInitScript(initScript);
  return person;
}

async function liveShow(t) {
  const show = await createBroadcast(t, cluster, edge());
  await show.publish('red');
  return show;
}

const plays = (page, selector, colour) =>
  eventually(
    `the video plays ${colour}`,
    () =>
      page.evaluate(
        `((video) => video?.paused === false && ${SHOWN_COLOUR}(video))(document.querySelector('${selector}'))`,
      ),
    (shown) => shown === colour,
    45_000,
  );

for (const [transport, selector, initScript] of TRANSPORTS) {
  test(`${transport} plays without a tap after an SFU failure and an app switch`, OPTIONS, async (t) => {
    const show = await liveShow(t);
    const viewer = await iPhone({ initScript });
    const { page } = viewer;
    await act.enterShow(cluster, viewer, edge(), show, 'Mina');
    await plays(page, selector, 'red');
    await page.click(b.at('sound'));
    cluster = await cluster.restart();
    await show.publish('lime');
    await plays(page, selector, 'lime');
    await page.evaluate('ios.returnToPage()');
    await plays(page, selector, 'lime');
    assert.equal(await page.$eval(selector, (video) => video.muted), false);
    assert.deepEqual(viewer.errors, []);
  });

  test(`in Low Power Mode, ${transport} offers only the page's play button`, OPTIONS, async (t) => {
    const show = await liveShow(t);
    const { page, errors } = await iPhone({ isLowPower: true, initScript });
    await page.goto(`${cluster.base(edge())}/s/${show.id}`);
    await page.waitForSelector(b.at('video-resume'), { timeout: 60_000 });
    assert.equal(await page.evaluate('ios.ownPlayButtons()'), 0);
    await page.click(`${b.at('video-resume')} .veil-status`);
    await plays(page, selector, 'red');
    assert.deepEqual(errors, []);
  });
}

test('a replay starts by itself, and stays paused once the viewer has paused it', OPTIONS, async (t) => {
  const show = await liveShow(t);
  const { page, errors } = await iPhone();
  await page.goto(`${cluster.base(edge())}/s/${show.id}`);
  await plays(page, b.at('video'), 'red');
  const recordings = () => cluster.api(edge(), `/api/v1/auctions/${show.id}/recordings`);
  await eventually('a segment is recorded', recordings, ({ items }) => items.at(-1)?.file);
  await show.end();
  await page.click(b.at('watch-all'));
  const replay = `${b.at('player')} video`;
  await plays(page, replay, 'red');
  await page.evaluate('ios.returnToPage()');
  assert.deepEqual(await page.$eval(replay, ({ paused, autoplay }) => [paused, autoplay]), [true, false]);
  assert.deepEqual(errors, []);
});

test("a chat message does not begin with the last one's syllable", OPTIONS, async (t) => {
  const show = await createBroadcast(t, cluster, edge());
  const viewer = await iPhone({ initScript: followKoreanKeyboard });
  const { page } = viewer;
  await act.enterShow(cluster, viewer, edge(), show, 'Mina');
  await page.click('#chat-text');
  for (const send of [() => page.keyboard.press('Enter'), () => page.click('.chat-compose [type=submit]'), () => 0]) {
    await page.waitForFunction(() => document.querySelector('#chat-text:focus')?.value === '');
    await page.keyboard.type('좋아요');
    assert.equal(await page.inputValue('#chat-text'), '좋아요');
    await send();
  }
});

test('pull to refresh is off while a form is unsaved or the studio is live', OPTIONS, async () => {
  const seller = await iPhone();
  const { page } = seller;
  const pullsToRefresh = (expected) =>
    page.waitForFunction(
      (wanted) => (getComputedStyle(document.documentElement).overscrollBehaviorY === 'auto') === wanted,
      expected,
    );
  await act.create(cluster, seller, { title: 'Lamp', seconds: 60 });
  await page.reload();
  await page.waitForSelector(b.at('go-live'));
  await pullsToRefresh(true);
  await act.onAir(seller);
  await pullsToRefresh(false);
  await page.click(b.at('stop-video'));
  await pullsToRefresh(true);
  await page.goto(`${cluster.base(edge())}/studio?new=listing`);
  await page.locator('#f-title').pressSequentially('Vase');
  await pullsToRefresh(false);
});
