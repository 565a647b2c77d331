// WebKitGTK's MiniBrowser on a virtual display, driven by W3C WebDriver.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { eventually } from './eventually.mjs';
import { inNamespace } from './wall.mjs';

/** The network namespace keeps the port free. */
const DRIVER = new URL('http://127.0.0.1:4444');

/** @type {(path: string, body: object) => Promise<any>} */
async function command(path, body) {
  const response = await fetch(new URL(path, DRIVER), {
    method: 'POST',
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(90_000),
  });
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
  const driver = spawn('xvfb-run', ['-a', 'WebKitWebDriver', `--port=${DRIVER.port}`], {
    detached: true,
    stdio: 'ignore',
    env: { ...process.env, LANG: 'en_US.UTF-8', WEBKIT_DISABLE_COMPOSITING_MODE: '1' },
  });
  await once(driver, 'spawn');
  t.after(() => process.kill(-driver.pid));
  await eventually('WebKitWebDriver listens', () => fetch(new URL('/status', DRIVER)).catch(() => undefined));
  const { sessionId } = await command('/session', {
    capabilities: { alwaysMatch: { timeouts: { implicit: 30_000 } } },
  });
  const call = (path, body = {}) => command(`/session/${sessionId}/${path}`, body);
  const find = async (value) => Object.values(await call('element', { using: 'css selector', value }))[0];
  return {
    find,
    goto: (url) => call('url', { url }),
    evaluate: (expression) => call('execute/sync', { script: `return ${expression}`, args: [] }),
    click: async (selector) => call(`element/${await find(`${selector}:not([aria-disabled=true])`)}/click`),
    type: async (selector, text) => call(`element/${await find(selector)}/value`, { text }),
  };
}
