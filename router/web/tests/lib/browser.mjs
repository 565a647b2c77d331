// Chromium for the tests, and what a test wants to know of a page: the price it shows, the countdown it draws, the
// counter in the picture that it decodes.
import assert from 'node:assert/strict';
import axe from 'axe-core';
import { chromium } from 'playwright-core';
import { join } from 'node:path';
import { ARTIFACTS } from './cluster.mjs';

/** `media`: how the browser answers when a page asks for a camera or a screen. */
export async function launch(media = ['--use-fake-device-for-media-stream', '--use-fake-ui-for-media-stream']) {
  return chromium.launch({
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: ['--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync',
      '--disable-background-timer-throttling', '--disable-renderer-backgrounding', '--disable-backgrounding-occluded-windows',
      '--allow-loopback-in-peer-connection', '--autoplay-policy=no-user-gesture-required', ...media],
  });
}

const people = new Set();

/** After a test that failed: what everybody's page showed, as pictures and words. */
export async function wreckage(test) {
  if (test.passed) return;
  const slug = test.name.replace(/[^a-z0-9]+/gi, '-').slice(0, 40);
  for (const [i, page] of [...people].entries()) {
    if (page.isClosed()) continue;
    await page.screenshot({ path: join(ARTIFACTS, `failed-${slug}-${i}.png`) }).catch(() => undefined);
    const words = await page.evaluate(() => ({ at: location.pathname, room: { ...document.querySelector('[data-testid=room],[data-testid=console]')?.dataset }, link: { ...document.querySelector('[data-testid=link]')?.dataset },
      status: document.querySelector('[data-testid=bid-status]')?.textContent, log: document.querySelector('[data-testid=log]')?.innerText })).catch(() => undefined);
    console.error(`page ${i}:`, JSON.stringify(words));
  }
}

/** A person: a context of their own (storage, language), one page; its errors are collected. */
export async function person(browser, { lang = 'en', width = 1280, height = 800 } = {}) {
  const context = await browser.newContext({ locale: lang === 'ko' ? 'ko-KR' : 'en-US', viewport: { width, height } });
  const page = await context.newPage();
  await page.addInitScript(`window.__counterOf = ${counterOf}`);
  people.add(page);
  page.on('close', () => people.delete(page));
  const errors = [];
  page.on('pageerror', (error) => errors.push(error.message));
  let loads = 0;
  page.on('load', () => { loads += 1; });
  page.setDefaultTimeout(20_000);
  return { context, page, errors, loads: () => loads };
}

export async function signIn(page, hat, name) {
  await page.waitForSelector(`#signin-${hat}, [data-testid=room-signin]`);
  if (!(await page.$(`#signin-${hat}`))) await page.locator('[data-testid=room-signin]').first().click();
  await page.fill(`#signin-${hat}`, name);
  await page.click('.signin button[type=submit]');
}

export const at = (id) => `[data-testid=${id}]`;

/** With the tabulator key to what is meant, as far as it takes. */
export async function reach(page, selector) {
  await page.waitForSelector(selector);
  for (let steps = 0; steps < 80; steps += 1) {
    if (await page.evaluate((selector) => document.activeElement?.matches(selector), selector)) return;
    await page.keyboard.press('Tab');
  }
  throw new Error(`no way by keyboard to ${selector}`);
}

/** The same, and enters it. */
export async function press(page, selector, key = 'Enter') {
  await enabled(page, selector);
  await reach(page, selector);
  await page.keyboard.press(key);
}

/** Waits until a control accepts input. Playwright does so before a click, but not before a key press. */
export const enabled = (page, selector) => page.waitForSelector(`${selector}:not([aria-disabled=true])`);

/** Runs `cause`, and clicks `selector` the moment that it matches, as a tap aimed at the previous control would. */
export async function strayTap(page, selector, cause) {
  const tap = await page.evaluateHandle((wanted) => ({
    done: new Promise((resolve) => new MutationObserver((_, observer) => {
      const control = document.querySelector(wanted);
      if (!control) return;
      observer.disconnect();
      control.click();
      resolve();
    }).observe(document.body, { subtree: true, childList: true, attributes: true })),
  }), selector);
  await cause();
  await tap.evaluate(({ done }) => done);
}

/** Nothing runs off the side. */
export async function fits(page) {
  const wide = await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth);
  assert.ok(wide <= 0, `${wide} px run off the side of ${page.url()}`);
}

