// A viewer on a phone, whose seller's encoder falls behind: the badge, the bid confirmation and full screen.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startEmptyNode } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import * as act from './lib/people.mjs';
import { WEBRTC_PLAYING, announcedDelay } from './lib/player.mjs';

const PHONE = { width: 390, height: 844 };
const LAG_S = 8;
const LIVE = '.video-tools .badge.live';
let cluster;
let chrome;

before(
  async () => {
    chrome = await b.launch();
    cluster = await startEmptyNode('phone', { RUSHROOM_AUTH_GUEST_SELLERS: 'true', RUSHROOM_CLUSTER_SHARDS: '2' });
  },
  { timeout: 120_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

/** Runs in the seller's page: publishes a clock, and holds back encoded frames until they are `window.lagMs` late. */
async function publish({ id, token }) {
  const canvas = Object.assign(document.createElement('canvas'), { width: 180, height: 320 });
  const pen = canvas.getContext('2d');
  setInterval(() => {
    pen.fillStyle = 'teal';
    pen.fillRect(0, 0, 180, 320);
    pen.fillStyle = 'white';
    pen.fillText(new Date().toISOString(), 28, 120);
  }, 100);
  const peer = new RTCPeerConnection({ encodedInsertableStreams: true });
  const { sender } = peer.addTransceiver(canvas.captureStream().getTracks()[0], { direction: 'sendonly' });
  const { readable, writable } = sender.createEncodedStreams();
  const writer = writable.getWriter();
  let heldMs = 0;
  window.lagMs = 0;
  const write = (frame) => {
    heldMs = Math.min(window.lagMs, heldMs + 100);
    setTimeout(() => writer.write(frame), heldMs);
  };
  void readable.pipeTo(new WritableStream({ write }));
  await peer.setLocalDescription();
  const headers = { 'content-type': 'application/sdp', authorization: `Bearer ${token}` };
  const response = await fetch(`/whip/${id}`, { method: 'POST', headers, body: peer.localDescription.sdp });
  await peer.setRemoteDescription({ type: 'answer', sdp: await response.text() });
  window.peer = peer;
}

async function liveShow(edge) {
  const headers = { 'content-type': 'application/json' };
  const post = (path, body = {}) =>
    cluster.api(edge, `/api/v1/${path}`, {
      method: 'POST',
      headers: { ...headers, 'idempotency-key': randomUUID() },
      body: JSON.stringify(body),
    });
  const { token } = await post('auth/guest', { name: 'Seller', role: 'seller' });
  headers.authorization = `Bearer ${token}`;
  const { id } = await post('shows', { title: 'Slow laptop' });
  const lot = await post('auctions', {
    title: 'Teapot',
    currency: 'USD',
    start_price: 1_000,
    buy_now: 90_000,
    duration_ms: 600_000,
    guests: true,
  });
  await post(`shows/${id}/lots`, { auction: lot.id });
  const { page } = await b.person(chrome, PHONE);
  await page.goto(`${cluster.base(edge)}/me`);
  await page.evaluate(publish, { id, token });
  return { id, startLot: () => post(`shows/${id}/next`), lag: () => page.evaluate(`window.lagMs = ${LAG_S * 1_000}`) };
}

/** Runs in the viewer's page: records wake locks, and the elements that were played during a tap. */
function recordPhoneCalls() {
  window.wakeLocks = 0;
  navigator.wakeLock.request = async () => {
    window.wakeLocks += 1;
    return { released: false, release: async () => (window.wakeLocks -= 1) };
  };
  const { play } = HTMLMediaElement.prototype;
  HTMLMediaElement.prototype.play = function () {
    if (window.event?.type === 'click') this.isUnlocked = true;
    return play.call(this);
  };
}

async function checkFullScreen(page, name, hasApi) {
  await page.click(b.at('full-screen'));
  await page.waitForSelector('.room-chat', { state: 'hidden' });
  await page.waitForFunction((expected) => Boolean(document.fullscreenElement) === expected, hasApi);
  assert.deepEqual(await page.locator('.room-stage').boundingBox(), { x: 0, y: 0, ...page.viewportSize() });
  // A trial fails if the element is covered or off screen.
  for (const id of ['price', 'bid-now', 'video-delay']) await page.hover(b.at(id), { trial: true });
  await b.shot(page, name);
}

async function leaveFullScreen(page) {
  await page.click(b.at('full-screen'));
  await page.waitForSelector('.room-chat');
  await page.waitForFunction(() => !document.fullscreenElement);
}

test(
  'a lagging source changes the badge and needs a confirmation, also in full screen',
  { timeout: 240_000 },
  async () => {
    const edge = act.node(cluster, 1);
    const show = await liveShow(edge);
    const viewer = await b.person(chrome, PHONE);
    const { page } = viewer;
    await page.addInitScript(recordPhoneCalls);
    await act.enterShow(cluster, viewer, edge, show, 'Mina');
    await page.waitForSelector(LIVE);
    await page.waitForFunction(() => window.wakeLocks === 1);
    assert.deepEqual(await page.$$eval('.video video', (all) => all.map((video) => video.isUnlocked)), [true, true]);
    await b.shot(page, 'phone-live');

    await show.lag();
    await eventually(
      'the badge shows the lag',
      () => announcedDelay(viewer),
      (seconds) => seconds >= LAG_S,
      90_000,
    );
    await page.waitForSelector(WEBRTC_PLAYING);
    assert.equal(await page.locator(LIVE).count(), 0);
    await b.shot(page, 'phone-lagging');

    await page.click(b.at('full-screen'));
    await Promise.all([show.startLot(), page.click(b.at('buy-now'))]);
    await page.waitForSelector(b.at('early-bid'));
    await page.click(b.at('no'));
    await act.tap(viewer);
    assert.match(await page.textContent(b.at('early-bid')), /This bid is for “Teapot”/);
    await b.shot(page, 'phone-confirmation');
    assert.equal(await page.getAttribute(b.at('room'), 'data-bids'), '0');
    await page.click(b.at('yes'));
    await page.waitForSelector(`${b.at('bid-now')}[data-state=leading]`);
    await leaveFullScreen(page);

    await checkFullScreen(page, 'phone-full-screen', true);
    await leaveFullScreen(page);
    // As on an iPhone.
    await page.evaluate('delete Element.prototype.requestFullscreen');
    await page.setViewportSize({ width: PHONE.height, height: PHONE.width });
    await checkFullScreen(page, 'phone-full-screen-landscape', false);
    await leaveFullScreen(page);

    await page.click('.room-home');
    await page.waitForFunction(() => window.wakeLocks === 0);
    assert.deepEqual(viewer.errors, []);
  },
);
