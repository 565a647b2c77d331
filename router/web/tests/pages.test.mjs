// Each page in both languages and both widths: it renders without an error, nothing runs off the side, a bid can be made
// by keyboard alone, and a picture of it is kept in artifacts/.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { binary, startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';

let cluster;
let chrome;
let seller;
let session;
const ids = {};
const base = () => cluster.base(cluster.nodes()[0]);
const api = (path, options) => cluster.api(cluster.nodes()[0], path, options);

before(async () => {
  cluster = await startCluster('pages');
  chrome = await b.launch();
  await seed();
}, { timeout: 120_000 });
after(async () => {
  await chrome?.close();
  await cluster?.stop();
});

afterEach((t) => b.wreckage(t));

const post = (path, body, token) => api(path, {
  method: 'POST', body: JSON.stringify(body), headers: { 'Content-Type': 'application/json', 'Idempotency-Key': `k${Math.random().toString(36).slice(2)}`, ...(token && { Authorization: `Bearer ${token}` }) },
});

/** The page is the seller's from its first load. */
const signedIn = (page) => page.addInitScript((kept) => localStorage.setItem('rushroom.session.seller', kept), session);

/** A seller with one auction of each phase, and the first of them on air from a browser. */
async function seed() {
  const { token, ...rest } = await post('/api/v1/auth/guest', { name: 'Sora', role: 'seller' });
  const rush = { cut_ppm_max: 200_000, cut_per_raise_ppm: 300_000, floor_ms: 10_000 };
  const make = (over) => post('/api/v1/auctions', { currency: 'KRW', start_price: 10_000, increments: [[0, 1_000]], duration_ms: 900_000, guests: true, rush, ...over }, token);
  const vase = await make({ title: '청자 상감 매병 · Celadon vase', description: 'Hand-thrown in Icheon. Height 32 cm, no chips.\n이천에서 빚은 청자입니다. 높이 32 cm, 상태 좋음.' });
  const lens = await make({ title: 'Summicron 50 mm f/2, 1969', currency: 'USD', start_price: 25_000, increments: [[0, 500]] });
  const tea = await make({ title: '백자 다기 세트 5인용' });
  const book = await make({ title: '초판본 시집, 1948', reserve: 30_000 });
  for (const a of [vase, lens, book]) await post(`/api/v1/auctions/${a.id}/start`, {}, token);
  await post(`/api/v1/auctions/${tea.id}/schedule`, { start_at_ms: Date.now() + 3_600_000 }, token);
  await post(`/api/v1/auctions/${book.id}/cancel`, { reason: 'Found a torn page' }, token);
  Object.assign(ids, { vase: vase.id, lens: lens.id, book: book.id, tea: tea.id });
  session = JSON.stringify({ token, ...rest });
  seller = await b.person(chrome);
  await signedIn(seller.page);
  await seller.page.goto(`${base()}/studio/${vase.id}`);
  await seller.page.click('[data-source=test]');
  await seller.page.click(b.at('go-live'));
  await seller.page.waitForSelector(`${b.at('air')}[data-air=live]`);
}

