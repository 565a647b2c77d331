// The real watcher and age monitor on a phone's network, with stand-ins for the session and the socket.
import { signal } from '@preact/signals';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { isBehind } from '../../core/frameage';
import type { ServerMessage } from '../../core/types';
import type { Subscriber } from '../../net/socket';
import { Watcher } from '../../net/whep';
import type { Channel } from '../channel';
import { delayS, frameAge, FrameAgeMonitor, isLive, judgeBid, type Screen } from '../frameage';

vi.mock('../../net/api', () => ({ Refused: class extends Error {} }));
vi.mock('../../net/origins', () => ({ elsewhere: () => undefined }));
vi.mock('../../net/mediasession', () => ({
  finalRefusal: () => undefined,
  get MediaSession() {
    return FakeSession;
  },
}));

const EDGE_CLOCK_OFFSET_MS = 777_000;
const HEALTHY = { isOnline: true, isPaused: false, isFrozen: false, hasAudio: true, reportsRtp: true, lagMs: 0 };
const never = (): Promise<never> => new Promise(() => undefined);
/** Wraps around 10 s into a test. */
const rtpAt = (now: number): number => ((now - 10_000) * 90) >>> 0;

let world: typeof HEALTHY;
let hasMapping: boolean;
let requests: number;
let sessions: FakeSession[];
let first: FakeSession;
let watcher: Watcher;
let monitor: FrameAgeMonitor;
let screen: Screen;

class FakeSession {
  name: string | undefined;
  path = '';
  isOver = false;
  hasRoute = true;
  frames = 0;
  packets = 0;
  rtp = 0;
  pc = {
    connectionState: 'connected',
    localDescription: { sdp: ' H264/90000 VP8/90000 VP9/90000 AV1/90000' },
    addTransceiver() {},
    getReceivers: () => [
      {
        track: { kind: 'video' },
        getSynchronizationSources: () => (world.reportsRtp ? [{ rtpTimestamp: this.rtp }] : []),
      },
    ],
    getStats: async () => this.receive(),
  };
  restartIce = vi.fn(async (): Promise<boolean> => (world.isOnline ? (this.hasRoute = true) : never()));
  constructor() {
    sessions.push(this);
  }
  async open(): Promise<void> {
    if (!world.isOnline) throw new TypeError('Failed to fetch');
    this.name = `v-${sessions.length}`;
  }
  async shows(): Promise<boolean> {
    return world.isOnline;
  }
  end(): void {
    this.isOver = true;
  }
  receive(): object[] {
    const isReachable = world.isOnline && this.hasRoute;
    if (isReachable && world.hasAudio) this.packets += 1;
    if (isReachable && !world.isPaused && !world.isFrozen) {
      this.frames += 1;
      this.rtp = rtpAt(performance.now() - world.lagMs);
    }
    return [
      { type: 'inbound-rtp', kind: 'video', framesDecoded: this.frames, framesReceived: this.frames },
      { type: 'inbound-rtp', kind: 'audio', packetsReceived: this.packets },
      { type: 'transport', bytesReceived: this.frames + this.packets },
    ];
  }
}

function fakeRoom(): Channel {
  let subscriber: Subscriber;
  const connection = {
    clock: { best: () => ({ offset: EDGE_CLOCK_OFFSET_MS }) },
    subscribe: (one: Subscriber) => (subscriber = one),
    release() {},
    get isGreeted() {
      return world.isOnline;
    },
    send({ media }: { media: string }) {
      const now = performance.now();
      const line = {
        rtp: rtpAt(now),
        rate: 90_000,
        s: now + EDGE_CLOCK_OFFSET_MS,
        legs_ms: [world.lagMs],
        paused: world.isPaused,
      };
      requests += 1;
      subscriber.message({ t: 'capture', media, line: hasMapping ? line : null } as ServerMessage);
    },
  };
  return { connection, feed: signal({ viewers: 50_000 }) } as unknown as Channel;
}

