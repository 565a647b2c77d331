// Computes the figures from a viewer's recording (probe.mjs). Pure. A span is `{ from, to }`, in milliseconds.
//
// | Figure, after `CASE_` or `livekit_CASE_` | Meaning |
// |---|---|
// | `frozen_or_paused_percent` | Time in long gaps between frames, including a gap still open at the end |
// | `paused_percent` | The part of it in which the server had told the page that video is paused |
// | `frozen_percent` | The rest of it |
// | `chromium_frozen_percent` | Chromium's `totalFreezesDuration`, which omits an open gap |
// | `concealed_percent` | Concealed audio samples, plus the time in which no audio played |
// | `sent_ratio` | IP bytes offered to the bottleneck after its first 3 s, relative to its rate |
// | `bid_ratio` | Median time from a bid to its verdict, relative to the control |
// | `top_layer_back_s` | Time from restoring the link until the top layer starts 2 s without a freeze, over WebRTC |
// | `top_layer_percent`, `hls_percent` | Time on the top layer, and on the HLS fallback, whose frames count as video |
// | `idle_percent` | The machine's idle CPU time |
//
// As in WebRTC's statistics, a gap is long at three times the usual frame interval, and at least 150 ms above it. The
// usual interval is the median of the last 30, and 500 ms is always long. So a stream without its upper temporal layers
// is not frozen, but a slide show is.

/** WebRTC's threshold for a freeze grows with the frame interval. Without a limit, a slide show would never count. */
const MAX_THRESHOLD_MS = 500;
const RECENT_FRAMES = 30;
/** The top layer is back once it has played for this long. */
const STEADY_MS = 2_000;

const sum = (items, valueOf) => items.reduce((total, item) => total + valueOf(item), 0);
const isIn = (at, span) => at >= span.from && at < span.to;
const overlapMs = (...spans) =>
  Math.max(0, Math.min(...spans.map(({ to }) => to)) - Math.max(...spans.map(({ from }) => from)));
export const round = (value) => Math.round(value * 100) / 100;

/** The time that each frame stayed on screen. The last one stays until the recording ends. */
function displays({ frames, endedAt }) {
  const recentMs = [];
  return [{ at: 0 }, ...frames].map((frame, index) => {
    const to = frames[index]?.at ?? endedAt;
    const usualMs = recentMs.toSorted((a, b) => a - b)[recentMs.length >> 1] ?? 0;
    if (recentMs.push(to - frame.at) > RECENT_FRAMES) recentMs.shift();
    return {
      ...frame,
      from: frame.at,
      to,
      thresholdMs: Math.min(MAX_THRESHOLD_MS, Math.max(3 * usualMs, usualMs + 150)),
    };
  });
}

const isStill = ({ from, to, thresholdMs }) => to - from >= thresholdMs;
const isTop = (display, topHeight) => display.height >= topHeight && !display.isHls && !isStill(display);

/** A receiver that plays no samples conceals none, but its viewer hears nothing. HLS is silent while it stalls. */
function concealedMs(sample, stills, span) {
  if (sample.isHls) return sum(stills, (still) => overlapMs(still, sample, span));
  const share = sample.totalSamplesReceived > 0 ? sample.concealedSamples / sample.totalSamplesReceived : 1;
  return Math.min(1, share) * overlapMs(sample, span);
}

export function playback(recording, span, topHeight) {
  const spanMs = span.to - span.from;
  const percent = (ms) => round((100 * ms) / spanMs);
  const timeOf = (spans) => sum(spans, (one) => overlapMs(one, span));
  const shown = displays(recording);
  const stills = shown.filter(isStill);
  const samples = recording.samples.filter((sample) => overlapMs(sample, span) > 0);
  const growth = (key) => sum(samples, (sample) => (sample[key] * overlapMs(sample, span)) / (sample.to - sample.from));
  const pauses = samples.filter(({ isPaused }) => isPaused);
  const pausedMs = sum(stills, (still) => sum(pauses, (pause) => overlapMs(still, pause, span)));
  return {
    frozen_percent: percent(timeOf(stills) - pausedMs),
    paused_percent: percent(pausedMs),
    frozen_or_paused_percent: percent(timeOf(stills)),
    chromium_frozen_percent: percent(1_000 * growth('totalFreezesDuration')),
    top_layer_percent: percent(timeOf(shown.filter((display) => isTop(display, topHeight)))),
    hls_percent: percent(timeOf(samples.filter(({ isHls }) => isHls))),
    concealed_percent: percent(sum(samples, (sample) => concealedMs(sample, stills, span))),
    fps: round((1_000 * recording.frames.filter(({ at }) => isIn(at, span)).length) / spanMs),
    video_kbps: Math.round((8 * growth('bytesReceived')) / spanMs),
    jitter_buffer_ms: Math.round((1_000 * growth('jitterBufferDelay')) / growth('jitterBufferEmittedCount')),
  };
}

/** The round trips of the bids placed in `span`. An unanswered one counts with its age when the recording ended. */
export function bidding({ bids, endedAt }, span) {
  const placed = bids.filter(({ at }) => isIn(at, span));
  const sorted = placed.map(({ at, answeredAt }) => (answeredAt ?? endedAt) - at).toSorted((a, b) => a - b);
  return {
    bid_ms_p50: sorted[sorted.length >> 1],
    bid_ms_max: sorted.at(-1),
    bids_unanswered: placed.filter(({ answeredAt }) => !answeredAt).length,
  };
}

/** Milliseconds from `since` until the top layer began to play steadily, or undefined if it has not. */
export function topLayerAfterMs(recording, since, topHeight) {
  let start;
  for (const display of displays(recording).filter(({ to }) => to > since)) {
    start = isTop(display, topHeight) ? (start ?? Math.max(since, display.from)) : undefined;
    if (start !== undefined && display.to - start >= STEADY_MS) return start - since;
  }
  return undefined;
}

/** The link's traffic and the machine's idle share between two readings of their counters. */
export function load(first, last) {
  const kbps = (key) => Math.round((8 * (last.link[key] - first.link[key])) / (last.at - first.at));
  return {
    sent_kbps: kbps('sent_bytes'),
    delivered_kbps: kbps('delivered_bytes'),
    overflowed_kbps: kbps('overflowed_bytes'),
    idle_percent: round((100 * (last.cpu.idle - first.cpu.idle)) / (last.cpu.total - first.cpu.total)),
  };
}

export const withPrefix = (prefix, figures) =>
  Object.fromEntries(Object.entries(figures).map(([key, value]) => [prefix + key, value]));