for (const lang of ['ko', 'en']) {
  for (const [width, height] of [[1280, 800], [390, 844]]) {
    test(`pages, ${lang}, ${width} px`, { timeout: 120_000 }, async () => {
      const who = await b.person(chrome, { lang, width, height });
      const { page } = who;
      const look = async (name, options) => {
        await b.fits(page);
        await b.shot(page, `${name}-${lang}-${width}`, options);
      };
      await page.goto(`${base()}/`);
      await page.waitForSelector(`a[href="/a/${ids.vase}"]`);
      assert.equal(await page.getAttribute('html', 'lang'), lang);
      await look('list', { fullPage: true });

      await page.click(`a[href="/a/${ids.vase}"]`);
      await page.waitForSelector(`${b.at('room')}[data-phase=live]`);
      await b.awaitCounterAbove(page, 0);
      await look('room-guest');
      if ((await page.getAttribute(b.at('room'), 'data-bids')) !== '0') assert.equal(await page.locator('.log-panel .empty').count(), 0);
      await b.signIn(page, 'bidder', lang === 'ko' ? 'Haneul' : 'Jonas');
      await page.waitForSelector(`${b.at('bid-now')}[aria-disabled=false]`);
      const amount = Number(await page.getAttribute(b.at('bid-now'), 'data-minor'));
      await page.focus(b.at('bid-now'));
      await page.keyboard.press('Enter');
      await b.awaitPrice(page, amount);
      await page.waitForSelector('.leader.you');
      const line = lang === 'ko' ? `색이 정말 곱네요! ${width}` : `What a lovely glaze! ${width}`;
      await page.fill('#chat-text', line);
      await page.keyboard.press('Enter');
      await page.waitForSelector(`${b.at('chat')} li:not(${b.at('chat-sending')}) .said >> text=${line}`);
      await look('room', { fullPage: true });

      await page.goto(`${base()}/a/${ids.book}`);
      await page.waitForSelector(b.at('outcome'));
      assert.match(await page.textContent(b.at('why')), /Found a torn page/);
      await look('room-closed');
      await page.goto(`${base()}/studio?new=listing`);
      await b.signIn(page, 'seller', 'Narae');
      await page.waitForSelector('#f-title');
      await page.click('form.form button[type=submit]');
      await page.waitForSelector('#e-title');
      await look('studio', { fullPage: true });
      await page.goto(`${base()}/cluster`);
      await page.waitForSelector('[data-node]');
      await look('cluster', { fullPage: true });
      await page.goto(`${base()}/developers`);
      await page.fill('#api-find', 'a bid');
      await page.click('.call:first-of-type > summary');
      await page.waitForSelector('.call[open] .fields');
      await look('developers', { fullPage: true });
      await page.fill('#api-find', 'wrong_phase');
      await page.click('a[href="/problems/wrong_phase"]');
      await page.waitForSelector('.page-problem h2');
      await look('problem');
      await page.goto(`${base()}/a/no-such-auction`);
      await page.waitForSelector('.sorry');
      await look('missing');
      await signedIn(page);
      await page.goto(`${base()}/studio/${ids.tea}`);
      await page.waitForSelector(b.at('start'));
      await look('console-before', { fullPage: true });
      await page.goto(`${base()}/studio/${ids.book}`);
      await page.waitForSelector(`${b.at('console')} ${b.at('outcome')}`);
      await look('console-closed', { fullPage: true });
      await page.click(b.at('again'));
      await page.waitForFunction(() => document.querySelector('#f-title')?.value === '초판본 시집, 1948');
      assert.equal(await page.inputValue('#f-reserve'), '30,000');
      assert.deepEqual(who.errors, []);
      await who.context.close();

      await seller.page.setViewportSize({ width, height });
      await b.fits(seller.page);
      await b.shot(seller.page, `console-on-air-${width}`, { fullPage: true });
    });
  }
}

test('the history of an auction that is over is taken home, and holds as its page says', { timeout: 60_000 }, async () => {
  const { page, context } = await b.person(chrome);
  await page.goto(`${base()}/a/${ids.book}`);
  await page.click(`${b.at('technical')} summary`);
  const [file] = await Promise.all([page.waitForEvent('download'), page.click(`${b.at('technical')} a[download]`)]);
  const [program, ...words] = (await page.textContent(`${b.at('technical')} code`)).split(' ');
  assert.equal(program, 'rushroom');
  const home = mkdtempSync(join(tmpdir(), 'rushroom-proof-'));
  await file.saveAs(join(home, file.suggestedFilename()));
  const told = execFileSync(binary(), words, { cwd: home, encoding: 'utf8' });
  rmSync(home, { recursive: true });
  assert.match(told, /cancelled\n[^]*checked: all \d+ events/);
  await context.close();
});

test('bad amounts are refused before they are sent, and a language is remembered', { timeout: 60_000 }, async () => {
  const { page, context } = await b.person(chrome, { lang: 'ko' });
  await page.goto(`${base()}/a/${ids.lens}`);
  await page.waitForSelector(`${b.at('room')}[data-phase=live]`);
  await b.signIn(page, 'bidder', 'Bora');
  await page.click(b.at('custom-bid'));
  for (const bad of ['', 'abc', '-5', '1.234', '1', '99999999999999999999']) {
    await page.fill('#amount', bad);
    await page.press('#amount', 'Enter');
    await page.waitForSelector('#amount-error');
  }
  assert.equal(await b.price(page), 25_000);
  await page.click('.room-home');
  await page.click('.langs button[lang=en]');
  await page.waitForSelector('html[lang=en]');
  await page.reload();
  await page.waitForSelector('html[lang=en]');
  await context.close();
});

