// The accounting of `chaos bench links`, on made-up recordings.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bidding, playback, topLayerAfterMs } from './figures.mjs';

const TOP = 272;
const SPAN = { from: 10_000, to: 20_000 };
const play = (from, to, more = {}) =>
  Array.from({ length: (to - from) / 50 + 1 }, (_, n) => ({ at: from + 50 * n, height: TOP, ...more }));
const figuresOf = (frames, samples = []) => playback({ frames, samples, endedAt: 21_000 }, SPAN, TOP);
const backAfter = (...parts) => topLayerAfterMs({ frames: parts.flat(), endedAt: 20_000 }, 10_000, TOP);

test('a freeze counts at both ends of the span, even if it never ends', () => {
  assert.equal(figuresOf(play(9_000, 21_000)).frozen_percent, 0);
  assert.equal(figuresOf(play(9_000, 14_000)).frozen_percent, 60);
  assert.equal(figuresOf([...play(1_000, 2_000), ...play(11_000, 21_000)]).frozen_percent, 10);
  assert.equal(figuresOf([]).frozen_percent, 100);
});

test('a low frame rate is no freeze, but a short stall and a slide show are', () => {
  assert.equal(figuresOf(play(1_000, 21_000).filter(({ at }) => at % 250 === 0)).frozen_percent, 0);
  assert.equal(figuresOf([...play(1_000, 12_000), ...play(12_250, 21_000)]).frozen_percent, 2.5);
  assert.equal(figuresOf(play(1_000, 21_000).filter(({ at }) => at % 1_000 === 0)).frozen_percent, 100);
});

test('a pause is frozen time until the viewer is told, and stays in the total', () => {
  const figures = figuresOf(play(9_000, 12_000), [{ from: 15_000, to: 21_000, isPaused: true }]);
  assert.deepEqual([figures.frozen_percent, figures.paused_percent, figures.frozen_or_paused_percent], [30, 50, 80]);
});

test('time without audio counts as concealed', () => {
  const samples = [
    { from: 10_000, to: 15_000, totalSamplesReceived: 1_000, concealedSamples: 100 },
    { from: 15_000, to: 20_000, totalSamplesReceived: 0, concealedSamples: 0 },
  ];
  assert.equal(figuresOf([], samples).concealed_percent, 55);
});

test('an unanswered bid counts with its age', () => {
  const bids = [{ at: 9_000 }, { at: 11_000, answeredAt: 11_060 }, { at: 12_000 }, { at: 13_000 }];
  assert.deepEqual(bidding({ bids, endedAt: 21_000 }, SPAN), {
    bid_ms_p50: 8_000,
    bid_ms_max: 9_000,
    bids_unanswered: 2,
  });
});

test('the top layer is back only once it plays steadily over WebRTC', () => {
  assert.equal(backAfter(play(9_000, 20_000)), 0);
  assert.equal(backAfter(play(11_000, 12_000), play(15_000, 20_000)), 5_000);
  assert.equal(backAfter(play(9_000, 12_950, { height: 68 }), play(13_000, 20_000)), 3_000);
  assert.equal(backAfter(play(9_000, 20_000, { isHls: true })), undefined);
  assert.equal(backAfter(play(9_000, 10_500)), undefined);
});