/** Returns the picture, then the sessions that a node has answered and that are still open. */
async function run(ms: number, change: Partial<typeof world> = {}): Promise<string> {
  Object.assign(world, change);
  await vi.advanceTimersByTimeAsync(ms);
  const open = sessions.filter(({ name, isOver }) => name && !isOver).map(({ name }) => name);
  return [watcher.picture.value, ...open].join(' ');
}

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(Math, 'random').mockReturnValue(0.999);
  vi.stubGlobal('window', { setTimeout, clearTimeout, setInterval, clearInterval });
  world = { ...HEALTHY };
  hasMapping = true;
  requests = 0;
  sessions = [];
  screen = { stream: 's1', element: { paused: false }, hls: undefined };
  watcher = new Watcher('lamp');
  watcher.expect(true);
  first = sessions[0]!;
  monitor = new FrameAgeMonitor(fakeRoom(), watcher, () => screen);
});
afterEach(() => {
  monitor.end();
  vi.restoreAllMocks();
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

it('follows a lag between two mappings', async () => {
  await run(60_000);
  expect(isLive.value).toBe(true);
  await run(1_250, { lagMs: 20_000 });
  expect([isLive.value, delayS.value]).toEqual([false, 20]);
  await run(500, { lagMs: 0 });
  expect(isLive.value).toBe(true);
});

it.each([true, false])('never calls a lagging source live after a join (RTP timestamps: %s)', async (reportsRtp) => {
  const seen: boolean[] = [];
  const stop = isLive.subscribe((value) => seen.push(value));
  await run(2_000, { lagMs: 20_000, reportsRtp });
  stop();
  expect([seen, delayS.value]).toEqual([[false], 20]);
});

it.each([
  ['frozen video', () => (world.isFrozen = true)],
  ['a paused element', () => (screen.element = { paused: true })],
  ['stalled HLS', () => (screen.hls = { frame: undefined })],
])('ages the last frame of %s, until the cover replaces it', async (_, stop) => {
  await run(5_000);
  stop();
  await run(8_000);
  expect(delayS.value).toBe(8);
  screen.element = null;
  await run(250);
  expect([isLive.value, delayS.value]).toEqual([false, undefined]);
});

it.each([
  [60_000, true],
  [60_000, false],
  [0, true],
  [0, false],
])('keeps its session through a pause for bandwidth after %d ms (audio: %s)', async (playedMs, hasAudio) => {
  await run(playedMs, { hasAudio });
  expect(await run(4_500, { isPaused: true })).toBe('limited v-1');
  expect(await run(120_000)).toBe('limited v-1');
  expect(await run(8_000, { isPaused: false, isFrozen: true })).toBe('limited v-1');
  expect(await run(500, { isFrozen: false })).toBe('playing v-1');
  expect([sessions.length, isLive.value]).toEqual([1, true]);
});

it('restarts ICE after an address change, without another offer', async () => {
  await run(5_000);
  first.hasRoute = false;
  expect(await run(1_750)).toBe('playing v-1');
  expect([sessions.length, first.restartIce.mock.calls.length]).toEqual([1, 1]);
});

it('keeps its session through an outage', async () => {
  await run(5_000);
  expect(await run(5_000, { isOnline: false })).toBe('stalled v-1');
  expect(await run(500, { isOnline: true })).toBe('playing v-1');
  expect(await run(30_000)).toBe('playing v-1');
});

it.each([
  ['hangs', never],
  ['fails', () => Promise.reject(new TypeError('Failed to fetch'))],
  ['is refused', async () => false],
])('replaces a dead node without waiting for a restart that %s', async (_, restart) => {
  await run(5_000);
  first.hasRoute = false;
  first.restartIce.mockImplementation(restart);
  expect(await run(1_800)).toBe('playing v-2');
});

it('replaces a session that an accepted restart did not cure', async () => {
  await run(5_000);
  first.hasRoute = false;
  first.restartIce.mockResolvedValue(true);
  expect(await run(5_500)).toBe('playing v-2');
  expect(first.restartIce).toHaveBeenCalledOnce();
});

it('ends a silent session when the viewer leaves', async () => {
  await run(5_000);
  await run(3_000, { isOnline: false });
  watcher.end();
  expect(await run(5_000, { isOnline: true })).toBe('idle');
});

it('dates the old frame that reappears when a stream returns', async () => {
  await run(5_000);
  await run(5_000, { isFrozen: true });
  screen = { stream: undefined, element: null, hls: undefined };
  watcher.expect(false);
  await run(20_000);
  screen = { stream: 'r1-s1', element: { paused: false }, hls: undefined };
  watcher.expect(true);
  expect(await run(5_000, { isPaused: true })).toBe('limited v-1');
  expect(delayS.value).toBe(30);
  await run(1_000, { isPaused: false, isFrozen: false });
  expect(isLive.value).toBe(true);
});

it('does not count an undated frame as current', async () => {
  hasMapping = false;
  await run(500, { lagMs: 5_000 });
  expect(isBehind(frameAge.value, 0)).toBe(true);
});

it('dates the first frame as soon as the node has a mapping', async () => {
  hasMapping = false;
  await run(500, { lagMs: 5_000 });
  hasMapping = true;
  await run(500);
  expect(delayS.value).toBe(5);
});

it.each([
  ['the node', () => (world.isPaused = true)],
  ['the viewer', () => (screen.element = { paused: true })],
])('dates a frame whose mapping arrives after %s has paused the video', async (_, pause) => {
  hasMapping = false;
  await run(500, { lagMs: 20_000 });
  pause();
  await run(2_500);
  hasMapping = true;
  await run(7_500);
  expect(delayS.value).toBe(30);
});

it.each([
  [0, 'place'],
  [5_000, 'confirm'],
])('holds a bid from the first frame until it is dated (lag: %d ms)', async (lagMs, verdict) => {
  hasMapping = false;
  expect(judgeBid(0)).toBe('place');
  screen.element = { paused: false, videoWidth: 640 };
  expect(judgeBid(0)).toBe('hold');
  await run(1_000, { lagMs });
  expect(judgeBid(0)).toBe('hold');
  hasMapping = true;
  await run(500);
  expect(judgeBid(0)).toBe(verdict);
});

it('asks for confirmation, and backs off, if no mapping arrives', async () => {
  hasMapping = false;
  await run(2_500);
  expect(judgeBid(0)).toBe('confirm');
  await run(60_000);
  expect(requests).toBeLessThan(16);
});

it('needs no confirmation after a switch from HLS', async () => {
  hasMapping = false;
  screen.hls = { frame: { capturedAt: -6_000, cause: 'hls' } };
  await run(5_000);
  expect(judgeBid(0)).toBe('confirm');
  screen.hls = undefined;
  expect(judgeBid(0)).toBe('hold');
  hasMapping = true;
  await run(500);
  expect(judgeBid(0)).toBe('place');
});