/** Asks something in the page until the answer is yes. (`waitForFunction` takes a promise for a yes.) */
export async function until(page, ask, arg) {
  while (!(await page.evaluate(ask, arg))) await page.waitForTimeout(100);
}

export async function price(page) {
  return Number(await page.getAttribute(at('price'), 'data-minor'));
}

export async function awaitPrice(page, minor) {
  await page.waitForSelector(`${at('price')}[data-minor="${minor}"]`);
}

/**
 * Writes down every number that the countdown draws from now on: `[wall time, left, held]`, taken right after the page
 * wrote it (pages on one machine share the wall time). A number that is drawn again unchanged is written down as well.
 */
export async function recordCountdown(page) {
  await page.evaluate(() => {
    window.__drawn = [];
    window.__recorder?.disconnect();
    window.__recorder = new MutationObserver((changes) => {
      const span = changes.at(-1).target;
      if (!span.closest('[data-testid=countdown]') || span.dataset.leftMs === undefined) return;
      window.__drawn.push([performance.timeOrigin + performance.now(), Number(span.dataset.leftMs), span.dataset.held === 'true']);
    });
    window.__recorder.observe(document.body, { subtree: true, attributes: true, attributeFilter: ['data-left-ms'] });
  });
}
export const recorded = (page) => page.evaluate(() => window.__drawn);

/** The number as drawn last. */
export async function drawn(page) {
  return page.evaluate(() => new Promise((resolve) => {
    requestAnimationFrame(() => queueMicrotask(() => resolve(Number(document.querySelector('[data-testid=countdown] span')?.dataset.leftMs))));
  }));
}

/** Decoded frames of the page's video, counted by the browser. */
export async function frames(page) {
  return page.evaluate(() => document.querySelector('[data-testid=video]').getVideoPlaybackQuality().totalVideoFrames);
}

/** Runs in the page: the counter drawn in what a video shows (src/core/blocks.ts tells the form), or null if it can't be read. */
function counterOf(video) {
  const width = video?.videoWidth ?? video?.displayWidth; // a <video> or a VideoFrame
  if (!width) return null;
  const canvas = document.createElement('canvas');
  [canvas.width, canvas.height] = [24, 1];
  const pen = canvas.getContext('2d', { willReadFrequently: true });
  pen.drawImage(video, 0, 0, width, width / 24, 0, 0, 24, 1);
  const { data } = pen.getImageData(0, 0, 24, 1);
  const bits = Array.from({ length: 24 }, (_, i) => (data[4 * i] + data[4 * i + 1] + data[4 * i + 2] > 382 ? 1 : 0));
  const read = (from, n) => bits.slice(from, from + n).reduce((sum, bit) => sum * 2 + bit, 0);
  const c = read(4, 16);
  return read(0, 4) === 0b1010 && read(20, 4) === (((c >> 12) + (c >> 8) + (c >> 4) + c) & 15) ? c : null;
}

/** The counter in the newest decoded frame of a page's video, or null. */
export const counter = (page, which = '[data-testid=video]') => page.evaluate((which) => window.__counterOf(document.querySelector(which)), which);

export async function awaitCounterAbove(page, least) {
  const started = Date.now();
  for (;;) {
    const c = await counter(page);
    if (c !== null && c > least) return c;
    if (Date.now() - started > 30_000) throw new Error(`no counter above ${least} was read (last: ${c})`);
    await page.evaluate(() => new Promise((done) => requestAnimationFrame(done)));
  }
}

/** Saves a screenshot, and asserts that axe finds no violation. `runOnly` selects axe's rules; other options are Playwright's. */
export async function shot(page, name, { runOnly, ...options } = {}) {
  // A guarded button is dimmed at first, and axe would misjudge its contrast if it became enabled during the scan.
  await page.waitForSelector('[data-settling]', { state: 'detached' });
  await page.evaluate(() => window.scrollTo(0, 0));
  await page.screenshot({ path: join(ARTIFACTS, `${name}.${options.type ?? 'png'}`), ...options });
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(`(() => { ${axe.source}; })()`);
  const found = await page.evaluate((only) => window.axe.run(document, { resultTypes: ['violations'], ...only }).then(({ violations }) => ({ violations })), runOnly && { runOnly });
  const told = found.violations.map(({ id, help, nodes }) => `${id} (${help}): ${nodes.slice(0, 3).map((node) => node.html.slice(0, 160)).join(' | ')}`);
  assert.deepEqual(told, [], `${name}: axe`);
}
