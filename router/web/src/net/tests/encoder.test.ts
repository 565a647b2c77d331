// A publishing page pauses the layers that the origin reports as unwatched, and resumes them when in doubt.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { MediaSession } from '../mediasession';
import { Broadcaster } from '../whip';

const { call } = vi.hoisted(() => ({ call: vi.fn() }));
vi.mock('../api', async () => ({ call, Refused: (await import('../client')).Refused }));
vi.mock('../origins', () => ({
  origin: () => 'http://node.test',
  everywhere: () => ['http://node.test'],
  elsewhere: () => undefined,
}));

const TRACK = { kind: 'video', stop: () => undefined, getSettings: () => ({ width: 960 }) };

let connections: FakeConnection[];
/** The response to a poll, which fails if this is `undefined`. */
let status: object | undefined;
let polls: number;

class FakeConnection {
  iceGatheringState = 'complete';
  connectionState = 'new';
  onconnectionstatechange = (): void => undefined;
  encodings: RTCRtpEncodingParameters[] = [];
  bytesReceived = 0;
  sender = {
    track: TRACK,
    getParameters: () => ({ encodings: this.encodings }),
    setParameters: vi.fn(async ({ encodings }: { encodings: RTCRtpEncodingParameters[] }) => {
      this.encodings = encodings;
    }),
  };
  constructor() {
    connections.push(this);
  }
  addTransceiver(_track: unknown, { sendEncodings }: { sendEncodings: RTCRtpEncodingParameters[] }) {
    this.encodings = sendEncodings;
    return { setCodecPreferences: () => undefined };
  }
  getSenders() {
    return [this.sender];
  }
  become(state: string) {
    this.connectionState = state;
    this.onconnectionstatechange();
  }
  getTransceivers() {
    return [];
  }
  close() {
    this.connectionState = 'closed';
  }
  async setLocalDescription() {}
  async setRemoteDescription() {
    this.become('connected');
  }
  async getStats() {
    this.bytesReceived += 500;
    return new Map([
      ['t', { type: 'transport', bytesReceived: this.bytesReceived }],
      ['v', { type: 'outbound-rtp', kind: 'video', framesSent: this.bytesReceived / 500 }],
    ]);
  }
}

