import { expect, test } from 'vitest';
import { activeLayers, encodings, together } from '../layers';

test('a picture goes out in as many sizes as a browser sends', () => {
  expect(encodings(1280)).toEqual([
    { rid: 'q', scaleResolutionDownBy: 4 },
    { rid: 'h', scaleResolutionDownBy: 2 },
    { rid: 'f', scaleResolutionDownBy: 1 },
  ]);
  expect(encodings(640).map((e) => e.scaleResolutionDownBy)).toEqual([2, 1]);
  expect(encodings(320)).toEqual([]);
});

test('unwatched layers are deactivated, but never the lowest', () => {
  const active = (unwatched: number) => activeLayers(encodings(1280), unwatched).map((layer) => layer.active);
  expect([0, 0b100, 0xff].map(active)).toEqual([[true, true, true], [true, true, false], [true, false, false]]);
  expect(activeLayers([{ rid: 'f', maxBitrate: 9, active: false }], 0)).toEqual([{ rid: 'f', maxBitrate: 9, active: true }]);
});

test('a layer that the origin has not seen is deactivated with the one below it', () => {
  expect(activeLayers(encodings(1280), 0b010).map((layer) => layer.active)).toEqual([true, false, false]);
});

test('what is sent is the sum of all sizes, and the largest that moves', () => {
  const row = (bytesSent: number, framesPerSecond: number, frameWidth: number) =>
    ({ type: 'outbound-rtp', kind: 'video', bytesSent, framesPerSecond, frameWidth, frameHeight: frameWidth / 2 }) as RTCOutboundRtpStreamStats;
  const sound = { type: 'outbound-rtp', kind: 'audio', bytesSent: 7 } as RTCOutboundRtpStreamStats;
  expect(together([row(10, 24.4, 240), row(20, 30, 480), row(5, 0, 960), sound])).toEqual({ bytes: 35, fps: 30, width: 480, height: 240 });
  expect(together([])).toEqual({ bytes: 0, fps: 0, width: 0, height: 0 });
});
