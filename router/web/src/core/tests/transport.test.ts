import { describe, expect, it } from 'vitest';
import { begin, type Inputs, isRunning, step, type Transport } from '../transport';

const TICK_MS = 100;
const SPECTATOR: Inputs = {
  stream: 's1',
  webrtc: 'connecting',
  hls: 'loading',
  isBidding: false,
  isBetweenLots: false,
  hasPriority: false,
  isCapacityShort: false,
  viewers: 10,
};

/** Steps the machine as the page does, and records when each player starts. */
class Viewer {
  now = 0;
  inputs: Inputs;
  state: Transport;
  readonly starts = { webrtc: [] as number[], hls: [] as number[] };

  constructor(
    inputs: Partial<Inputs>,
    readonly random = 0.5,
  ) {
    this.inputs = { ...SPECTATOR, ...inputs };
    this.state = begin(this.inputs, 0, random);
    this.run({});
  }

  /** The transport that is shown, then the players that run. */
  get summary(): string {
    return `${this.state.shown}: ${(['webrtc', 'hls'] as const).filter((name) => isRunning(this.state[name])).join(' ')}`.trim();
  }

  run(change: Partial<Inputs>, ms = TICK_MS): string {
    Object.assign(this.inputs, change);
    for (const until = this.now + ms; this.now < until; this.now += TICK_MS) {
      const before = this.state;
      this.state = step(before, this.inputs, this.now, this.random);
      for (const name of ['webrtc', 'hls'] as const)
        if (isRunning(this.state[name]) && !isRunning(before[name])) this.starts[name].push(this.now);
    }
    return this.summary;
  }
}

function onHls(inputs: Partial<Inputs> = {}, random?: number): Viewer {
  const viewer = new Viewer({ webrtc: 'busy', ...inputs }, random);
  viewer.run({ hls: 'playing' }, 1_000);
  return viewer;
}

/** A viewer who overflowed, bid, moved up and has since gone idle. */
function formerBidder(): Viewer {
  const viewer = onHls();
  viewer.run({ isBidding: true, webrtc: 'playing', hasPriority: true }, 1_000);
  viewer.run({ isBidding: false, hls: 'loading' });
  return viewer;
}

const gaps = (times: number[]): number[] => times.slice(1).map((time, index) => time - (times[index] ?? 0));

describe('moving to HLS', () => {
  it('starts on busy, is shown with its first frame, and sends no further offer', () => {
    const viewer = new Viewer({ webrtc: 'busy' });
    expect(viewer.summary).toBe('webrtc: hls');
    expect(viewer.run({ hls: 'playing' })).toBe('hls: hls');
    viewer.run({}, 600_000);
    expect(viewer.starts).toEqual({ webrtc: [], hls: [0] });
  });

  it('lets a slow WebRTC connection win, and gives up one that never connects', () => {
    const [slow, blocked] = [new Viewer({}), new Viewer({})] as const;
    for (const viewer of [slow, blocked]) expect(viewer.run({ hls: 'playing' }, 14_000)).toBe('hls: webrtc hls');
    expect(slow.run({ webrtc: 'playing' })).toBe('webrtc: webrtc');
    expect(blocked.run({}, 600_000)).toBe('hls: hls');
    expect(blocked.starts.webrtc).toEqual([]);
  });

  it('never gives WebRTC up while HLS has nothing to show', () => {
    expect(new Viewer({}).run({}, 600_000)).toBe('webrtc: webrtc hls');
  });

  it('waits out a WebRTC failover, but not a lasting stall', () => {
    const viewer = new Viewer({ webrtc: 'playing' });
    expect(viewer.run({ webrtc: 'connecting' }, 7_000)).toBe('webrtc: webrtc');
    expect(viewer.run({}, 2_000)).toBe('webrtc: webrtc hls');
  });

  it.each([
    [10, [8, 8, 8]],
    [10_000, [8, 13, 18]],
    [1_000_000, [8, 23, 38]],
  ])('spreads the starts of %d stalled viewers', (viewers, seconds) => {
    const starts = [0, 0.5, 0.999].map((random) => {
      const viewer = new Viewer({ webrtc: 'playing', viewers }, random);
      viewer.run({ webrtc: 'connecting' }, 40_000);
      return Math.round((viewer.starts.hls[0] ?? NaN) / 1_000);
    });
    expect(starts).toEqual(seconds);
  });

  it('never floods a link on which the node has paused the video', () => {
    const viewer = new Viewer({ webrtc: 'playing' });
    viewer.run({ webrtc: 'limited' }, 600_000);
    expect(viewer.starts.hls).toEqual([]);
    expect(onHls().run({ isBidding: true, webrtc: 'limited' }, 1_000)).toBe('webrtc: webrtc');
  });

  it.each([
    ['connected', [12, 27, 42]],
    ['connecting', [4, 4, 4]],
  ] as const)('when a new stream has no media, starts for %s viewers after %j s', (webrtc, seconds) => {
    const starts = [0, 0.5, 0.999].map((random) => {
      const viewer = new Viewer({ webrtc: 'playing', viewers: 30_000 }, random);
      viewer.run({ stream: 's2', webrtc }, 60_000);
      return Math.round((viewer.starts.hls[0] ?? NaN) / 1_000);
    });
    expect(starts).toEqual(seconds);
  });

  it('does not start once a stalled stream is reported as down', () => {
    const viewer = new Viewer({ webrtc: 'playing' });
    viewer.run({ webrtc: 'connected' }, 6_000);
    viewer.run({ stream: undefined }, 600_000);
    expect(viewer.starts.hls).toEqual([]);
  });

  it('leaves an audio-only stream on WebRTC', () => {
    expect(new Viewer({ webrtc: 'audio' }).run({}, 60_000)).toBe('webrtc: webrtc');
  });
});

