// The viewer's and the seller's liveness checks, with the statistics of Firefox ESR 153 (unused fields omitted).
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { bytesIn } from '../../core/stats';
import { Refused } from '../client';
import { Watcher } from '../whep';
import { Broadcaster } from '../whip';
import type { Problem } from '../../core/types';

const { post } = vi.hoisted(() => ({ post: vi.fn() }));
vi.mock('../api', async () => ({ call: post, Refused: (await import('../client')).Refused }));
vi.mock('../origins', () => ({
  origin: () => 'http://node.test',
  everywhere: () => ['http://node.test'],
  elsewhere: () => undefined,
}));

const TRANSPORT = {
  id: '6f4e9a16',
  type: 'transport',
  dtlsState: 'connected',
  iceState: 'connected',
  selectedCandidatePairId: '9e3203f7',
};
const SELECTED = {
  id: '9e3203f7',
  type: 'candidate-pair',
  bytesReceived: 13_570,
  nominated: true,
  selected: true,
  state: 'succeeded',
};
const CANCELLED = {
  id: '3bddfa88',
  type: 'candidate-pair',
  bytesReceived: 0,
  nominated: false,
  selected: false,
  state: 'cancelled',
};
const INBOUND = {
  id: '26c0d31',
  type: 'inbound-rtp',
  kind: 'video',
  bytesReceived: 2_017,
  frameHeight: 240,
  frameWidth: 320,
  framesDecoded: 2,
  framesDropped: 1,
  jitterBufferDelay: 0.052702,
  jitterBufferEmittedCount: 3,
};
const OUTBOUND = {
  id: 'd17a8657',
  type: 'outbound-rtp',
  kind: 'video',
  bytesSent: 7_722,
  frameHeight: 240,
  frameWidth: 320,
  framesPerSecond: 9,
};

const report = (...rows: { id: string; type: string; [field: string]: unknown }[]) =>
  new Map(rows.map((row) => [row.id, row]));

let offeredCodecs: string[];
let connections: FakeConnection[];
let nodeIsUp: boolean;
/** What the node sends to viewers, and whether the browser can decode the video. */
let stream: { video: boolean; audio: boolean; decodable: boolean };

/** Connects at once. Its counters grow with each `getStats` call while the node is up. */
class FakeConnection {
  iceGatheringState = 'complete';
  connectionState = 'new';
  onconnectionstatechange = () => undefined;
  localDescription = { sdp: offeredCodecs.map((codec) => `a=rtpmap:96 ${codec}/90000`).join('\r\n') };
  polls = 0;
  counters = { framesReceived: 0, framesDecoded: 0, packetsReceived: 0 };
  constructor() {
    connections.push(this);
  }
  addTransceiver() {}
  getReceivers() {
    return [];
  }
  getSenders() {
    return [];
  }
  getTransceivers() {
    return [];
  }
  close() {
    this.connectionState = 'closed';
  }
  async createOffer() {
    return { type: 'offer', sdp: this.localDescription.sdp };
  }
  async setLocalDescription() {}
  async setRemoteDescription() {
    this.connectionState = 'connected';
    this.onconnectionstatechange();
  }
  async getStats() {
    if (nodeIsUp && (stream.video || stream.audio)) {
      this.polls += 1;
      this.counters.framesReceived += Number(stream.video);
      this.counters.framesDecoded += Number(stream.video && stream.decodable);
      this.counters.packetsReceived += Number(stream.audio);
    }
    const { packetsReceived, ...frames } = this.counters;
    const audio = { id: '51c7a0be', type: 'inbound-rtp', kind: 'audio', packetsReceived };
    return report(
      { ...INBOUND, ...frames },
      audio,
      { ...OUTBOUND, framesSent: this.polls },
      { ...SELECTED, bytesReceived: 500 * this.polls },
      CANCELLED,
      TRANSPORT,
    );
  }
}

beforeEach(() => {
  connections = [];
  nodeIsUp = true;
  stream = { video: true, audio: false, decodable: true };
  offeredCodecs = ['H264', 'VP8', 'VP9', 'AV1'];
  vi.useFakeTimers();
  post.mockReset().mockImplementation(async () => new Response('v=0', { headers: { Location: '/media/v-1' } }));
  vi.stubGlobal('fetch', async () => new Response(null, { status: nodeIsUp ? 204 : 502 }));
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
  const switched = report(
    { ...SELECTED, selected: false },
    { ...CANCELLED, selected: true, state: 'succeeded', bytesReceived: 30 },
  );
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
] as const)(
  'names the cause when the %s is unavailable (secure context: %s, devices: %o)',
  async (source, isSecureContext, mediaDevices, state) => {
    Object.assign(window, { isSecureContext });
    vi.stubGlobal('navigator', { mediaDevices });
    const broadcaster = new Broadcaster('lamp');
    await broadcaster.start(source, 'Lamp');
    expect(broadcaster.onAir.value).toBe(state);
  },
);

it.each([
  ['NotFoundError', undefined, 'preview'],
  ['NotReadableError', undefined, 'preview'],
  ['NotFoundError', 'NotFoundError', 'noCamera'],
  ['NotFoundError', 'NotAllowedError', 'denied'],
  ['NotAllowedError', undefined, 'denied'],
])('after %s with a microphone and %s without one, the camera is: %s', async (withAudio, withoutAudio, state) => {
  const getUserMedia = async ({ audio }: MediaStreamConstraints) => {
    const failure = audio ? withAudio : withoutAudio;
    if (failure) throw new DOMException('', failure);
    return { getTracks: () => [], getVideoTracks: () => [] };
  };
  Object.assign(window, { isSecureContext: true });
  vi.stubGlobal('navigator', { mediaDevices: { getUserMedia } });
  const broadcaster = new Broadcaster('lamp');
  await broadcaster.open('camera', 'Lamp');
  expect(broadcaster.onAir.value).toBe(state);
});

