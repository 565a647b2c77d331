// A phone: Chromium in a network namespace whose only route is an emulated link to the servers.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';
import { CLEAN } from './cases.mjs';
import { supervise } from './processes.mjs';

/** `.ci/netns` creates this address. */
export const SERVER_ADDRESS = process.env.ADDRESS;
export const NODE_ORIGIN = `http://${SERVER_ADDRESS}:8080`;
export const PEER_PAGE_ORIGIN = `http://${SERVER_ADDRESS}:8090`;
const ADDRESSES = { viewer: '198.51.100.2', seller: '198.51.100.3', region: '198.51.100.4' };
/** The node in the `region` namespace, whose link is a trunk. */
export const REGION_ORIGIN = `http://${ADDRESSES.region}:8080`;
const LINK = fileURLToPath(new URL('link.py', import.meta.url));

function startLink(role, defer) {
  const { child, stop } = supervise(['python3', LINK, role, SERVER_ADDRESS, ADDRESSES[role]], {
    stdio: ['pipe', 'pipe', 2],
  });
  defer(stop);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const request = async (shape) => {
    child.stdin.write(`${JSON.stringify(shape)}\n`);
    const { value, done } = await lines.next();
    if (done) throw new Error(`the ${role}'s link has exited`);
    return JSON.parse(value);
  };
  return { pid: child.pid, shape: request, counters: () => request(null) };
}

/** `role` is `viewer`, `seller` or `region`. The camera and the microphone play the files of `media`. */
export async function startPhone(role, media, defer) {
  const link = startLink(role, defer);
  await link.shape(CLEAN);
  const executablePath = join(media.dir, `chromium-${role}`);
  writeFileSync(executablePath, `#!/bin/sh\nexec nsenter --net --target ${link.pid} "\${CHROMIUM:-chromium}" "$@"\n`, {
    mode: 0o755,
  });
  const browser = await chromium.launch({
    executablePath,
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--no-proxy-server',
      `--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE ${SERVER_ADDRESS}, EXCLUDE ${ADDRESSES.region}`,
      '--autoplay-policy=no-user-gesture-required',
      `--unsafely-treat-insecure-origin-as-secure=${NODE_ORIGIN},${REGION_ORIGIN},${PEER_PAGE_ORIGIN}`,
      '--use-fake-ui-for-media-stream',
      '--use-fake-device-for-media-stream',
      `--use-file-for-fake-video-capture=${media.camera}`,
      `--use-file-for-fake-audio-capture=${media.microphone}`,
      // Chromium otherwise sends fewer than three layers of a small camera.
      '--force-fieldtrials=WebRTC-LegacySimulcastLayerLimit/Disabled/',
    ],
  });
  defer(() => browser.close());
  const newPage = async () => {
    const page = await browser.newPage({
      locale: 'en-US',
      viewport: { width: 480, height: 800 },
      reducedMotion: 'reduce',
      // The probe's worker comes from a blob.
      bypassCSP: true,
      // Without a permission, WebRTC uses only the default route, and this namespace has none.
      permissions: ['camera', 'microphone'],
    });
    page.setDefaultTimeout(60_000);
    page.on('pageerror', (error) => console.error(`the ${role}'s page: ${error.message}`));
    return page;
  };
  return { link, newPage };
}

/**
 * Without a GPU, painting takes CPU time from the media. The page's layout and scripts go on. HLS stays visible, because
 * its frames are timed as they are painted.
 */
export const stopPainting = (page) =>
  page.addStyleTag({ content: 'body { visibility: hidden } [data-testid=hls-video] { visibility: visible }' });

/** A transition would delay the change of visibility. */
export const saveScreenshot = (page, path) =>
  page.screenshot({ path, style: 'html body { visibility: visible } * { transition: none !important }' });
