import { describe, expect, it } from 'vitest';
import { advised, comeBack } from '../backoff';
import { OffsetEstimator } from '../clock';
import { type Heartbeat, IDLE_TIMEOUT_MS, nextBeat, URGENT_SILENCE_MS, URGENT_TIMEOUT_MS } from '../heartbeat';

/** The times of the pings to an edge that answers in 20 ms and sends nothing else. */
function pingTimes(untilMs: number): number[] {
  let state: Heartbeat = { pings: 1, pingedAt: 0, heardAt: 20 };
  const times = [0];
  for (let now = 40; now < untilMs; now += 40) {
    if (nextBeat(state, now, false) !== 'ping') continue;
    state = { pings: state.pings + 1, pingedAt: now, heardAt: now + 20 };
    times.push(now);
  }
  return times;
}

describe('heartbeat', () => {
  it('samples the clock at once, and then leaves room for a clock frame every 30 s within 0.1 frames a second', () => {
    const times = pingTimes(610_000);
    expect(times.filter((at) => at < 1_000)).toHaveLength(6);
    expect(times.filter((at) => at >= 10_000).length / 600 + 1 / 30).toBeLessThan(0.1);
  });

  it('probes silence only while it is urgent', () => {
    const quiet = { pings: 20, pingedAt: 0, heardAt: 100 };
    expect(nextBeat(quiet, 100 + URGENT_SILENCE_MS, false)).toBe('wait');
    expect(nextBeat(quiet, 99 + URGENT_SILENCE_MS, true)).toBe('wait');
    expect(nextBeat(quiet, 100 + URGENT_SILENCE_MS, true)).toBe('ping');
  });

  it('counts its timeout from the ping, so that a throttled tab keeps its connection', () => {
    const unanswered = { pings: 20, pingedAt: 60_000, heardAt: 100 };
    expect(nextBeat({ ...unanswered, pingedAt: 0 }, 60_000, false)).toBe('ping');
    expect(nextBeat(unanswered, 60_000 + URGENT_TIMEOUT_MS, false)).toBe('wait');
    expect(nextBeat(unanswered, 60_000 + URGENT_TIMEOUT_MS, true)).toBe('dead');
    expect(nextBeat(unanswered, 60_000 + IDLE_TIMEOUT_MS, false)).toBe('dead');
  });

  it('corrects the clock with the first pong after the device slept', () => {
    const clock = new OffsetEstimator();
    clock.sample(0, 2, 1);
    clock.sample(1_000, 1_100, 61_050);
    expect(clock.edgeTime(1_100)).toBe(61_100);
  });
});

describe('reconnecting', () => {
  it.each([1006, 4503])('after %d, the first attempt is spread by the size of the crowd', (code) => {
    const delay = (random: number, crowd: number) => (comeBack(code, 0, random, crowd) as { afterMs: number }).afterMs;
    expect([delay(0.1, 0), delay(0.9, 0), delay(0.5, 20_000), delay(0.5, 1e6)]).toEqual([10, 90, 1_000, 2_500]);
  });

  it('follows the advice of a full edge', () => {
    expect(advised({ retryAfterS: 2, edges: [] }, 0.5)).toEqual({ afterMs: 3_000, edge: undefined });
    expect(advised({ retryAfterS: 2, edges: ['http://a', 'http://b'] }, 0.5)).toEqual({
      afterMs: 250,
      edge: 'http://b',
    });
  });
});