test('the theme follows the system until one is chosen', { timeout: 60_000 }, async () => {
  const { page, context } = await b.person(chrome);
  await page.emulateMedia({ colorScheme: 'dark' });
  await page.goto(`${base()}/`);
  await page.waitForSelector(`html[data-theme=dark] a[href="/a/${ids.vase}"]`);
  await b.shot(page, 'list-dark');
  await page.click(b.at('theme'));
  await page.reload();
  await page.waitForSelector('html[data-theme=light] .card');
  await context.close();
});

test('Back returns to the same place on the home page', { timeout: 60_000 }, async () => {
  const { page, context } = await b.person(chrome, { width: 390, height: 500 });
  await page.goto(`${base()}/`);
  const card = page.locator(`a[href="/a/${ids.tea}"]`);
  await card.evaluate((link) => link.scrollIntoView({ block: 'center' }));
  const top = await page.evaluate(() => scrollY);
  assert.ok(top > 200, `scrolled ${top} px`);
  await card.click();
  await page.waitForSelector(b.at('room'));
  await page.goBack();
  await page.waitForFunction((expected) => Math.abs(scrollY - expected) <= 1, top);
  await context.close();
});

test('no page loads more than 100 KB of gzipped JavaScript', { timeout: 120_000 }, async (t) => {
  const { page, context } = await b.person(chrome, { lang: 'ko' });
  for (const path of ['/', '/search', `/a/${ids.lens}`, '/purchases', `/checkout/${ids.lens}`, `/orders/${ids.lens}`, '/me', '/staff', '/studio']) {
    await page.goto(base() + path);
    await page.waitForSelector('main.page h1, main.page-full h1');
    await page.waitForSelector(b.at('notices'), { state: 'attached' });
    const scripts = await page.evaluate(() => performance.getEntriesByType('resource').map(({ name }) => name).filter((name) => name.endsWith('.js')));
    const sizes = await Promise.all(scripts.map(async (url) => gzipSync(await (await fetch(url)).arrayBuffer()).length));
    const bytes = sizes.reduce((sum, size) => sum + size, 0);
    t.diagnostic(`${path}: ${bytes} bytes in ${scripts.length} files`);
    assert.ok(bytes > 0 && bytes < 100_000, `${path} loads ${bytes} bytes`);
  }
  await context.close();
});

test('a page whose files were lost on their way comes by itself, and one whose files never come says so', { timeout: 60_000 }, async () => {
  const { page, context, loads } = await b.person(chrome);
  await page.goto(`${base()}/`);
  await page.waitForSelector(`a[href="/a/${ids.vase}"]`);
  // As on a phone that leaves its Wi-Fi: what was asked for is lost, and for a while nothing else comes either.
  const lose = (route) => route.abort('connectionaborted');
  await page.route('**', lose);
  await page.click('nav a[href="/studio"]');
  await page.waitForSelector('.sorry');
  await page.unroute('**', lose);
  await page.waitForSelector('#signin-seller');
  assert.equal(loads(), 2);

  await page.route(/developers-.*\.js/, lose);
  await page.click('nav a[href="/developers"]');
  await page.waitForFunction(() => document.querySelector('.sorry') && Number(sessionStorage.getItem('rushroom.reloads')) > 3);
  assert.equal(loads(), 5, 'three more, and it stays');
  await context.close();
});

test('a page whose first script was lost is not left blank', { timeout: 60_000 }, async () => {
  const { page, context } = await b.person(chrome);
  const lose = (route) => route.abort('connectionaborted');
  await page.route(/index-.*\.js/, lose);
  await page.goto(`${base()}/`);
  await page.waitForSelector('.late', { state: 'visible' });
  await b.shot(page, 'late');
  await page.unroute(/index-.*\.js/, lose);
  await page.reload();
  await page.waitForSelector(`a[href="/a/${ids.vase}"]`);
  assert.equal(await page.locator('.late').count(), 0);
  await context.close();
});

