// Sound in step with the picture, as a browser plays them. The seller's camera claps each second: a white picture and a beep at
// once. Two viewers write down when they see it and when they hear it. To one of them sound comes later than pictures do, so its
// browser has to hold pictures back: by how much it knows from the node's sender reports alone.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { startCluster } from './lib/cluster.mjs';
import * as b from './lib/browser.mjs';
import * as act from './lib/people.mjs';
import { through } from './lib/wire.mjs';

/** Sound that is earlier or later than this is noticed (ITU-R BT.1359). */
const EARLY_MS = 45;
const LATE_MS = 125;
/** By how much sound comes later than pictures, for each viewer. */
const LINES = [0, 200];
/** A browser brings them in step by and by: of so many claps the last ones are judged. */
const CLAPS = 35;
const JUDGED = 11;
let cluster;
let chrome;

before(async () => { [chrome, cluster] = await Promise.all([b.launch(), startCluster('sound')]); }, { timeout: 90_000 });
afterEach((t) => b.wreckage(t));
after(async () => { await cluster?.stop(); await chrome?.close(); });

/** In the seller's page: a camera that claps. The white and the beep leave it within 10 ms of each other. */
function clap() {
  navigator.mediaDevices.getUserMedia = async () => {
    const canvas = Object.assign(document.createElement('canvas'), { width: 320, height: 180 });
    const pen = canvas.getContext('2d');
    const context = new AudioContext();
    const [tone, gain, out] = [context.createOscillator(), context.createGain(), context.createMediaStreamDestination()];
    tone.connect(gain).connect(out);
    tone.start();
    setInterval(() => {
      const isOn = Date.now() % 1_000 < 120;
      gain.gain.value = isOn ? 0.5 : 0;
      pen.fillStyle = isOn ? '#fff' : '#000';
      pen.fillRect(0, 0, canvas.width, canvas.height);
    }, 40);
    return new MediaStream([...canvas.captureStream().getTracks(), ...out.stream.getTracks()]);
  };
}

/**
 * In a viewer's page: when each clap is seen, and when it is heard. With each frame the last third of a second is listened to: it is on
 * its way to the loudspeaker still, and the browser tells for how long.
 */
function writeDownClaps() {
  const video = document.querySelector('[data-testid=video]');
  const pen = Object.assign(document.createElement('canvas'), { width: 1, height: 1 }).getContext('2d', { willReadFrequently: true });
  const context = new AudioContext();
  const ear = new AnalyserNode(context, { fftSize: 16_384 });
  context.createMediaStreamSource(video.srcObject).connect(ear);
  const sound = new Float32Array(ear.fftSize);
  window.__seen = [];
  window.__heard = [];
  /** Once a clap: it lasts for some frames. */
  const note = (claps, at) => at - (claps.at(-1) ?? 0) > 500 && claps.push(at);
  const next = (_, { expectedDisplayTime }) => {
    ear.getFloatTimeDomainData(sound);
    const now = performance.now() + context.outputLatency * 1_000;
    const first = sound.findIndex((sample) => Math.abs(sample) > 0.1);
    if (first > 0) note(window.__heard, now - ((sound.length - first) * 1_000) / context.sampleRate);
    pen.drawImage(video, 0, 0, 1, 1);
    if (pen.getImageData(0, 0, 1, 1).data[0] > 127) note(window.__seen, expectedDisplayTime);
    video.requestVideoFrameCallback(next);
  };
  video.requestVideoFrameCallback(next);
}

