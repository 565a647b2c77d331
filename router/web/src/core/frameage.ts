/**
 * Decides when the frame on screen counts as delayed (G31), and when to request the mapping that dates WebRTC frames.
 * Times are milliseconds on the page's monotonic clock.
 *
 * The price and the countdown use the WebSocket and do not wait for the video, so delayed video can still show the
 * previous item while the controls bid on the next. The page therefore replaces "LIVE" with a delay badge, and asks for
 * a confirmation of the first bid until the video has reached the lot's start. An undated frame, as after a join or a
 * switch from HLS, does not count as current.
 *
 * A frame's age counts from its capture, so it includes a lagging encoder and grows while the video is frozen. The
 * device's wall clock plays no part: HLS frames are dated by `PROGRAM-DATE-TIME` and the edge's clock, and WebRTC
 * frames by their RTP timestamps and the socket's `capture` mapping.
 */
import { delaySeconds } from './livehls';

/** Younger video is live. The origin warns the seller from the same lag on. */
export const LIVE_MS = 2_000;
/** A delay that only this page has measured must reach this, in `LATE_SAMPLES` samples in a row. */
const LATE_MS = 3_000;
/** A count rather than a duration, because a page that was starved of CPU wakes up to one stale sample. */
const LATE_SAMPLES = 3;

export interface FrameReading {
  capturedAt: number;
  /** A delay that is known without this page's measurement. */
  cause?: 'hls' | 'source' | undefined;
  /** The player cannot date the frame, so `capturedAt` is an assumption. */
  isAssumed?: boolean;
}

export interface FrameAge extends FrameReading {
  lateSamples: number;
  isDelayed: boolean;
  /** The figure for the badge. */
  seconds: number | undefined;
}

export function sampleAge(before: FrameAge | undefined, frame: FrameReading, now: number): FrameAge {
  const ageMs = now - frame.capturedAt;
  const lateSamples = ageMs >= LATE_MS ? (before?.lateSamples ?? 0) + 1 : 0;
  const isConfirmed = frame.cause === 'source' || lateSamples >= LATE_SAMPLES || before?.isDelayed === true;
  const isDelayed = frame.cause === 'hls' || (ageMs >= LIVE_MS && isConfirmed);
  const seconds = isDelayed && !frame.isAssumed ? delaySeconds(before?.seconds, now, frame.capturedAt) : undefined;
  return { ...frame, lateSamples, isDelayed, seconds };
}

/** Whether video may have yet to reach `moment`, such as the start of a lot. Only HLS has a usable assumed age. */
export const isBehind = (age: FrameAge | undefined, moment: number): boolean =>
  age !== undefined && ((age.isAssumed === true && age.cause !== 'hls') || (age.isDelayed && age.capturedAt < moment));

const REQUEST_MIN_MS = 1_000;
/** A lag that grows shows in the RTP timestamps, so steady playback needs a new mapping only for drift. */
const REQUEST_MAX_MS = 30_000;
/** Two responses may be lost before `judgePlayback` stops trusting a pause. */
const REQUEST_PAUSED_MS = 3_000;
const REQUEST_SPREAD_MS = 2_000;

export interface RequestInputs {
  /** Changes whenever the mapping may have. */
  situation: string;
  isVideoPaused: boolean;
  viewers: number;
}

/** Spaces `capture` requests with an exponential backoff, which a new situation resets. */
export class MappingSchedule {
  #situation: string | undefined;
  #requestedAt = -Infinity;
  #dueAt = 0;
  #intervalMs = REQUEST_MIN_MS;

  /** Whether to send a request now. `random` is in [0, 1). */
  poll({ situation, isVideoPaused, viewers }: RequestInputs, now: number, random: number): boolean {
    if (situation !== this.#situation) {
      // The seller's stall changes the situation of the whole room at once.
      const spreadMs = random * Math.min(REQUEST_SPREAD_MS, viewers);
      this.#situation = situation;
      this.#intervalMs = REQUEST_MIN_MS;
      this.#dueAt = Math.min(this.#dueAt, Math.max(now + spreadMs, this.#requestedAt + REQUEST_MIN_MS));
    }
    if (now < this.#dueAt) return false;
    this.#requestedAt = now;
    this.#dueAt = now + this.#intervalMs * (1 + random / 5);
    this.#intervalMs = Math.min(this.#intervalMs * 3, isVideoPaused ? REQUEST_PAUSED_MS : REQUEST_MAX_MS);
    return true;
  }
}
