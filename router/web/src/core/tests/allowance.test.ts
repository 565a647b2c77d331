import { describe, expect, it } from 'vitest';
import { ALLOWANCE_MAX_MS } from '../allowance';
import { OffsetEstimator } from '../clock';
import { Countdown } from '../countdown';

const ENDS_AT = 60_000;
const FRAME_MS = 16;

/** A live auction whose shard clock equals the edge's. */
function live(delayMs: number): Countdown {
  const countdown = new Countdown();
  countdown.rule('live', ENDS_AT);
  countdown.clock({ now: 0, s: 0, held: false, errMs: delayMs, delayMs });
  return countdown;
}

/** The edge's clock, which equals the page's, after pings with these delays to the edge and back. */
function pinged(delays: [number, number][]): OffsetEstimator {
  const clock = new OffsetEstimator();
  for (const [up, down] of delays) clock.sample(0, up + down, up);
  return clock;
}

const leftAt = (countdown: Countdown, clock: OffsetEstimator, now: number): number =>
  countdown.left(clock.edgeTime(now), clock.uplinkMs(now)) ?? NaN;

describe('the time left to bid', () => {
  it("is shorter by a new bidder's reservation, beyond the cap", () => {
    expect(live(1_000).left(50_000, 40, 400)).toBe(9_000);
  });

  it.each<[string, [number, number][], number, number]>([
    ['a symmetric path', [[40, 40]], 120, 190],
    ['a slow uplink', [[70, 10]], 0, 70],
    ['a slow downlink', [[10, 70]], 0, 10],
    [
      'uplink jitter',
      [
        [40, 40],
        [65, 40],
      ],
      0,
      65,
    ],
    [
      'downlink jitter',
      [
        [40, 40],
        [40, 300],
      ],
      0,
      40,
    ],
    [
      'a retransmission',
      [
        [40, 40],
        [900, 40],
      ],
      0,
      80,
    ],
    [
      'a busy machine on a LAN',
      [
        [0.5, 0.5],
        [50, 9],
      ],
      0,
      1,
    ],
    ['an absurd delay', [[40, 40]], 1e9, ALLOWANCE_MAX_MS],
  ])('allows for %s', (_, pings, delayMs, allowanceMs) => {
    expect(leftAt(live(delayMs), pinged(pings), 50_000)).toBe(10_000 - allowanceMs);
  });

  it.each([
    [0, 120],
    [120, 0],
    [40, 400],
  ])('neither jumps nor rises when the delay changes from %d to %d ms', (before, after) => {
    const countdown = live(before);
    let last = countdown.left(1_000) ?? NaN;
    // A snapshot precedes the new reading, which would let the number rise.
    countdown.held();
    countdown.clock({ now: 1_000, s: 1_000, held: false, errMs: after, delayMs: after });
    for (let edge = 1_000 + FRAME_MS; edge <= 3_000; edge += FRAME_MS) {
      const left = countdown.left(edge) ?? NaN;
      expect(last - left).toBeGreaterThanOrEqual(0);
      expect(last - left).toBeLessThanOrEqual(FRAME_MS * 1.25);
      last = left;
    }
    expect(last).toBe(ENDS_AT - 3_000 - after * 1.25);
  });

  it('does not jump when a better ping replaces one whose pong was late', () => {
    const [countdown, clock] = [live(0), pinged([[20, 300]])];
    expect(leftAt(countdown, clock, 1_000)).toBe(58_980);
    clock.sample(960, 1_000, 980);
    expect(leftAt(countdown, clock, 1_000)).toBe(58_980);
  });

  it('stands still in a stall, even if the leader moves', () => {
    const countdown = live(0);
    expect(countdown.left(1_000)).toBe(59_000);
    countdown.clock({ now: 1_000, s: 1_000, held: true, errMs: 120, delayMs: 120 });
    expect([countdown.left(1_500, 30), countdown.left(9_000, 60)]).toEqual([59_000, 59_000]);
    countdown.clock({ now: 1_000, s: 9_000, held: false, errMs: 120, delayMs: 120 });
    expect([countdown.left(9_000), countdown.left(10_000)]).toEqual([59_000, 57_850]);
  });

  it('shows every viewer the same time during a pause', () => {
    const countdown = live(120);
    countdown.rule('paused', ENDS_AT, 100);
    expect(countdown.left(70_000, 40)).toBe(100);
  });

  it('waits at zero for the close, and resumes if a late bid extends the auction', () => {
    const countdown = live(120);
    expect([countdown.left(59_850), countdown.left(60_100)]).toEqual([0, 0]);
    countdown.rule('live', 70_000);
    expect(countdown.left(60_200)).toBe(9_650);
  });

  // Each leg has up to 40 ms of jitter, and the edge's reading is up to 25 ms behind, which it does not correct.
  it.each([
    [20, 20, 65],
    [100, 30, 90],
    [30, 100, 120],
    [120, 120, 150],
  ])('lets bids sent at 50 ms count, with %d ms up, %d down and %d to the leader', (up, down, delayMs) => {
    let seed = 56;
    const jitter = (maxMs: number): number => {
      seed = (Math.imul(seed, 1_103_515_245) + 12_345) >>> 0;
      return (seed / 2 ** 32) * maxMs;
    };
    const arrivals = Array.from({ length: 1_000 }, () => {
      const clock = pinged(Array.from({ length: 8 }, () => [up + jitter(40), down + jitter(40)]));
      const countdown = live(delayMs);
      countdown.clock({ now: 0, s: jitter(25), held: false, errMs: delayMs, delayMs });
      const sentAt = 1_000 + leftAt(countdown, clock, 1_000) - 50;
      return sentAt + up + jitter(40) + delayMs + jitter(40);
    });
    expect(arrivals.filter((at) => at < ENDS_AT).length).toBeGreaterThanOrEqual(990);
  });
});
