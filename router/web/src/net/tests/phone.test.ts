// The wake lock, network events, and the codecs and layers that a phone publishes.
import { afterEach, expect, it, vi } from 'vitest';
import { onNetworkChange } from '../network';
import { addSenders, supportsTemporalLayers } from '../publish/senders';
import { holdWakeLock } from '../wakelock';

afterEach(() => vi.unstubAllGlobals());

const settle = () => new Promise((resolve) => setTimeout(resolve));

it('requests the wake lock again after a refusal or a release, and releases one that is granted late', async () => {
  const lock = { released: false, release: vi.fn() };
  const late = { released: false, release: vi.fn() };
  const request = vi
    .fn()
    .mockRejectedValueOnce(new Error('NotAllowedError'))
    .mockResolvedValueOnce(lock)
    .mockResolvedValue(late);
  vi.stubGlobal('navigator', { wakeLock: { request } });
  vi.stubGlobal('document', new EventTarget());
  const release = holdWakeLock();
  for (let taps = 0; taps < 3; taps += 1) {
    await settle();
    document.dispatchEvent(new Event('click'));
  }
  expect(request).toHaveBeenCalledTimes(2);
  lock.released = true;
  document.dispatchEvent(new Event('visibilitychange'));
  release();
  await settle();
  expect(late.release).toHaveBeenCalledOnce();
});

it('reports a new network, but not a new bandwidth estimate', () => {
  const connection = Object.assign(new EventTarget(), { type: 'wifi' });
  vi.stubGlobal('navigator', { connection });
  vi.stubGlobal('window', new EventTarget());
  const reported: string[] = [];
  const stop = onNetworkChange(() => reported.push(connection.type));
  window.dispatchEvent(new Event('online'));
  for (const type of ['wifi', 'none', 'cellular', 'cellular'])
    Object.assign(connection, { type }).dispatchEvent(new Event('change'));
  stop();
  window.dispatchEvent(new Event('online'));
  expect(reported).toEqual(['wifi', 'cellular']);
});

function stubCodecs(): void {
  const codecs = ['audio/opus', 'audio/PCMU', 'audio/red', 'video/red', 'video/VP8', 'video/H264'].map((mimeType) => ({
    mimeType,
  }));
  vi.stubGlobal('RTCRtpReceiver', {
    getCapabilities: (kind: string) => ({ codecs: codecs.filter(({ mimeType }) => mimeType.startsWith(kind)) }),
  });
}

it('sends three layers from an upright phone, and prefers H.264 and RED', () => {
  stubCodecs();
  const setCodecPreferences = vi.fn();
  const addTransceiver = vi.fn().mockReturnValue({ setCodecPreferences });
  const tracks = [{ kind: 'video', getSettings: () => ({ width: 720, height: 1280 }) }, { kind: 'audio' }];
  addSenders({ addTransceiver } as unknown as RTCPeerConnection, { getTracks: () => tracks } as MediaStream, true);
  expect(addTransceiver.mock.calls.map(([, init]) => init.sendEncodings)).toMatchObject([
    ['q', 'h', 'f'].map((rid) => ({ rid, scalabilityMode: 'L1T2' })),
    undefined,
  ]);
  expect(setCodecPreferences.mock.calls.map(([codecs]) => codecs[0].mimeType)).toEqual(['video/H264', 'audio/red']);
});

it.each([
  ['hardware', 'hardware', true],
  ['software', 'software', true],
  ['hardware', 'software', false],
  ['software', 'none', false],
  ['hardware', 'any mode', false],
])('with a %s encoder, and %s for temporal layers, uses them: %s', async (plain, layered, expected) => {
  stubCodecs();
  const encodingInfo = async ({ video }: MediaEncodingConfiguration) => {
    const mode = layered === 'any mode' ? undefined : video?.scalabilityMode;
    const encoder = mode === undefined ? plain : mode === 'L1T2' ? layered : 'none';
    return { supported: encoder !== 'none', powerEfficient: encoder === 'hardware' };
  };
  vi.stubGlobal('navigator', { mediaCapabilities: { encodingInfo } });
  expect(await supportsTemporalLayers()).toBe(expected);
});