describe('bidding', () => {
  it('starts WebRTC at once, and keeps HLS until a video frame is presented', () => {
    const viewer = onHls({ viewers: 1_000_000 });
    expect(viewer.run({ isBidding: true, webrtc: 'connecting' })).toBe('hls: webrtc hls');
    expect(viewer.run({ webrtc: 'audio' }, 5_000)).toBe('hls: webrtc hls');
    expect(viewer.run({ webrtc: 'playing' })).toBe('webrtc: webrtc');
  });

  it('falls back to audio when HLS fails, but not while it is buffering', () => {
    const viewer = onHls();
    viewer.run({ isBidding: true, webrtc: 'connecting' });
    expect(viewer.run({ webrtc: 'audio', hls: 'loading' }, 3_000)).toBe('hls: webrtc hls');
    expect(viewer.run({ hls: 'failed' })).toBe('webrtc: webrtc');
  });

  it.each(['busy', 'connecting'] as const)('stays on one HLS player and backs off while WebRTC is %s', (webrtc) => {
    const viewer = onHls();
    viewer.run({ isBidding: true, webrtc }, 300_000);
    const waits = gaps(viewer.starts.webrtc);
    expect([viewer.state.shown, viewer.starts.hls]).toEqual(['hls', [0]]);
    expect(waits).toEqual(waits.toSorted((a, b) => a - b));
    expect((waits.at(-1) ?? 0) - (waits[0] ?? 0)).toBeGreaterThan(10_000);
  });

  it('keeps loading HLS while a refused bidder retries', () => {
    const viewer = new Viewer({ webrtc: 'playing', isBidding: true });
    viewer.run({ webrtc: 'busy' });
    expect(viewer.run({ webrtc: 'connecting' }, 3_000)).toBe('webrtc: webrtc hls');
  });
});

describe('an idle bidder', () => {
  it('moves down between lots if capacity is short, once HLS plays', () => {
    const viewer = formerBidder();
    expect(viewer.run({ isBetweenLots: true }, 2_000)).toBe('webrtc: webrtc');
    expect(viewer.state.isProbing).toBe(true);
    expect(viewer.run({ isCapacityShort: true }, 2_000)).toBe('webrtc: webrtc hls');
    expect(viewer.run({ hls: 'paused' })).toBe('webrtc: webrtc hls');
    expect(viewer.run({ hls: 'playing' })).toBe('hls: hls');
    expect(viewer.run({}, 600_000)).toBe('hls: hls');
  });

  it.each([{ isBetweenLots: false }, { isBidding: true }, { hasPriority: false }])(
    'is not probed or moved with %o',
    (change) => {
      const viewer = formerBidder();
      expect(viewer.run({ isBetweenLots: true, isCapacityShort: true, hls: 'playing', ...change }, 60_000)).toBe(
        'webrtc: webrtc',
      );
      expect(viewer.state.isProbing).toBe(false);
    },
  );

  it.each([{ isBetweenLots: false }, { isBidding: true }])('abandons the move on %o', (change) => {
    const viewer = formerBidder();
    expect(viewer.run({ isBetweenLots: true, isCapacityShort: true }, 2_000)).toBe('webrtc: webrtc hls');
    expect(viewer.run({ hls: 'playing', ...change })).toBe('webrtc: webrtc');
  });
});