test('a clap is heard when it is seen', { timeout: 120_000 }, async (t) => {
  const seller = await b.person(chrome, { width: 800, height: 600 });
  await seller.page.addInitScript(clap);
  const auction = await act.create(cluster, seller, { title: 'Singing bowl', seconds: 120 });
  await act.onAir(seller, 'camera');
  await act.start(seller);
  const found = await Promise.all(LINES.map(async (late) => {
    const viewer = await b.person(chrome);
    const wire = await through(viewer, ({ ssrc }, { pairs: [pictures] }) => (Object.values(pictures).includes(ssrc) ? 0 : late));
    await act.enter(cluster, viewer, act.node(cluster, 3), auction, 'Lea');
    await viewer.page.getByRole('button', { name: 'Unmute' }).click();
    await viewer.page.waitForFunction(() => document.querySelector('[data-testid=video]').videoWidth > 0);
    await viewer.page.evaluate(writeDownClaps);
    await viewer.page.waitForFunction((n) => Math.min(window.__seen.length, window.__heard.length) > n, CLAPS, { timeout: 60_000 });
    const { seen, heard } = await viewer.page.evaluate(() => ({ seen: window.__seen, heard: window.__heard }));
    assert.deepEqual(viewer.errors, []);
    await viewer.context.close();
    wire.end();
    const nearest = (at) => heard.map((other) => other - at).reduce((a, c) => (Math.abs(c) < Math.abs(a) ? c : a));
    const apart = seen.slice(0, CLAPS).map((at) => Math.round(nearest(at)));
    return { late, apart, median: apart.slice(-JUDGED).toSorted((x, y) => x - y)[(JUDGED - 1) / 2] };
  }));
  for (const { late, apart, median } of found) t.diagnostic(`sound comes ${late} ms later than pictures, and is heard after ${median} ms; each clap: ${apart.join(' ')}`);
  for (const { late, median } of found) {
    assert.ok(median > -EARLY_MS && median < LATE_MS, `where sound comes ${late} ms later it is heard ${median} ms after it is seen`);
  }
  assert.deepEqual(seller.errors, []);
  await seller.context.close();
});

/** In the seller's page: a camera with a tone on the left channel only, sent in stereo as an encoder such as OBS does. */
function leftTone() {
  const open = navigator.mediaDevices.getUserMedia.bind(navigator.mediaDevices);
  navigator.mediaDevices.getUserMedia = async () => {
    const context = new AudioContext();
    const [tone, out] = [context.createOscillator(), context.createMediaStreamDestination()];
    tone.connect(new StereoPannerNode(context, { pan: -1 })).connect(out);
    tone.start();
    return new MediaStream([...(await open({ video: { width: 320, frameRate: 5 } })).getTracks(), ...out.stream.getTracks()]);
  };
  const accept = RTCPeerConnection.prototype.setRemoteDescription;
  RTCPeerConnection.prototype.setRemoteDescription = function inStereo({ type, sdp }) {
    return accept.call(this, { type, sdp: sdp.replace('useinbandfec=1', '$&;stereo=1') });
  };
}

/** In a viewer's page: the peak level of the left and right channel, once the tone is audible. */
async function channelPeaks() {
  const context = new AudioContext();
  const splitter = new ChannelSplitterNode(context, { numberOfOutputs: 2 });
  context.createMediaStreamSource(document.querySelector('[data-testid=video]').srcObject).connect(splitter);
  const meters = [0, 1].map((channel) => splitter.connect(new AnalyserNode(context), channel));
  const samples = new Float32Array(meters[0].fftSize);
  for (;;) {
    await new Promise(requestAnimationFrame);
    const peaks = meters.map((meter) => {
      meter.getFloatTimeDomainData(samples);
      return Math.max(...samples);
    });
    if (peaks[0] > 0.3) return peaks;
  }
}

test('stereo is played in stereo', { timeout: 60_000 }, async () => {
  const [seller, viewer] = [await b.person(chrome), await b.person(chrome)];
  await seller.page.addInitScript(leftTone);
  const auction = await act.create(cluster, seller, { title: 'Wind chime', seconds: 120 });
  await act.onAir(seller, 'camera');
  await act.start(seller);
  await viewer.page.goto(`${cluster.base(act.node(cluster, 3))}/a/${auction.id}`);
  await viewer.page.getByRole('button', { name: 'Unmute' }).click();
  await viewer.page.waitForFunction(() => document.querySelector('[data-testid=video]').videoWidth > 0);
  const [left, right] = await viewer.page.evaluate(channelPeaks);
  assert.ok(right < left / 4, `left ${left}, right ${right}`);
  await Promise.all([seller, viewer].map(({ context }) => context.close()));
});
