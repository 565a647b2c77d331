import { expect, it } from 'vitest';
import { delaySeconds, judgeHls } from '../livehls';

it.each([
  [19_000, undefined, false, 'loading'],
  [21_000, undefined, false, 'failed'],
  [60_000, 100, false, 'playing'],
  [60_000, 2_000, false, 'loading'],
  [60_000, 7_000, false, 'failed'],
  [60_000, 7_000, true, 'paused'],
])('judges a player of age %d ms, idle for %s ms (paused: %s) as %s', (ageMs, idleMs, isPaused, status) => {
  expect(judgeHls({ ageMs, idleMs, isPaused })).toBe(status);
});

it('shows a delay that hovers around a half without flicker, and follows a real change', () => {
  let shown: number | undefined;
  const history = [3_400, 3_600, 3_450, 3_700, 3_800, 3_400, 9_000, 200].map(
    (delayMs) => (shown = delaySeconds(shown, 50_000, 50_000 - delayMs)),
  );
  expect(history).toEqual([3, 3, 3, 3, 4, 4, 9, 1]);
});

it.each([
  [undefined, 1_000],
  [5_000, undefined],
  [5_000, NaN],
  [5_000, 6_000],
])('shows no figure for server time %s and capture time %s', (serverMs, capturedMs) => {
  expect(delaySeconds(3, serverMs, capturedMs)).toBeUndefined();
});
