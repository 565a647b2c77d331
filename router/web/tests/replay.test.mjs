// What is left of an auction: the moment of the sale and the whole show, played in a real Chromium from what a node recorded,
// with the pictures that were on screen then. And a node that dies while it records.
import assert from 'node:assert/strict';
import { after, afterEach, before, beforeEach, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { watchPeers } from './lib/peers.mjs';

const FPS = 24;
const REPLAY = '[data-testid=player] video';

let cluster;
let chrome;

before(async () => { chrome = await b.launch(); });
after(() => chrome?.close());
beforeEach(async () => { cluster = await startCluster('replay'); }, { timeout: 90_000 });
afterEach(async (t) => {
  await b.wreckage(t);
  await cluster?.stop();
});

const node = (id) => act.node(cluster, id);
const path = (auction, rest) => `/api/v1/auctions/${auction.id}/${rest}`;

/** Waits until a call's answer is as wanted: recordings come a piece at a time. */
async function until(ask, wanted, what) {
  for (let left = 100; left > 0; left -= 1) {
    const answer = await ask();
    if (wanted(answer)) return answer;
    await new Promise((done) => setTimeout(done, 250));
  }
  throw new Error(`not in time: ${what}`);
}

/** Frames that a seller's page has sent of one of its sizes. */
async function sent(size) {
  const report = await window.__connections.at(-1).getStats();
  return [...report.values()].find(({ type, rid }) => type === 'outbound-rtp' && rid === size)?.framesSent ?? 0;
}

/** The counter in the replayed picture `at` seconds in. */
async function replayed(page, at) {
  return page.evaluate(async ([which, at]) => {
    const video = document.querySelector(which);
    video.pause();
    await new Promise((done) => {
      video.onseeked = done;
      video.currentTime = at;
    });
    await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
  }, [REPLAY, at]).then(() => b.counter(page, REPLAY));
}

test('the moment of the sale and the show, watched again', { timeout: 180_000 }, async (t) => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const mina = await b.person(chrome, { lang: 'ko' });
  const auction = await act.create(cluster, seller, { title: 'Celadon vase', seconds: 30 });
  await act.onAir(seller);
  // A rehearsal that nobody but the seller may see, now or later: some pieces are recorded before the opening.
  const token = JSON.parse(await seller.page.evaluate(() => localStorage.getItem('rushroom.session.seller'))).token;
  const own = { headers: { Authorization: `Bearer ${token}` } };
  const list = (who = {}, at = 1) => cluster.api(node(at), path(auction, 'recordings'), who);
  await until(() => list(own), ({ items }) => items[0]?.duration_ms > 4_000, 'a rehearsal on record');
  assert.deepEqual((await list()).items, [], 'not for the public');

  await act.start(seller);
  await act.enter(cluster, mina, node(3), auction, 'Mina');
  const opened = await b.awaitCounterAbove(mina.page, 0);
  await act.tap(mina);
  await mina.page.waitForSelector(`${b.at('room')}[data-phase=closed]`, { timeout: 60_000 });
  const hammer = await b.counter(mina.page);

  await mina.page.waitForSelector(`${b.at('replay')}[data-clip=whole]`, { timeout: 40_000 });
  const receipt = await cluster.api(node(2), path(auction, 'receipt'));
  const { clip } = receipt;
  t.diagnostic(`clip of ${clip.duration_ms} ms (${clip.codecs}), the hammer at ${clip.moment_ms} ms; counter ${hammer} then`);
  assert.equal(receipt.winner, await act.guestId(mina));
  assert.equal(clip.hls, true, 'a codec that browsers play');
  await b.shot(mina.page, 'replay-ko-1280', { fullPage: true });

  await mina.page.click(b.at('watch-sale'));
  await mina.page.waitForFunction((which) => document.querySelector(which)?.currentTime > 0.5, REPLAY);
  const start = await mina.page.evaluate((which) => document.querySelector(which).buffered.start(0), REPLAY);
  const seen = await replayed(mina.page, start + clip.moment_ms / 1_000);
  t.diagnostic(`counter ${seen} at the hammer in the clip`);
  assert.ok(Math.abs(seen - hammer) < 1.5 * FPS, `${seen} is the picture of the close, ${hammer} was on screen`);

  await mina.page.click(b.at('watch-all'));
  await mina.page.waitForSelector(`${b.at('player')}[data-what=all]`);
  await mina.page.waitForFunction((which) => document.querySelector(which)?.currentTime > 0.5, REPLAY);
  const first = await replayed(mina.page, await mina.page.evaluate((which) => document.querySelector(which).buffered.start(0), REPLAY));
  t.diagnostic(`the show begins at counter ${first}; the first viewer came at ${opened}`);
  assert.ok(first > 4 * FPS, 'the rehearsal is left out');
  assert.equal(await mina.page.getAttribute(b.at('player'), 'data-failed'), 'false');
  assert.deepEqual(mina.errors, []);
  await Promise.all([seller, mina].map((p) => p.context.close()));
});