describe('when HLS fails', () => {
  it('reloads with a capped backoff, which a stable run resets', () => {
    const viewer = onHls({}, 0.999);
    viewer.run({ hls: 'failed' }, 60_000);
    expect(
      gaps(viewer.starts.hls)
        .slice(1)
        .map((ms) => Math.floor(ms / 1_000)),
    ).toEqual([2, 4, 8, 16, 16]);
    viewer.run({ hls: 'playing' }, 60_000);
    expect(viewer.run({ hls: 'failed' })).toBe('hls:');
    expect(viewer.run({ hls: 'loading' }, 1_300)).toBe('hls: hls');
  });

  it('spreads the reloads of a million viewers over seconds, and their offers over minutes', () => {
    const starts = [0, 0.5, 0.999].map((random) => {
      const viewer = onHls({ viewers: 1_000_000 }, random);
      const failedAt = viewer.now;
      viewer.run({ hls: 'failed' }, 140_000);
      return [viewer.starts.hls[1], viewer.starts.webrtc[0]].map((at = NaN) => Math.round((at - failedAt) / 1_000));
    });
    expect(starts).toEqual([
      [0, 15],
      [3, 75],
      [5, 135],
    ]);
  });

  it('follows a new stream on HLS, without an offer or a request while none is up', () => {
    const viewer = onHls();
    viewer.run({ hls: 'failed' }, 5_000);
    expect(viewer.run({ stream: undefined }, 600_000)).toBe('hls:');
    expect(viewer.run({ stream: 's2', hls: 'playing' }, 1_000)).toBe('hls: hls');
    expect(viewer.starts.webrtc).toEqual([]);
  });

  it('keeps one player through a reconnection, but not for long without a stream', () => {
    const viewer = onHls();
    expect(viewer.run({ stream: undefined }, 20_000)).toBe('hls: hls');
    expect([viewer.run({ stream: 's2' }, 1_000), viewer.starts.hls]).toEqual(['hls: hls', [0]]);
    expect(viewer.run({ stream: undefined }, 31_000)).toBe('hls:');
  });

  it.each([
    [10, true],
    [1_000_000, false],
  ])('among %d viewers, bypasses the CDN at its second failure: %s', (viewers, bypasses) => {
    const viewer = onHls({ viewers });
    viewer.run({ hls: 'failed' });
    viewer.run({ hls: 'loading' }, 5_000);
    expect(viewer.state.bypassesCdn).toBe(false);
    viewer.run({ hls: 'failed' });
    expect(viewer.state.bypassesCdn).toBe(bypasses);
  });

  it.each(['failed', 'unavailable', 'loading'] as const)('after a long outage (%s), may use the reserve', (hls) => {
    const viewer = onHls();
    viewer.run({ hls, webrtc: 'connecting' }, 14_000);
    expect([viewer.starts.webrtc, viewer.state.canUseHls]).toEqual([[], true]);
    viewer.run({}, 2_000);
    expect([viewer.starts.webrtc.length, viewer.state.canUseHls]).toEqual([1, false]);
    expect(viewer.run({ webrtc: 'playing' })).toBe('webrtc: webrtc');
  });

  it('uses only WebRTC for a stream that HLS cannot carry, until the next stream', () => {
    const viewer = new Viewer({ webrtc: 'busy' });
    expect(viewer.run({ hls: 'unsupported', webrtc: 'connecting' }, 60_000)).toBe('webrtc: webrtc');
    expect([viewer.starts.hls, viewer.state.canUseHls]).toEqual([[0], false]);
    expect(viewer.run({ stream: 's2', hls: 'loading' }, 5_000)).toBe('webrtc: webrtc hls');
    expect(viewer.state.canUseHls).toBe(true);
  });
});