beforeEach(() => {
  [connections, status, polls] = [[], { warnings: [], unwatched_layers: 0b110 }, 0];
  vi.useFakeTimers();
  call.mockReset().mockImplementation(async (path: string) => {
    if (path !== '/api/v1/auctions/lamp/encoder') return new Response('v=0');
    polls += 1;
    if (!status) throw new Error('unreachable');
    const body = status;
    return { json: async () => body };
  });
  vi.stubGlobal('window', { setTimeout, clearTimeout, addEventListener: () => undefined });
  vi.stubGlobal('navigator', {
    mediaDevices: { getUserMedia: async () => ({ getTracks: () => [TRACK], getVideoTracks: () => [TRACK] }) },
  });
  vi.stubGlobal('document', { hidden: false });
  vi.stubGlobal('matchMedia', () => ({ matches: false }));
  vi.stubGlobal('RTCRtpReceiver', { getCapabilities: () => undefined });
  vi.stubGlobal('RTCPeerConnection', FakeConnection);
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

async function goLive(): Promise<Broadcaster> {
  const broadcaster = new Broadcaster('lamp');
  await broadcaster.start('camera', 'Lamp');
  await vi.advanceTimersByTimeAsync(100);
  return broadcaster;
}

/** The RIDs that the newest connection sends after `ms`. */
async function sentAfter(ms: number): Promise<string> {
  await vi.advanceTimersByTimeAsync(ms);
  return connections
    .at(-1)!
    .encodings.map(({ rid, active }) => (active === false ? '' : rid))
    .join('');
}

it.each([
  ['a viewer wants the middle layer', { warnings: [], unwatched_layers: 0b100 }, 'qh'],
  ['viewers want every layer', { warnings: [], unwatched_layers: 0 }, 'qhf'],
  ['the poll fails', undefined, 'qhf'],
])('resumes within a second when %s', async (_, next, sent) => {
  const broadcaster = await goLive();
  expect([await sentAfter(0), broadcaster.hasPausedLayers.value]).toEqual(['q', true]);
  status = next;
  expect([await sentAfter(1_000), broadcaster.hasPausedLayers.value]).toEqual([sent, sent !== 'qhf']);
});

it('polls every 2 s and leaves the sender alone while every layer is watched, and stops off air', async () => {
  status = { warnings: [], unwatched_layers: 0 };
  const broadcaster = await goLive();
  await vi.advanceTimersByTimeAsync(10_000);
  broadcaster.stop();
  await vi.advanceTimersByTimeAsync(10_000);
  expect([polls, connections[0]!.sender.setParameters.mock.calls.length]).toEqual([6, 0]);
});

it('tries again after the browser rejects the parameters', async () => {
  await goLive();
  connections[0]!.sender.setParameters.mockRejectedValueOnce(new Error('InvalidStateError'));
  status = undefined;
  expect([await sentAfter(1_000), await sentAfter(1_000)]).toEqual(['q', 'qhf']);
});

it('remembers the paused layers across a brief disconnection', async () => {
  await goLive();
  connections[0]!.become('disconnected');
  status = { warnings: [], unwatched_layers: 0 };
  connections[0]!.become('connected');
  expect([await sentAfter(1_000), connections.length, polls]).toEqual(['qhf', 1, 2]);
});

it('pauses the layers again after a renegotiation has resumed them', async () => {
  await goLive();
  for (const layer of connections[0]!.encodings) layer.active = true;
  expect(await sentAfter(1_000)).toBe('q');
});

it('restarts ICE when RTCP stops', async () => {
  const restartIce = vi.spyOn(MediaSession.prototype, 'restartIce').mockResolvedValue(true);
  vi.stubGlobal('fetch', async () => new Response());
  await goLive();
  Object.assign(connections[0]!, { getStats: async () => new Map() });
  await vi.advanceTimersByTimeAsync(3_000);
  const restarts = restartIce.mock.calls.length;
  restartIce.mockRestore();
  expect([restarts, connections.length]).toEqual([1, 1]);
});

it('warns for as long as the source lags', async () => {
  status = { warnings: ['source_lagging'] };
  const broadcaster = await goLive();
  expect(broadcaster.isLagging.value).toBe(true);
  status = { warnings: [] };
  await vi.advanceTimersByTimeAsync(2_000);
  expect(broadcaster.isLagging.value).toBe(false);
});

it('pauses the layers of the connection that takes over', async () => {
  const broadcaster = await goLive();
  const moved = broadcaster.move();
  await vi.advanceTimersByTimeAsync(100);
  await moved;
  expect([await sentAfter(1_000), connections.length]).toEqual(['q', 2]);
});

it('keeps the codec warning through a failed poll, and drops it off air', async () => {
  status = { warnings: [], codec_unfit_for_hls: true };
  const broadcaster = await goLive();
  status = undefined;
  await vi.advanceTimersByTimeAsync(5_000);
  expect(broadcaster.isUnfitForHls.value).toBe(true);
  broadcaster.stop();
  expect(broadcaster.isUnfitForHls.value).toBe(false);
});

it('keeps the connection that takes over while statistics of the old one are being read', async () => {
  const broadcaster = await goLive();
  const old = connections[0]!;
  const lastReport = await old.getStats();
  old.getStats = vi.fn(async () => lastReport).mockImplementationOnce(() => broadcaster.move().then(() => lastReport));
  await vi.advanceTimersByTimeAsync(5_000);
  expect(connections.map(({ connectionState }) => connectionState)).toEqual(['closed', 'connected']);
});