test('a held clock freezes the number and says why; a lost line comes back without a reload', { timeout: 60_000 }, async () => {
  const { page, context, loads, errors } = await b.person(chrome);
  let hold = false;
  let server;
  let line;
  let clock;
  // Between the page and the edge: everything passes, but while `hold` is set no reading of the clock does.
  await page.routeWebSocket(/\/ws(\?|$)/, (ws) => {
    line = ws;
    server = ws.connectToServer();
    server.onMessage((text) => {
      const message = JSON.parse(String(text));
      clock = (message.frames ?? [message]).findLast((frame) => frame.t === 'clock') ?? clock;
      if (hold && message.frames) message.frames = message.frames.filter((frame) => frame.t !== 'clock');
      if (!hold || message.t !== 'clock') ws.send(JSON.stringify(message));
    });
  });
  await page.goto(`${base()}/a/${ids.vase}`);
  await page.waitForSelector(`${b.at('room')}[data-phase=live]`);
  await page.waitForFunction(() => document.querySelector('[data-testid=countdown] span')?.dataset.leftMs !== undefined);
  const frames = (n) => page.evaluate((count) => new Promise((done) => { let i = 0; const step = () => ((i += 1) > count ? done() : requestAnimationFrame(step)); step(); }), n);
  // The real clock may be held by itself on a busy machine: what counts begins with our own message.
  hold = true;
  line.send(JSON.stringify({ ...clock, held: true }));
  await page.waitForSelector('.held-note');
  await frames(5);
  const frozen = await b.drawn(page);
  await frames(20);
  assert.equal(await b.drawn(page), frozen);
  await b.shot(page, 'room-held-en-1280');
  hold = false;
  line.send(JSON.stringify(clock));
  await page.waitForSelector('.held-note', { state: 'detached' });
  assert.notEqual(await b.drawn(page), frozen);

  const seq = Number(await page.getAttribute(b.at('room'), 'data-seq'));
  await server.close();
  await line.close({ code: 4503 });
  await page.waitForSelector(`${b.at('link')}[data-link=retrying]`);
  await page.waitForSelector(`${b.at('link')}[data-link=open]`);
  await b.signIn(page, 'bidder', 'Resume');
  const button = page.locator(`${b.at('bid-now')}[data-state=ready]`);
  const amount = Number(await button.getAttribute('data-minor'));
  await button.click();
  await page.waitForSelector('.leader.you');
  await b.awaitPrice(page, amount);
  assert.ok(Number(await page.getAttribute(b.at('room'), 'data-seq')) > seq);
  assert.equal(loads(), 1);
  assert.deepEqual(errors, []);
  await context.close();
});

test('a bid whose answer is lost is asked about again under its own id, and counts once', { timeout: 60_000 }, async () => {
  const { page, context, errors } = await b.person(chrome);
  const sent = [];
  let swallow = true;
  await page.routeWebSocket(/\/ws(\?|$)/, (ws) => {
    const server = ws.connectToServer();
    ws.onMessage((text) => {
      const message = JSON.parse(String(text));
      if (message.t === 'bid') sent.push(message);
      server.send(text);
    });
    server.onMessage((text) => {
      const message = JSON.parse(String(text));
      // The first verdict never arrives: the line breaks instead.
      if (message.t === 'verdict' && swallow) {
        swallow = false;
        void server.close().then(() => ws.close({ code: 4503 }));
      } else ws.send(text);
    });
  });
  await page.goto(`${base()}/a/${ids.lens}`);
  await page.waitForSelector(`${b.at('room')}[data-phase=live]`);
  await b.signIn(page, 'bidder', 'Once');
  const seen = [];
  await page.exposeFunction('noteStatus', (text) => seen.push(text));
  await page.evaluate(() => new MutationObserver(() => {
    const line = document.querySelector('[data-testid=bid-status] span');
    if (line) window.noteStatus(line.className);
  }).observe(document.querySelector('.room-dock'), { subtree: true, childList: true, characterData: true, attributes: true }));
  const button = page.locator(`${b.at('bid-now')}[data-state=ready]`);
  const amount = Number(await button.getAttribute('data-minor'));
  await button.click();
  await page.waitForSelector('.bid-status .accepted', { state: 'attached' });
  await b.awaitPrice(page, amount);
  assert.ok(sent.length >= 2, 'it was sent again');
  assert.deepEqual(new Set(sent.map((m) => m.id)).size, 1);
  assert.deepEqual(seen.filter((c) => c === 'refused'), []);
  const mine = page.locator(`${b.at('log')} li.mine`);
  assert.equal(await mine.count(), 1);
  assert.deepEqual(errors, []);
  await context.close();
});
