// The fallback's I/O shell with the real watcher and HLS player, and stand-ins for the browser and the edge.
import { signal } from '@preact/signals';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Problem } from '../../core/types';
import { isBidding, startBidding } from '../../state/bidding';
import type { Channel } from '../../state/channel';
import { Overflow, type Scene } from '../../state/overflow';
import { Refused } from '../client';
import { Watcher } from '../whep';

const { post } = vi.hoisted(() => ({ post: vi.fn() }));
vi.mock('../api', async () => ({
  call: post,
  Refused: (await import('../client')).Refused,
  problemOf: (error: Refused) => error.problem,
}));
vi.mock('../origins', () => ({ origin: () => 'http://node.test', elsewhere: () => undefined }));

const [AS_SPECTATOR, AS_BIDDER] = ['/whep/lamp?fallback=hls', '/whep/lamp'];
const WITHOUT_HLS = '/whep/lamp?spectator=true';
const DELAY_MS = 4_000;
const MEDIA_ERRORS = { MEDIA_ERR_NETWORK: 2, MEDIA_ERR_DECODE: 3, MEDIA_ERR_SRC_NOT_SUPPORTED: 4 };

let isCapacityShort: boolean;
let playlistRefusal: { status: number; code: string } | undefined;
let mediaErrorCode: number | undefined;
let playlistRequests: string[];
let connections: FakeConnection[];
let scene: Scene;
let stopBidding: (() => void) | undefined;

class FakeConnection {
  iceGatheringState = 'complete';
  connectionState = 'connected';
  localDescription = { sdp: '' };
  polls = 0;
  constructor() {
    connections.push(this);
  }
  addTransceiver(): void {}
  close(): void {
    this.connectionState = 'closed';
  }
  async createOffer(): Promise<object> {
    return this.localDescription;
  }
  async setLocalDescription(): Promise<void> {}
  async setRemoteDescription(): Promise<void> {}
  async getStats(): Promise<Map<string, object>> {
    this.polls += 1;
    return new Map([
      ['video', { type: 'inbound-rtp', kind: 'video', framesDecoded: this.polls }],
      ['transport', { type: 'transport', bytesReceived: this.polls }],
    ]);
  }
}

/** Plays HLS natively, in real time from the moment that it gets a source. */
class FakeVideo extends EventTarget {
  readonly HAVE_CURRENT_DATA = 2;
  paused = false;
  frozenAt: number | undefined;
  loadedAt: number | undefined;
  skippedS = 0;
  liveEdgeS = 0;
  presentFrame: (() => void) | undefined;
  readonly seekable = { length: 1, end: (): number => this.liveEdgeS };
  set src(_url: string) {
    this.loadedAt = Date.now();
  }
  get error(): object | null {
    return this.loadedAt === undefined || mediaErrorCode === undefined
      ? null
      : { ...MEDIA_ERRORS, code: mediaErrorCode };
  }
  get readyState(): number {
    return this.loadedAt === undefined ? 0 : 4;
  }
  get currentTime(): number {
    return this.skippedS + ((this.frozenAt ?? Date.now()) - (this.loadedAt ?? 0)) / 1_000;
  }
  set currentTime(positionS: number) {
    this.skippedS += positionS - this.currentTime;
  }
  getStartDate(): Date {
    return new Date((this.loadedAt ?? NaN) - DELAY_MS);
  }
  canPlayType(): string {
    return 'maybe';
  }
  removeAttribute(): void {}
  async play(): Promise<void> {}
  load(): void {
    [this.loadedAt, this.frozenAt] = [undefined, undefined];
  }
  requestVideoFrameCallback(callback: () => void): number {
    this.presentFrame = callback;
    return 1;
  }
}

const asElement = (video: FakeVideo): HTMLVideoElement => video as unknown as HTMLVideoElement;
const busy = (cause?: string): Refused => new Refused({ status: 503, code: 'busy', title: 'Busy', cause } as Problem);
const offers = (): string[] => post.mock.calls.map(([path]) => path as string);
const openConnections = (): number => connections.filter((one) => one.connectionState !== 'closed').length;

/** A spectator who is refused as `busy`, five seconds later. */
async function overflowed(connection: { hlsBaseUrl: string } = { hlsBaseUrl: 'https://cdn.test' }) {
  const [webrtc, hls] = [new FakeVideo(), new FakeVideo()] as const;
  const watcher = new Watcher('lamp', () => !isBidding());
  watcher.expect(true);
  await vi.advanceTimersByTimeAsync(0);
  const room = {
    id: 'lamp',
    isOver: signal(false),
    feed: signal({ viewers: 1 }),
    connection: { ...connection, unixTime: () => Date.now() },
  };
  const overflow = new Overflow(room as unknown as Channel, watcher, asElement(webrtc), () => scene);
  let endPlayer: (() => void) | undefined;
  overflow.attempt.subscribe((attempt) => {
    endPlayer?.();
    endPlayer = attempt === undefined ? undefined : overflow.play(asElement(hls));
  });
  await vi.advanceTimersByTimeAsync(5_000);
  return { overflow, watcher, webrtc, hls };
}