it('does not publish a preview when an abandoned start gets its permission late', async () => {
  const media = { getTracks: () => [], getVideoTracks: () => [] };
  let grant: (granted: typeof media) => void;
  const getUserMedia = vi
    .fn()
    .mockReturnValueOnce(
      new Promise((resolve) => {
        grant = resolve;
      }),
    )
    .mockResolvedValue(media);
  vi.stubGlobal('navigator', { mediaDevices: { getUserMedia } });
  const broadcaster = new Broadcaster('lamp');
  const abandoned = broadcaster.start('camera', 'Lamp');
  await broadcaster.open('camera', 'Lamp');
  grant!(media);
  await abandoned;
  expect([connections.length, broadcaster.onAir.value]).toEqual([0, 'preview']);
});

it('returns to the previous camera if the chosen one cannot be opened', async () => {
  const [front, reopened] = [1, 2].map(() => ({
    kind: 'video',
    stop: vi.fn(),
    getSettings: () => ({ deviceId: 'front' }),
  }));
  class FakeStream {
    constructor(readonly tracks: unknown[]) {}
    getTracks() {
      return this.tracks;
    }
    getVideoTracks() {
      return this.tracks;
    }
  }
  const getUserMedia = vi
    .fn()
    .mockResolvedValueOnce(new FakeStream([front]))
    .mockRejectedValueOnce(new Error('NotReadableError'))
    .mockResolvedValueOnce(new FakeStream([reopened]));
  vi.stubGlobal('navigator', { mediaDevices: { getUserMedia } });
  vi.stubGlobal('MediaStream', FakeStream);
  const broadcaster = new Broadcaster('lamp');
  await broadcaster.open('camera', 'Lamp');
  expect(await broadcaster.switchDevice('video', { deviceId: 'busy' })).toBe(false);
  expect(getUserMedia.mock.lastCall?.[0].video.deviceId).toEqual({ exact: 'front' });
  expect(broadcaster.preview.value?.getTracks()[0]).toBe(reopened);
});

function watch(sent: Partial<typeof stream>): Watcher {
  Object.assign(stream, sent);
  const watcher = new Watcher('lamp');
  watcher.expect(true);
  return watcher;
}

async function stateAfter(ms: number, watcher: Watcher): Promise<[sessions: number, picture: string]> {
  await vi.advanceTimersByTimeAsync(ms);
  return [connections.length, watcher.picture.value];
}

it('keeps one session for an audio-only stream, and replaces it as soon as the node goes silent', async () => {
  const watcher = watch({ video: false, audio: true });
  expect(await stateAfter(60_000, watcher)).toEqual([1, 'audio']);
  nodeIsUp = false;
  expect(await stateAfter(2_000, watcher)).toEqual([2, 'stalled']);
});

it('hands an audio-only stream over to another node', async () => {
  const watcher = watch({ video: false, audio: true });
  await vi.advanceTimersByTimeAsync(5_000);
  await watcher.move();
  expect(await stateAfter(20_000, watcher)).toEqual([2, 'audio']);
  expect(connections.map((one) => one.connectionState)).toEqual(['closed', 'connected']);
});

it.each([
  [true, 'audio'],
  [false, 'connecting'],
])('waits 10 s for the first keyframe in one session (audio: %s)', async (audio, meanwhile) => {
  const watcher = watch({ video: false, audio });
  expect(await stateAfter(10_000, watcher)).toEqual([1, meanwhile]);
  stream.video = true;
  expect(await stateAfter(20_000, watcher)).toEqual([1, 'playing']);
});

it('waits 10 s for a keyframe after packet loss', async () => {
  const watcher = watch({});
  await vi.advanceTimersByTimeAsync(5_000);
  stream.decodable = false;
  expect(await stateAfter(10_000, watcher)).toEqual([1, 'stalled']);
  stream.decodable = true;
  expect(await stateAfter(1_000, watcher)).toEqual([1, 'playing']);
});

it.each([
  [0, 4_600],
  [6_000, 2_600],
])('leaves a node that dies %d ms into the wait for a keyframe within %d ms', async (diesAt, within) => {
  const watcher = watch({ video: false });
  expect(await stateAfter(diesAt, watcher)).toEqual([1, 'connecting']);
  nodeIsUp = false;
  expect(await stateAfter(within, watcher)).toEqual([2, 'connecting']);
});

it('leaves a live node that sends no media', async () => {
  expect(await stateAfter(13_000, watch({ video: false }))).toEqual([2, 'connecting']);
});

it('reports video that arrives but never decodes', async () => {
  expect(await stateAfter(17_000, watch({ audio: true, decodable: false }))).toEqual([1, 'unsupported']);
});

it.each([
  [true, 'unsupported'],
  [false, 'audio'],
])('tells a missing codec from an audio-only stream with one more offer (refused: %s)', async (isRefused, picture) => {
  offeredCodecs = ['VP8'];
  const watcher = watch({ video: false, audio: true });
  await vi.advanceTimersByTimeAsync(1_000);
  if (isRefused)
    post.mockRejectedValueOnce(new Refused({ status: 400, code: 'bad_request', title: 'Bad request' } as Problem));
  expect(await stateAfter(15_000, watcher)).toEqual([2, picture]);
  expect(connections.map((one) => one.connectionState)).toEqual([isRefused ? 'closed' : 'connected', 'closed']);
});
