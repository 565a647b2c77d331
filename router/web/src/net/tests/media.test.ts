// The viewer's and the seller's liveness checks, with the statistics of Firefox ESR 153 (unused fields omitted).
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { bytesIn } from '../../core/stats';
import { Refused } from '../client';
import { Watcher } from '../whep';
import { Broadcaster } from '../whip';
import type { Problem } from '../../core/types';

const { post } = vi.hoisted(() => ({ post: vi.fn() }));
vi.mock('../api', async () => ({ call: post, Refused: (await import('../client')).Refused }));
vi.mock('../origins', () => ({ origin: () => 'http://node.test', elsewhere: () => undefined }));

const TRANSPORT = { id: '6f4e9a16', type: 'transport', dtlsState: 'connected', iceState: 'connected', selectedCandidatePairId: '9e3203f7' };
const SELECTED = { id: '9e3203f7', type: 'candidate-pair', bytesReceived: 13_570, nominated: true, selected: true, state: 'succeeded' };
const CANCELLED = { id: '3bddfa88', type: 'candidate-pair', bytesReceived: 0, nominated: false, selected: false, state: 'cancelled' };
const INBOUND = {
  id: '26c0d31', type: 'inbound-rtp', kind: 'video', bytesReceived: 2_017, frameHeight: 240, frameWidth: 320, framesDecoded: 2,
  framesDropped: 1, jitterBufferDelay: 0.052702, jitterBufferEmittedCount: 3,
};
const OUTBOUND = { id: 'd17a8657', type: 'outbound-rtp', kind: 'video', bytesSent: 7_722, frameHeight: 240, frameWidth: 320, framesPerSecond: 9 };

const report = (...rows: { id: string; type: string; [field: string]: unknown }[]) => new Map(rows.map((row) => [row.id, row]));

let connections: FakeConnection[];
let nodeIsUp: boolean;

/** Connects at once. Its counters grow with each `getStats` call while the node is up. */
class FakeConnection {
  iceGatheringState = 'complete';
  connectionState = 'new';
  onconnectionstatechange = () => undefined;
  polls = 0;
  constructor() { connections.push(this); }
  addTransceiver() {}
  close() {}
  async setLocalDescription() {}
  async setRemoteDescription() {
    this.connectionState = 'connected';
    this.onconnectionstatechange();
  }
  async getStats() {
    if (nodeIsUp) this.polls += 1;
    return report({ ...INBOUND, framesDecoded: this.polls }, OUTBOUND, { ...SELECTED, bytesReceived: 500 * this.polls }, CANCELLED, TRANSPORT);
  }
}

beforeEach(() => {
  connections = [];
  nodeIsUp = true;
  vi.useFakeTimers();
  post.mockReset().mockImplementation(async () => new Response('v=0'));
  const media = { getTracks: () => [], getVideoTracks: () => [] };
  vi.stubGlobal('window', { setTimeout, clearTimeout, addEventListener: () => undefined });
  vi.stubGlobal('navigator', { mediaDevices: { getUserMedia: async () => media } });
  vi.stubGlobal('MediaStream', Object);
  vi.stubGlobal('RTCPeerConnection', FakeConnection);
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

it('counts received bytes once, whether the browser reports them per transport or per candidate pair', () => {
  expect(bytesIn(report(INBOUND, SELECTED, CANCELLED, TRANSPORT))).toBe(13_570);
  expect(bytesIn(report(INBOUND, SELECTED, CANCELLED))).toBe(13_570);
  expect(bytesIn(report(INBOUND, SELECTED, { ...TRANSPORT, bytesReceived: 14_000 }))).toBe(14_000);
  expect(bytesIn(report())).toBe(0);
});

it('keeps counting when another candidate pair is selected', () => {
  const switched = report({ ...SELECTED, selected: false }, { ...CANCELLED, selected: true, state: 'succeeded', bytesReceived: 30 });
  expect(bytesIn(switched)).toBe(13_600);
});

it('keeps a viewer in one session until the node goes silent', async () => {
  const watcher = new Watcher('lamp');
  watcher.expect(true);
  await vi.advanceTimersByTimeAsync(20_000);
  expect([connections.length, watcher.picture.value]).toEqual([1, 'playing']);
  expect(watcher.stats.value).toEqual({ frames: 80, dropped: 1, width: 320, height: 240, delayMs: 18 });
  nodeIsUp = false;
  await vi.advanceTimersByTimeAsync(2_000);
  expect(connections).toHaveLength(2);
});

it('keeps a seller in one session until the node goes silent', async () => {
  const broadcaster = new Broadcaster('lamp');
  await broadcaster.start('camera', 'Lamp');
  await vi.advanceTimersByTimeAsync(20_000);
  expect([connections.length, broadcaster.onAir.value]).toEqual([1, 'live']);
  expect(broadcaster.stats.value).toMatchObject({ width: 320, height: 240, fps: 9 });
  nodeIsUp = false;
  await vi.advanceTimersByTimeAsync(3_000);
  expect(connections).toHaveLength(2);
});

it('reports a codec that the browser lacks, and plays once the seller changes it', async () => {
  post.mockRejectedValueOnce(new Refused({ status: 400, code: 'bad_request', title: 'Bad request' } as Problem));
  const watcher = new Watcher('lamp');
  watcher.expect(true);
  await vi.advanceTimersByTimeAsync(10_000);
  expect([connections.length, watcher.picture.value]).toEqual([1, 'unsupported']);
  await vi.advanceTimersByTimeAsync(10_000);
  expect([connections.length, watcher.picture.value]).toEqual([2, 'playing']);
});

it.each([
  ['camera', false, undefined, 'insecure'],
  ['screen', false, undefined, 'insecure'],
  ['screen', true, {}, 'noScreen'],
  ['camera', true, { getUserMedia: () => Promise.reject(new Error('NotAllowedError')) }, 'denied'],
] as const)('names the cause when the %s is unavailable (secure context: %s, devices: %o)', async (source, isSecureContext, mediaDevices, state) => {
  Object.assign(window, { isSecureContext });
  vi.stubGlobal('navigator', { mediaDevices });
  const broadcaster = new Broadcaster('lamp');
  await broadcaster.start(source, 'Lamp');
  expect(broadcaster.onAir.value).toBe(state);
});