beforeEach(() => {
  [isCapacityShort, playlistRefusal, playlistRequests, connections] = [true, undefined, [], []];
  mediaErrorCode = undefined;
  scene = { stream: 's1', isBetweenLots: false };
  vi.useFakeTimers();
  vi.spyOn(Math, 'random').mockReturnValue(0.5);
  post.mockReset().mockImplementation(async (path: string) => {
    if (isCapacityShort && path === AS_SPECTATOR) throw busy('reserved_for_bidders');
    return { headers: new Headers(), text: async () => 'v=0' };
  });
  vi.stubGlobal('fetch', async (url: string) => {
    playlistRequests.push(url);
    return { ok: !playlistRefusal, text: async () => (playlistRefusal ? JSON.stringify(playlistRefusal) : '#EXTM3U') };
  });
  vi.stubGlobal('window', { setTimeout, clearTimeout, setInterval, clearInterval });
  vi.stubGlobal('document', { hidden: false });
  vi.stubGlobal('MediaStream', Object);
  vi.stubGlobal('RTCPeerConnection', FakeConnection);
});
afterEach(() => {
  // Ends the idle period too, which would outlast the next test's fresh clock.
  vi.spyOn(performance, 'now').mockReturnValue(-Infinity);
  stopBidding?.();
  vi.restoreAllMocks();
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

it.each([
  ['https://cdn.test', 'https://cdn.test'],
  ['', 'http://node.test'],
])('plays a refused spectator HLS from base URL "%s", and shows its delay', async (hlsBaseUrl, base) => {
  const { overflow } = await overflowed({ hlsBaseUrl });
  await vi.advanceTimersByTimeAsync(60_000);
  expect([overflow.picture.value, overflow.delayS.value]).toEqual(['playing', DELAY_MS / 1_000]);
  expect(overflow.frame?.capturedAt).toBeCloseTo(performance.now() - DELAY_MS);
  expect([offers(), playlistRequests, openConnections()]).toEqual([[AS_SPECTATOR], [`${base}/hls/lamp/index.m3u8`], 0]);
});

it("retries an SFU's momentary `busy` instead of leaving WebRTC", async () => {
  isCapacityShort = false;
  for (let i = 0; i < 3; i += 1) post.mockRejectedValueOnce(busy());
  const watcher = new Watcher('lamp', () => true);
  watcher.expect(true);
  await vi.advanceTimersByTimeAsync(3_000);
  expect([offers().length, watcher.isBusy.value, watcher.picture.value]).toEqual([4, false, 'playing']);
});

it('keeps HLS for a bidder until a WebRTC frame is presented, not merely decoded', async () => {
  const { overflow, watcher, webrtc, hls } = await overflowed();
  stopBidding = startBidding();
  await vi.advanceTimersByTimeAsync(2_000);
  expect([offers(), watcher.picture.value, overflow.picture.value]).toEqual([
    [AS_SPECTATOR, AS_BIDDER],
    'playing',
    'playing',
  ]);
  webrtc.presentFrame?.();
  await vi.advanceTimersByTimeAsync(100);
  expect([overflow.picture.value, hls.readyState]).toEqual([undefined, 0]);
});

it.each([
  [true, 'playing', 0],
  [false, undefined, 1],
])('probes once for an idle bidder between lots (capacity short: %s)', async (isShort, picture, sessions) => {
  const { overflow, webrtc } = await overflowed();
  stopBidding = startBidding();
  await vi.advanceTimersByTimeAsync(2_000);
  webrtc.presentFrame?.();
  stopBidding();
  [isCapacityShort, scene.isBetweenLots] = [isShort, true];
  await vi.advanceTimersByTimeAsync(119_000);
  expect([offers().length, overflow.picture.value]).toEqual([2, undefined]);
  await vi.advanceTimersByTimeAsync(60_000);
  expect([offers(), overflow.picture.value, openConnections()]).toEqual([
    [AS_SPECTATOR, AS_BIDDER, AS_SPECTATOR],
    picture,
    sessions,
  ]);
});

it('resumes after a stall and the 404s of a failover', async () => {
  const { overflow, hls } = await overflowed();
  [hls.frozenAt, playlistRefusal] = [Date.now(), { status: 404, code: 'not_found' }];
  await vi.advanceTimersByTimeAsync(7_600);
  expect(overflow.picture.value).toBe('stalled');
  expect(playlistRequests.length).toBeGreaterThan(1);
  playlistRefusal = undefined;
  await vi.advanceTimersByTimeAsync(6_000);
  expect([overflow.picture.value, offers()]).toEqual(['playing', [AS_SPECTATOR]]);
});

it('does not reload a paused player, and skips to the live edge when it resumes', async () => {
  const { hls } = await overflowed();
  Object.assign(hls, { paused: true, frozenAt: Date.now(), liveEdgeS: 300 });
  await vi.advanceTimersByTimeAsync(60_000);
  Object.assign(hls, { paused: false, frozenAt: undefined });
  await vi.advanceTimersByTimeAsync(100);
  expect([playlistRequests.length, Math.round(hls.currentTime)]).toEqual([1, 300]);
});

it('returns to WebRTC without the spectator mark for a VP8 stream', async () => {
  playlistRefusal = { status: 409, code: 'unsupported_codec' };
  const { overflow, watcher } = await overflowed({ hlsBaseUrl: '' });
  expect([offers(), watcher.picture.value, overflow.picture.value, playlistRequests.length]).toEqual([
    [AS_SPECTATOR, WITHOUT_HLS],
    'playing',
    undefined,
    1,
  ]);
});

it.each([
  ['MEDIA_ERR_SRC_NOT_SUPPORTED', [AS_SPECTATOR, WITHOUT_HLS]],
  ['MEDIA_ERR_DECODE', [AS_SPECTATOR, WITHOUT_HLS]],
  ['MEDIA_ERR_NETWORK', [AS_SPECTATOR]],
] as const)('after %s from a native player without a frame, has offered %j', async (name, expected) => {
  mediaErrorCode = MEDIA_ERRORS[name];
  await overflowed();
  expect(offers()).toEqual(expected);
});

it('reloads a native player that fails to decode after it has played', async () => {
  const { overflow } = await overflowed();
  mediaErrorCode = MEDIA_ERRORS.MEDIA_ERR_DECODE;
  await vi.advanceTimersByTimeAsync(200);
  mediaErrorCode = undefined;
  await vi.advanceTimersByTimeAsync(3_000);
  expect([overflow.picture.value, offers(), playlistRequests.length]).toEqual(['playing', [AS_SPECTATOR], 2]);
});

it.each([
  ['not_found', WITHOUT_HLS],
  ['unavailable', WITHOUT_HLS],
  ['busy', WITHOUT_HLS],
])('after a lasting `%s` for the playlist, offers %s', async (code, offer) => {
  playlistRefusal = { status: 503, code };
  await overflowed();
  await vi.advanceTimersByTimeAsync(11_000);
  expect(offers()).toEqual([AS_SPECTATOR, offer]);
});

it('backs off while a spectator without HLS is refused, and offers at once for a bid', async () => {
  playlistRefusal = { status: 503, code: 'busy' };
  post.mockRejectedValue(busy('reserved_for_bidders'));
  await overflowed();
  await vi.advanceTimersByTimeAsync(40_000);
  expect(offers()).toEqual([AS_SPECTATOR, ...Array<string>(4).fill(WITHOUT_HLS)]);
  stopBidding = startBidding();
  await vi.advanceTimersByTimeAsync(200);
  expect(offers().at(-1)).toBe(AS_BIDDER);
});

it('returns to WebRTC if the fallback cannot be downloaded', async () => {
  const watcher = new Watcher('lamp', () => true);
  watcher.expect(true);
  await vi.advanceTimersByTimeAsync(10_000);
  expect([offers(), watcher.isBusy.value]).toEqual([[AS_SPECTATOR], true]);
  watcher.forgoHls();
  await vi.advanceTimersByTimeAsync(1_000);
  expect([offers(), watcher.picture.value]).toEqual([[AS_SPECTATOR, WITHOUT_HLS], 'playing']);
});

it.each([
  [undefined, 'playing'],
  [{ status: 409, code: 'unsupported_codec' }, 'unsupported'],
])('without WebRTC, and with the playlist refused as %o, a bidder sees `%s`', async (refusal, picture) => {
  for (const name of ['RTCPeerConnection', 'MediaStream']) vi.stubGlobal(name, undefined);
  [playlistRefusal, stopBidding] = [refusal, startBidding()];
  const { overflow } = await overflowed();
  await vi.advanceTimersByTimeAsync(60_000);
  expect([overflow.picture.value, offers(), playlistRequests.length]).toEqual([picture, [], 1]);
});

it("plays a stream's last seconds before it reports that there is none", async () => {
  const { overflow } = await overflowed();
  scene.stream = undefined;
  await vi.advanceTimersByTimeAsync(DELAY_MS - 500);
  expect(overflow.picture.value).toBe('playing');
  await vi.advanceTimersByTimeAsync(1_000);
  expect(overflow.picture.value).toBe('waiting');
});
