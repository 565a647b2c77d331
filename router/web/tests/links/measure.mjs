// Runs one case for a viewer who has joined: warm-up, control, impairment and recovery.
//
// The warm-up waits up to 30 s for the top layer, and the recovery up to 20 s. An outage takes the first 5 s of the
// impairment. The figures include the moment at which the link changes: a queue that narrows overflows before any
// feedback arrives. A case fails if its control has no video, audio or verdict. That ends the run for Rushroom, and is
// reported as `failed` for LiveKit.
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { CLEAN } from './cases.mjs';
import { bidding, load, playback, round, topLayerAfterMs, withPrefix } from './figures.mjs';
import { TOP_HEIGHT } from './media.mjs';
import { saveScreenshot } from './phone.mjs';
import { readProbe } from './probe.mjs';

const WARM_UP_LIMIT_SECONDS = 30;
const CONTROL_SECONDS = 5;
/** A sender has this long to notice the bottleneck before its bytes count. */
const REACTION_SECONDS = 3;
const RECOVERY_LIMIT_SECONDS = 20;

function cpuTicks() {
  const ticks = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number);
  return { idle: ticks[3] + ticks[4], total: ticks.reduce((a, b) => a + b) };
}

/** Places a bid and reads the counters once a second. */
class Timeline {
  readings = [];

  constructor(spec, { page, link, auction }) {
    Object.assign(this, { page, link, auction, direction: spec.side === 'seller' ? 'up' : 'down' });
  }

  async read(phase) {
    const counters = await this.link.counters();
    this.readings.push({ phase, at: Date.now(), link: counters[this.direction], cpu: cpuTicks() });
  }

  /** Returns the phase's readings, including the one at its start. */
  async run(phase, seconds) {
    for (let second = 0; second < seconds; second += 1) {
      await Promise.all([sleep(1_000), this.auction.bidFrom(this.page)]);
      await this.read(phase);
    }
    return this.readings.slice(-seconds - 1);
  }

  /** Returns the seconds from `since` until the top layer played steadily, or a text if it did not. */
  async awaitTopLayer(phase, since, limitSeconds) {
    do {
      await this.run(phase, 1);
      const afterMs = topLayerAfterMs(await readProbe(this.page), since, TOP_HEIGHT);
      if (afterMs !== undefined) return round(afterMs / 1_000);
      // A layer that returns at the limit needs two more seconds to prove steady.
    } while (Date.now() < since + (limitSeconds + 2) * 1_000);
    return `over ${limitSeconds} s`;
  }
}

function figuresOf(recording, readings) {
  const span = { from: readings[0].at, to: readings.at(-1).at };
  return {
    ...playback(recording, span, TOP_HEIGHT),
    ...bidding(recording, span),
    ...load(readings[0], readings.at(-1)),
  };
}

function saveTrace(path, recording, readings, impairedAt) {
  const rows = readings.slice(1).map((reading, index) => ({
    second: round((reading.at - impairedAt) / 1_000),
    phase: reading.phase,
    height: recording.frames.findLast(({ at }) => at <= reading.at)?.height,
    ...figuresOf(recording, [readings[index], reading]),
  }));
  const lines = [Object.keys(rows[0]), ...rows.map(Object.values)];
  writeFileSync(path, lines.map((cells) => `${cells.join(',')}\n`).join(''));
}

/** Returns the case's figures. `savePath` is the path of its trace and screenshot, without an extension. */
export async function measure(spec, { page, link, auction, seconds, savePath }) {
  const timeline = new Timeline(spec, { page, link, auction });
  const clean = { ...CLEAN, ...spec.clean };
  await link.shape(clean);
  await timeline.read('warm-up');
  const warmUpSeconds = await timeline.awaitTopLayer('warm-up', Date.now(), WARM_UP_LIMIT_SECONDS);
  const control = await timeline.run('control', CONTROL_SECONDS);

  await link.shape({ ...clean, ...spec.shape });
  const impaired = await timeline.run('impaired', spec.outageSeconds ?? seconds);
  // A screenshot stalls the page, so it is taken outside the measured time.
  const screenshot = () => savePath && saveScreenshot(page, `${savePath}.png`);
  if (!spec.outageSeconds) await screenshot();
  await link.shape(clean);
  const restoredAt = Date.now();
  if (spec.outageSeconds) impaired.push(...(await timeline.run('recovery', seconds - spec.outageSeconds)).slice(1));
  const backSeconds = spec.recovers
    ? await timeline.awaitTopLayer('recovery', restoredAt, RECOVERY_LIMIT_SECONDS)
    : undefined;
  if (!spec.recovers) await timeline.run('recovery', 1);

  const recording = await readProbe(page);
  if (spec.outageSeconds) await screenshot();
  if (savePath) saveTrace(`${savePath}.csv`, recording, timeline.readings, impaired[0].at);
  const before = figuresOf(recording, control);
  if (before.fps === 0 || before.concealed_percent === 100 || before.bids_unanswered === CONTROL_SECONDS) {
    throw new Error(`video, audio or bids did not work on the clean link: ${JSON.stringify(before)}`);
  }
  if (recording.samples.at(-1).to < impaired.at(-1).at) throw new Error('the page stopped sampling its statistics');
  const during = figuresOf(recording, impaired);
  return {
    ...during,
    sent_ratio: spec.shape.kbps && round(load(impaired[REACTION_SECONDS], impaired.at(-1)).sent_kbps / spec.shape.kbps),
    bid_ratio: round(during.bid_ms_p50 / before.bid_ms_p50),
    top_layer_back_s: backSeconds,
    warm_up_s: warmUpSeconds,
    ...withPrefix('control_', before),
  };
}
