// The seller's tools: the listing form, the lot queue, the camera and microphone, and the warning before leaving a broadcast.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import { watchPeers } from './lib/peers.mjs';
import * as act from './lib/people.mjs';
import { photo } from './lib/pottery.mjs';
import * as studio from './lib/studio.mjs';

const OPTIONS = { timeout: 120_000 };
const CAMERAS = ['--use-fake-device-for-media-stream=device-count=3,fps=5', '--use-fake-ui-for-media-stream'];

let cluster;
let chrome;

before(
  async () => {
    [chrome, cluster] = await Promise.all([b.launch(CAMERAS), startCluster('studio')]);
  },
  { timeout: 90_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

async function finish({ errors, context }) {
  assert.deepEqual(errors, []);
  await context.close();
}

test('the listing form survives Back, keeps currencies apart, and uploads its photos', OPTIONS, async () => {
  const seller = await b.person(chrome, { lang: 'ko', width: 390, height: 844 });
  const { page } = seller;
  await page.goto(`${cluster.base(act.node(cluster, 1))}/studio`);
  await b.signIn(page, 'seller', 'Sora');
  await page.click(b.at('new-listing'));
  await page.fill('#f-title', '백자 달항아리');
  await page.fill('#f-start', '25,000');
  await page.setInputFiles(b.at('add-goods'), await photo(page, 'jar'));
  await page.selectOption('#f-currency', 'USD');
  await page.waitForFunction(() => document.querySelector('#f-start').value === '10.00');
  await page.selectOption('#f-currency', 'KRW');
  await page.goBack();
  await page.click(b.at('new-listing'));
  assert.deepEqual([await page.inputValue('#f-title'), await page.inputValue('#f-start')], ['백자 달항아리', '25,000']);
  await b.shot(page, 'studio-form-ko-390', { fullPage: true });
  await page.click('form.form button[type=submit]');
  assert.match(await page.textContent(b.at('audience')), /나만 볼 수 있어요/);
  assert.equal(await page.isVisible(b.at('share')), false, 'a draft has no link to share');
  await page.click(b.at('open-panel'));
  await page.waitForSelector(`${b.at('goods')}[data-ready="1"]`, { timeout: 60_000 });
  await page.keyboard.press('Escape');
  await act.start(seller);
  await page.waitForSelector(b.at('share'));
  await finish(seller);
});

test('lots are reordered, skipped, edited, removed and relisted', OPTIONS, async () => {
  const seller = await b.person(chrome);
  const { page } = seller;
  const show = await studio.createShow(cluster, seller, 'Queue');
  for (const title of ['A', 'B', 'C']) await studio.quickAdd(seller, { title, seconds: 600 });
  /** Runs `change`, and checks the queue on the server and on the page. */
  const expectQueue = async (titles, change) => {
    const isChange = (response) => response.request().method() !== 'GET' && response.url().includes(`/shows/${show}/`);
    await Promise.all([page.waitForResponse(isChange), change()]);
    const { lots } = await cluster.api(act.node(cluster, 3), `/api/v1/shows/${show}`);
    assert.deepEqual(
      lots.filter(({ status }) => status === 'queued').map(({ title }) => title),
      titles,
    );
    await page.waitForFunction(
      (expected) =>
        [...document.querySelectorAll('[data-status=queued] strong')].map((title) => title.textContent).join() ===
        expected,
      titles.join(),
    );
  };
  await page.focus(`${studio.row('A')} .grip`);
  await expectQueue(['B', 'A', 'C'], () => page.keyboard.press('ArrowDown'));
  await expectQueue(['B', 'C', 'A'], () => page.keyboard.press('ArrowDown'));
  await expectQueue(['C', 'B', 'A'], () => page.dragAndDrop(`${studio.row('C')} .grip`, studio.row('B')));
  await page.click(`${studio.row('C')} [data-action=edit]`);
  await expectQueue(['B', 'A'], () => page.click('[data-action=skip]'));
  await expectQueue(['A'], () => act.start(seller, 'next-lot'));
  await page.click('[data-verb=pause]');
  await page.waitForSelector(`${b.at('console')}[data-phase=paused]`);
  await page.click(b.at('end-show'));
  await page.click(b.at('yes'));
  assert.match(await page.textContent('dialog [role=alert]'), /still running/);
  await page.keyboard.press('Escape');
  await expectQueue(['C', 'A'], () => page.click(`${studio.row('C')} [data-action=requeue]`));
  await page.click(b.at('cancel'));
  await page.click(b.at('yes'));
  await expectQueue(['C', 'A', 'B'], () => page.click(b.at('relist-last')));
  await page.click(`${studio.row('A')} [data-action=edit]`);
  await page.fill('#f-title', 'D');
  await page.press('#f-title', 'Enter');
  await page.click(`${studio.row('D')} [data-action=edit]`);
  await expectQueue(['C', 'B'], () => page.click('[data-action=remove]'));
  await b.shot(page, 'studio-queue-en-1280');
  await finish(seller);
});

test('a stray tap starts no lot, and starting without video asks first', OPTIONS, async () => {
  const seller = await b.person(chrome, { width: 390, height: 844 });
  const { page } = seller;
  // A retried request has the same body, which names the previous lot.
  const starts = new Set();
  page.on('request', (request) => request.url().endsWith('/next') && starts.add(request.postData()));
  await studio.createShow(cluster, seller, 'Stray taps');
  await page.click(b.at('add-first'));
  await page.fill('#f-title', 'A');
  await page.selectOption('#f-duration', '600000');
  await b.strayTap(page, b.at('next-lot'), () => page.click('dialog button[type=submit]'));
  await page.click(b.at('open-panel'));
  await studio.quickAdd(seller, { title: 'B' });
  await page.keyboard.press('Escape');
  await page.waitForSelector('dialog.console-sheet', { state: 'detached' });
  assert.deepEqual([starts.size, await page.locator('dialog').count()], [0, 0]);

  await b.strayTap(page, b.at('yes'), () => page.click(b.at('next-lot')));
  await b.enabled(page, b.at('yes'));
  await b.shot(page, 'studio-no-video-en-390');
  assert.equal(starts.size, 0);
  await page.click(b.at('yes'));
  await act.onAir(seller);
  await page.click(b.at('cancel'));
  await b.strayTap(page, b.at('next-lot'), () => page.click(b.at('yes')));
  await b.enabled(page, b.at('next-lot'));
  assert.equal(starts.size, 1);
  await page.dblclick(b.at('next-lot'));
  await page.waitForSelector('.desk-live h2:text-is("B")');
  assert.equal(starts.size, 2, 'with video, the lot starts at once');
  await finish(seller);
});

test('a seller without a microphone or storage uploads a photo and streams video', OPTIONS, async () => {
  const seller = await b.person(chrome, { width: 390, height: 844 });
  const { page } = seller;
  await page.addInitScript(() => {
    const { mediaDevices } = navigator;
    const open = mediaDevices.getUserMedia.bind(mediaDevices);
    mediaDevices.getUserMedia = (wanted) =>
      wanted.audio ? Promise.reject(new DOMException('No microphone', 'NotFoundError')) : open(wanted);
    Object.defineProperties(window, {
      localStorage: { value: null },
      sessionStorage: {
        get() {
          throw new DOMException('Denied', 'SecurityError');
        },
      },
    });
  });
  await studio.createShow(cluster, seller, 'Silent');
  await page.click(b.at('open-panel'));
  await studio.quickAdd(seller, { title: 'Jar', photo: await photo(page, 'jar') });
  await page.waitForSelector(`${studio.row('Jar')} .photo.there`, { timeout: 60_000 });
  await page.keyboard.press('Escape');
  await act.onAir(seller, 'camera');
  assert.match(await page.textContent('.camera-note.alert'), /No microphone/);
  await b.shot(page, 'studio-no-microphone-en-390');
  await finish(seller);
});

test('on a phone, flipping and muting keep the session, and leaving asks first', OPTIONS, async () => {
  const seller = await b.person(chrome, { width: 390, height: 844 });
  const { page } = seller;
  await watchPeers(seller);
  await page.addInitScript('window.peers = () => window.__connections');
  await studio.createShow(cluster, seller, 'Camera');
  await page.click(b.at('preview'));
  await page.waitForSelector(`${b.at('air')}[data-air=preview]`);
  assert.equal(await page.evaluate(() => window.peers().length), 0, 'a preview sends nothing');
  await page.click(b.at('go-live'));
  await page.waitForSelector(`${b.at('console')}[data-show=live] [data-air=live]`);
  await studio.onOneScreen(page, ['.camera', '#chat-text', b.at('add-first'), b.at('flip'), b.at('mute')]);
  await page.evaluate(() => {
    const [connection] = window.peers();
    window.sent = (kind) => connection.getSenders().find(({ track }) => track.kind === kind).track;
    window.framesSent = async () =>
      [...(await connection.getStats()).values()].reduce((sum, row) => sum + (row.framesSent ?? 0), 0);
    connection.addEventListener('negotiationneeded', () => {
      window.renegotiated = true;
    });
  });
  const microphone = await page.evaluate(() => window.sent('audio').label);
  // Chromium's second fake camera is a depth camera, so the frames are counted on the third.
  for (const camera of ['fake_device_1', 'fake_device_2']) {
    await page.click(b.at('flip'));
    await page.waitForFunction((label) => window.sent('video').label === label, camera);
  }
  await b.until(
    page,
    async (frames) => (await window.framesSent()) > frames + 5,
    await page.evaluate(() => window.framesSent()),
  );
  await page.click(b.at('mute'));
  await b.shot(page, 'studio-muted-en-390');
  await page.click(b.at('settings'));
  await page.selectOption('#device-audio', { index: 1 });
  await page.waitForFunction((label) => window.sent('audio').label !== label, microphone);
  await page.keyboard.press('Escape');
  assert.deepEqual(
    await page.evaluate(() => [window.sent('audio').enabled, window.peers().length, window.renegotiated]),
    [false, 1, undefined],
  );

  for (const leave of [() => page.click(b.at('back')), () => page.evaluate(() => history.back())]) {
    await leave();
    await page.click(b.at('no'));
  }
  const prompt = page.waitForEvent('dialog');
  await page.evaluate(() => void setTimeout(() => location.reload()));
  assert.equal((await prompt).type(), 'beforeunload');
  await (await prompt).dismiss();
  assert.equal(await page.getAttribute(b.at('air'), 'data-air'), 'live');
  await page.click(b.at('back'));
  await page.click(b.at('yes'));
  await page.waitForSelector('[data-show][data-phase=live]');
  assert.equal(await page.evaluate(() => window.sent('video').readyState), 'ended');
  await finish(seller);
});