test('a picture that changed its size is played whole', { timeout: 180_000 }, async (t) => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  // Of VP8 all is one file, whatever its sizes.
  await watchPeers(seller, { codec: 'VP8' });
  const viewer = await b.person(chrome);
  const auction = await act.create(cluster, seller, { title: 'Tea bowl', seconds: 30 });
  await act.onAir(seller);
  await act.start(seller);
  const list = () => cluster.api(node(2), path(auction, 'recordings'));
  // A busy machine's browser sends its largest size late.
  const before = await seller.page.evaluate(sent, 'f');
  await until(() => seller.page.evaluate(sent, 'f'), (frames) => frames > before + 7 * FPS, 'a piece of the largest size');
  await seller.page.evaluate(async () => {
    const sender = window.__connections.at(-1).getSenders().find(({ track }) => track?.kind === 'video');
    // The studio resumes a paused layer that is in demand. A browser that is short of bandwidth still omits it.
    const setParameters = sender.setParameters.bind(sender);
    sender.setParameters = (wanted) => {
      wanted.encodings.find(({ rid }) => rid === 'f').active = false;
      return setParameters(wanted);
    };
    await sender.setParameters(sender.getParameters());
  });
  await until(list, ({ items }) => items[0]?.duration_ms > 18_000, 'more than half of the show');
  await viewer.page.goto(`${cluster.base(node(3))}/a/${auction.id}`);
  await viewer.page.click(b.at('watch-all'), { timeout: 40_000 });
  await viewer.page.waitForFunction((which) => document.querySelector(which)?.duration > 20, REPLAY);
  // The show begins some seconds into the recording: there the page begins to play. Its length is known sooner, while its time still says 0.
  await viewer.page.waitForFunction((which) => document.querySelector(which).currentTime > 0, REPLAY);
  const [from, upto] = await viewer.page.evaluate((which) => [document.querySelector(which).currentTime, document.querySelector(which).duration], REPLAY);
  const seen = [];
  for (let at = from + 0.5; at < upto - 0.5; at += 1) {
    const counter = await replayed(viewer.page, at);
    seen.push([at, counter, await viewer.page.evaluate((which) => document.querySelector(which).videoHeight, REPLAY)]);
  }
  t.diagnostic(`second, counter and rows: ${seen.map((one) => one.map(Math.round).join(' ')).join(', ')}`);
  const smaller = seen.findIndex(([, , rows], i) => rows === 270 && seen[i - 1]?.[2] === 540);
  assert.ok(smaller > 3, 'the largest size, and then a smaller one');
  // Until it is sure that nothing more comes of the largest, its last picture stands.
  const [first, counted] = seen[0];
  for (const [at, counter] of [...seen.slice(0, smaller - 3), ...seen.slice(smaller)]) {
    assert.ok(Math.abs(counter - counted - (at - first) * FPS) < 1.5 * FPS, `nothing is missing at ${at}`);
  }
  for (const person of [seller, viewer]) assert.deepEqual(person.errors, []);
  await Promise.all([seller, viewer].map((p) => p.context.close()));
});

test('what a node recorded outlives it', { timeout: 180_000 }, async (t) => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const auction = await act.create(cluster, seller, { title: 'Moon jar', seconds: 300 });
  await act.onAir(seller);
  await act.start(seller);
  const list = () => cluster.api(node(2), path(auction, 'recordings'));
  await until(list, ({ items }) => items[0]?.duration_ms > 8_000, 'two pieces');
  const origin = node(1);
  await cluster.kill(origin);
  await cluster.restarted(1, origin.pid);
  // The node ends what it left open; the seller's page has gone on at another, which records anew.
  const { items } = await until(list, ({ items }) => items.length === 2 && items[0].state === 'broken_off', 'the end of the first, and a second');
  assert.deepEqual(items.map((one) => [one.node === 1, one.state]), [[true, 'broken_off'], [false, 'live']]);
  const first = await (await fetch(cluster.base(node(2)) + items[0].playlist)).text();
  assert.match(first, /#EXT-X-ENDLIST\n$/);
  for (const name of first.match(/^\d+\.m4s$/gm)) {
    const file = await fetch(cluster.base(node(3)) + path(auction, `recordings/${items[0].stream}/${name}`));
    assert.equal(file.status, 200, name);
  }
  t.diagnostic(`${items[0].duration_ms} ms of the first are left`);
  await seller.context.close();
});
