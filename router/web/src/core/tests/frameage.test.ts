import { expect, it } from 'vitest';
import { type FrameAge, type FrameReading, isBehind, MappingSchedule, sampleAge } from '../frameage';

const NOW = 100_000;

function after(agesMs: number[], frame: Partial<FrameReading> = {}): FrameAge | undefined {
  let age: FrameAge | undefined;
  for (const ageMs of agesMs) age = sampleAge(age, { ...frame, capturedAt: NOW - ageMs }, NOW);
  return age;
}

it.each([
  ['a page that wakes up to one stale frame', [300, 9_000], undefined],
  ['repeated spikes', [4_000, 4_000, 300, 4_000, 4_000], undefined],
  ['a lasting delay', [4_000, 4_000, 4_000], 4],
  ['a delay that hovers around the threshold', [3_100, 3_100, 3_100, 2_900], 3],
  ['a delay that has ended', [4_000, 4_000, 4_000, 1_900], undefined],
])('judges %s', (_, agesMs, seconds) => {
  expect(after(agesMs)).toMatchObject({ isDelayed: seconds !== undefined, seconds });
});

it('believes a known cause at once, but not a lag that the frame no longer has', () => {
  expect(after([2_100], { cause: 'source' })?.seconds).toBe(2);
  expect(after([300], { cause: 'source' })?.isDelayed).toBe(false);
  expect(after([1_000], { cause: 'hls' })?.seconds).toBe(1);
  expect(after([6_000], { cause: 'hls', isAssumed: true })).toMatchObject({ isDelayed: true, seconds: undefined });
});

it('is behind a lot only while delayed video has not reached its start', () => {
  const delayed = after([20_000], { cause: 'source' });
  expect(isBehind(delayed, NOW - 19_000)).toBe(true);
  expect(isBehind(delayed, NOW - 21_000)).toBe(false);
  expect(isBehind(after([900]), NOW - 400)).toBe(false);
  expect(isBehind(undefined, NOW)).toBe(false);
});

function requestSeconds(situationAt: (now: number) => unknown, random = 0): number[] {
  const schedule = new MappingSchedule();
  return Array.from({ length: 480 }, (_, tick) => tick * 250)
    .filter((now) =>
      schedule.poll({ situation: String(situationAt(now)), isVideoPaused: false, viewers: 50_000 }, now, random),
    )
    .map((now) => now / 1_000);
}

it('backs off to two requests a minute, and never exceeds one a second', () => {
  expect(requestSeconds(() => 'playing')).toEqual([0, 1, 4, 13, 40, 70, 100]);
  expect(requestSeconds((now) => now)).toHaveLength(120);
});

it('spreads the requests of a room that stalls', () => {
  const first = [0, 0.5, 0.999].map((random) => requestSeconds((now) => now >= 60_000, random).find((at) => at >= 60));
  expect(first).toEqual([60, 61, 62]);
});
