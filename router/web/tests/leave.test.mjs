// A node that is stopped (SIGTERM) is left before it ends: by the page that watches there, and by the studio that is live there.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, beforeEach, test } from 'node:test';
import { runs, startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';

let cluster;
let chrome;
/** Timestamped lines from the test and its pages, printed on failure. */
let timeline;

before(async () => { chrome = await b.launch(); });
after(() => chrome?.close());
// Each test stops a node, so each has a cluster of its own.
beforeEach(async (t) => {
  timeline = [];
  cluster = await startCluster(t.name.startsWith('a viewer') ? 'leave-viewer' : t.name.includes('offer') ? 'leave-retry' : 'leave-seller');
}, { timeout: 90_000 });
afterEach(async (t) => {
  if (!t.passed) console.error([...timeline, ...nodeLogLines()].toSorted().join('\n'));
  await b.wreckage(t);
  // A failed test's pages would keep encoding and reconnecting, and starve the next test.
  await Promise.all(chrome.contexts().map((context) => context.close()));
  await cluster?.stop();
});

/** The nodes' log lines about streams and the drain. Each starts with an ISO timestamp, as the timeline's lines do. */
function nodeLogLines() {
  return (cluster?.nodes() ?? []).flatMap(({ id, log }) => readFileSync(log, 'utf8').split('\n')
    .filter((line) => /sfu::|rushroom_(app|tasks::stream_)|WARN|ERROR/.test(line))
    .map((line) => line.replace(' ', ` node ${id}: `)));
}

/** Runs in the page: logs each step of its WebSocket and WebRTC connections, and each change of the state that it displays. */
function logSteps() {
  const log = (text) => console.debug('step', new Date().toISOString(), text);
  let connections = 0;
  window.RTCPeerConnection = class extends RTCPeerConnection {
    constructor(...args) {
      super(...args);
      const name = `peer connection ${++connections}`;
      log(`${name}: created`);
      for (const state of ['signalingState', 'iceGatheringState', 'connectionState']) {
        this.addEventListener(`${state.toLowerCase()}change`, () => log(`${name}: ${state} ${this[state]}`));
      }
    }
  };
  window.WebSocket = class extends WebSocket {
    constructor(...args) {
      super(...args);
      this.addEventListener('close', ({ code }) => log(`WebSocket ${this.url}: closed with ${code}`));
    }
  };
  new MutationObserver((changes) => {
    for (const { target, attributeName } of changes) log(`${attributeName}=${target.getAttribute(attributeName)}`);
  }).observe(document, { subtree: true, attributeFilter: ['data-air', 'data-picture', 'data-link'] });
}

const note = (text, at = new Date().toISOString()) => timeline.push(`${at} ${text}`);

/** Adds a page's steps and its WHIP and WHEP requests to the timeline. */
async function trace(name, { page }) {
  const isOffer = (request) => request.method() === 'POST' && /\/wh[ie]p\//.test(request.url());
  page.on('console', (message) => {
    const [, at, text] = /^step (\S+) (.*)/.exec(message.text()) ?? [];
    if (at) note(`${name}: ${text}`, at);
  });
  page.on('response', (response) => isOffer(response.request()) && note(`${name}: POST ${response.url()}: ${response.status()}`));
  page.on('requestfailed', (request) => isOffer(request) && note(`${name}: POST ${request.url()}: ${request.failure()?.errorText}`));
  await page.addInitScript(logSteps);
}

/** Writes down, in the page, the longest pause between two frames on screen, and what the page said of its picture meanwhile. */
const witness = (page) => page.evaluate(() => {
  const video = document.querySelector('[data-testid=video]');
  const seen = { pause: 0, at: performance.now(), said: new Set([video.parentElement.dataset.picture]) };
  window.__seen = seen;
  const frame = () => {
    seen.pause = Math.max(seen.pause, performance.now() - seen.at);
    seen.at = performance.now();
    video.requestVideoFrameCallback(frame);
  };
  video.requestVideoFrameCallback(() => {
    seen.at = performance.now();
    video.requestVideoFrameCallback(frame);
  });
  new MutationObserver(() => seen.said.add(video.parentElement.dataset.picture)).observe(video.parentElement, { attributeFilter: ['data-picture'] });
});
const witnessed = (page) => page.evaluate(() => ({ pause: Math.round(window.__seen.pause), said: [...window.__seen.said] }));

async function stopUnder(t, victim, told, beforeStop) {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  const viewer = await b.person(chrome, { width: 390, height: 844 });
  await Promise.all([trace('seller', seller), trace('viewer', viewer)]);
  const auction = await act.create(cluster, seller, { title: 'Moon jar', seconds: 120 });
  await act.onAir(seller);
  await act.start(seller);
  await act.enter(cluster, viewer, act.node(cluster, 3), auction, 'Lea');
  await act.pictureMoves(viewer, 'before');
  // The page looks from time to time whether pictures come: it says so a moment after the first.
  await viewer.page.waitForSelector('[data-picture=playing]');
  await witness(viewer.page);
  const { pid } = act.node(cluster, victim);
  await beforeStop?.({ seller, viewer });
  note(`test: SIGTERM to node ${victim}`);
  process.kill(pid, 'SIGTERM');
  await told({ seller, viewer }, victim);
  while (runs(pid)) await act.pictureMoves(viewer, 'while the node ends');
  await act.pictureMoves(viewer, 'after');
  const { pause, said } = await witnessed(viewer.page);
  t.diagnostic(`the longest pause between two frames: ${pause} ms`);
  assert.deepEqual(said, ['playing'], 'the page had a picture all the time');
  for (const { errors } of [seller, viewer]) assert.deepEqual(errors, []);
}

const linkedElsewhere = (page, victim) => page.waitForFunction((left) => {
  const link = document.querySelector('[data-testid=link]');
  return link?.dataset.link === 'open' && link.dataset.node !== String(left);
}, victim);

test('a viewer leaves a node that ends, and misses nothing', { timeout: 180_000 }, (t) =>
  stopUnder(t, 3, ({ viewer }, victim) => linkedElsewhere(viewer.page, victim)));

test('a seller leaves a node that ends, and stays on air', { timeout: 180_000 }, (t) =>
  stopUnder(t, 1, ({ seller }, victim) => linkedElsewhere(seller.page, victim)));

test('a seller whose first offer to another node fails stays on air', { timeout: 180_000 }, async (t) => {
  let failed = 0;
  const failFirstOffer = ({ seller }) => seller.page.route('**/whip/*', (route) => {
    if (route.request().method() !== 'POST' || failed > 0) return route.continue();
    failed += 1;
    return route.abort('connectionrefused');
  });
  await stopUnder(t, 1, ({ seller }, victim) => linkedElsewhere(seller.page, victim), failFirstOffer);
  assert.equal(failed, 1, 'one offer was refused');
});
