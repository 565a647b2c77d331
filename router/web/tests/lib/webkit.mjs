// WebKitGTK's MiniBrowser on a virtual display, driven by W3C WebDriver.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ARTIFACTS } from './cluster.mjs';
import { eventually } from './eventually.mjs';
import { inNamespace } from './wall.mjs';

/** The network namespace keeps the port free. */
const DRIVER = new URL('http://127.0.0.1:4444');

/** @type {(path: string, body: object) => Promise<any>} */
async function command(path, body) {
  const response = await fetch(new URL(path, DRIVER), {
    method: 'POST',
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(60_000),
  }).catch((error) => assert.fail(`${path} ${JSON.stringify(body)}: ${error}`));
  const { value } = await response.json();
  assert.ok(response.ok, `${path} ${JSON.stringify(body)}: ${JSON.stringify(value)}`);
  return value;
}

/**
 * Opens a window until the test `t` ends.
 * @param {import('node:test').TestContext} t
 */
export async function startWebKit(t) {
  inNamespace();
  const frameBuffers = mkdtempSync(join(tmpdir(), 'rushroom-xvfb-'));
  const display = `-screen 0 1400x1100x24 -fbdir ${frameBuffers}`;
  const driver = spawn('xvfb-run', ['-a', '-s', display, 'WebKitWebDriver', `--port=${DRIVER.port}`], {
    detached: true,
    stdio: 'ignore',
    env: { ...process.env, LANG: 'en_US.UTF-8', WEBKIT_DISABLE_COMPOSITING_MODE: '1' },
  });
  await once(driver, 'spawn');
  t.after(() => {
    process.kill(-driver.pid);
    rmSync(frameBuffers, { recursive: true, force: true });
  });
  await eventually('WebKitWebDriver listens', () => fetch(new URL('/status', DRIVER)).catch(() => undefined));
  const { sessionId } = await command('/session', {
    capabilities: { alwaysMatch: { timeouts: { implicit: 30_000 } } },
  });
  const call = (path, body = {}) => command(`/session/${sessionId}/${path}`, body);
  const find = async (value) => Object.values(await call('element', { using: 'css selector', value }))[0];
  const evaluate = (expression) => call('execute/sync', { script: `return ${expression}`, args: [] });
  return {
    find,
    resize: (width, height) => call('window/rect', { width, height }),
    /** Reads the display's frame buffer, because the driver's own command hangs on some pages, even blank ones. */
    async shot(name) {
      const size = await evaluate(
        `new Promise((done) => requestAnimationFrame(() => setTimeout(done, 100, outerWidth + ':' + outerHeight)))`,
      );
      const input = ['-v', 'error', '-y', '-f', 'xwd_pipe', '-i', join(frameBuffers, 'Xvfb_screen0')];
      await promisify(execFile)('ffmpeg', [
        ...input,
        '-vf',
        `crop=${size}:0:0`,
        '-pix_fmt',
        'rgb24',
        join(ARTIFACTS, `${name}.png`),
      ]);
    },
    goto: (url) => call('url', { url }),
    evaluate,
    /** As a Playwright locator does, it finds the element again if the page has replaced it before the click. */
    click: (selector) =>
      eventually(`${selector} is clicked`, async () =>
        call(`element/${await find(`${selector}:not([aria-disabled=true])`)}/click`).then(
          () => true,
          (error) => (error.message.includes('stale element reference') ? false : Promise.reject(error)),
        ),
      ),
    type: async (selector, text) => call(`element/${await find(selector)}/value`, { text }),
  };
}
