// A seller on a phone keeps one session through a dead camera, a call and a change of address.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import * as b from './lib/browser.mjs';
import { startCluster } from './lib/cluster.mjs';
import { eventually } from './lib/eventually.mjs';
import { watchPeers } from './lib/peers.mjs';
import * as act from './lib/people.mjs';
import { wall } from './lib/wall.mjs';

let cluster;
let chrome;

before(
  async () => {
    chrome = await b.launch();
    cluster = await startCluster('interruptions');
  },
  { timeout: 120_000 },
);
afterEach((t) => b.wreckage(t));
after(async () => {
  await chrome?.close();
  await cluster?.stop();
  wall();
});

/** Runs in the page: an upright camera that can die without an event, and devices that another app can hold. */
function installPhone() {
  const open = navigator.mediaDevices.getUserMedia.bind(navigator.mediaDevices);
  const phone = { isBusy: false, refusals: 0 };
  window.phone = phone;
  navigator.mediaDevices.getUserMedia = async ({ audio, video }) => {
    if (phone.isBusy) {
      phone.refusals += 1;
      throw new DOMException('The device is in use', 'NotReadableError');
    }
    const media = audio ? await open({ audio }) : new MediaStream();
    if (audio) [phone.microphone] = media.getTracks();
    if (!video) return media;
    const canvas = Object.assign(document.createElement('canvas'), { width: 360, height: 640 });
    const pen = canvas.getContext('2d');
    clearInterval(phone.frameTimer);
    phone.frameTimer = setInterval(() => {
      pen.fillStyle = `hsl(${performance.now() / 20} 40% 30%)`;
      pen.fillRect(0, 0, canvas.width, canvas.height);
    }, 100);
    [phone.camera] = canvas.captureStream().getTracks();
    media.addTrack(phone.camera);
    return media;
  };
}

const connection = (page) =>
  page.evaluate(async () => {
    const pc = window['__connections'].at(-1);
    const rows = [...(await pc.getStats()).values()];
    const sender = (kind) => pc.getTransceivers().find(({ receiver }) => receiver.track.kind === kind).sender;
    return {
      sessions: window['__connections'].length,
      ufrag: /ice-ufrag:(\S+)/.exec(pc.currentLocalDescription?.sdp)?.[1],
      ports: rows.filter(({ type }) => type === 'local-candidate').map(({ port }) => port),
      layers: sender('video')
        .getParameters()
        .encodings.map(({ rid, scalabilityMode }) => `${rid} ${scalabilityMode}`),
      audioCodec: sender('audio').getParameters().codecs[0]?.mimeType,
      microphone: { state: sender('audio').track.readyState, enabled: sender('audio').track.enabled },
    };
  });

const streamIs = (page, state) => page.waitForSelector(`${b.at('console')}[data-stream=${state}]`);

async function isLive(page, viewer) {
  await page.waitForSelector('.air-state .badge.live');
  await page.waitForSelector('[data-stopped]', { state: 'detached' });
  // The count starts again with each new stream.
  let least = Infinity;
  await eventually(
    'the viewer decodes new frames',
    () => b.frames(viewer.page),
    (frames) => {
      least = Math.min(least, frames);
      return frames > least + 20;
    },
  );
}

async function cameraDies(page) {
  await page.evaluate(() => {
    window.phone.isBusy = true;
    clearInterval(window.phone.frameTimer);
  });
  await page.waitForSelector('[data-air=noFrames] [data-stopped=video]');
  assert.equal(await page.textContent('.air-state'), 'No video');
  await streamIs(page, 'down');
  assert.match(await page.textContent(b.at('audience')), /your microphone is still on/);
  await b.shot(page, 'interruptions-dead-camera');
  await page.click(b.at('reopen'));
  await page.waitForFunction(() => window.phone.refusals >= 2);
  await page.evaluate(() => (window.phone.isBusy = false));
}

/** The camera keeps delivering frames while it is muted, as a browser that sends black ones does. */
async function takesCall(page) {
  await page.click(b.at('mute'));
  await page.evaluate(() => {
    Object.defineProperty(document, 'hidden', { value: true, configurable: true });
    Object.defineProperty(window.phone.camera, 'muted', { value: true });
    window.phone.microphone.stop();
  });
  await page.waitForSelector('[data-air=noFrames]');
  await streamIs(page, 'down');
  await page.evaluate(() => delete document.hidden);
}

/** The browser reports a new network, and then the sockets of the old one stop working. */
async function changesAddress(page) {
  const { ports, ufrag } = await connection(page);
  await page.evaluate(() => window.dispatchEvent(new Event('online')));
  await eventually(
    'ICE has restarted',
    () => connection(page),
    (now) => now.ufrag !== ufrag,
  );
  wall(...ports.flatMap((port) => [`th sport ${port} drop`, `th dport ${port} drop`]));
}

test('the studio recovers from a dead camera, a call and a new address', { timeout: 300_000 }, async () => {
  const seller = await b.person(chrome, { width: 390, height: 800 });
  const viewer = await b.person(chrome, { width: 390, height: 800 });
  const { page } = seller;
  const devtools = await seller.context.newCDPSession(page);
  await devtools.send('Emulation.setTouchEmulationEnabled', { enabled: true });
  await watchPeers(seller);
  await page.addInitScript(installPhone);
  const auction = await act.create(cluster, seller, { title: 'Brass lamp', seconds: 600 });
  await act.onAir(seller, 'camera');
  await act.start(seller);
  await viewer.page.goto(`${cluster.base(act.node(cluster, 1))}/a/${auction.id}`);
  await viewer.page.waitForSelector(b.at('video'));
  await isLive(page, viewer);
  const first = await connection(page);
  assert.deepEqual(first.layers, ['h L1T2', 'f L1T2']);
  assert.equal(first.audioCodec, 'audio/red');

  for (const [name, interrupt] of Object.entries({ camera: cameraDies, call: takesCall, address: changesAddress })) {
    await interrupt(page);
    await isLive(page, viewer);
    assert.equal((await connection(page)).sessions, first.sessions, `${name}: the session is kept`);
    await b.shot(page, `interruptions-${name}-recovered`);
  }
  const { microphone } = await connection(page);
  assert.deepEqual(microphone, { state: 'live', enabled: false }, 'the reopened microphone is still muted');
  assert.deepEqual([seller.errors, viewer.errors], [[], []]);
});
