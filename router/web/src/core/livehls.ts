/** Judges live HLS playback from its progress, and derives the delay that the page shows. */
import type { HlsStatus } from './transport';

export interface HlsProgress {
  ageMs: number;
  /** Since the playhead last advanced. Undefined before the first frame. */
  idleMs: number | undefined;
  /** Paused by the user, or by a browser that refuses autoplay or saves power in a hidden tab. */
  isPaused: boolean;
}

/** The packager starts on demand and waits for a keyframe, and the player then buffers three parts. */
const START_MS = 20_000;
const STALL_MS = 1_500;
const DEAD_MS = 6_000;
/** A smaller lag behind the live position is made up by playing faster, which skips nothing. */
const SEEK_LAG_S = 4;

export function judgeHls({ ageMs, idleMs, isPaused }: HlsProgress): HlsStatus {
  if (isPaused) return 'paused';
  if (idleMs === undefined) return ageMs > START_MS ? 'failed' : 'loading';
  if (idleMs > DEAD_MS) return 'failed';
  return idleMs > STALL_MS ? 'loading' : 'playing';
}

export const isFarBehind = (positionS: number, livePositionS: number): boolean =>
  livePositionS - positionS > SEEK_LAG_S;

/** What a refused request for `index.m3u8` means, by its problem code. A CDN's own error page has none. */
export function refusalStatus(code: unknown): HlsStatus {
  if (code === 'unsupported_codec') return 'unsupported';
  // The origin has no playlist for a stream without video.
  return code === 'unavailable' || code === 'not_found' ? 'unavailable' : 'failed';
}

/**
 * The delay in whole seconds, from the server's clock and the frame's `PROGRAM-DATE-TIME`, both in Unix milliseconds. It
 * stays at `shownS` until it is clearly wrong, so that a delay near a half does not flicker.
 */
export function delaySeconds(
  shownS: number | undefined,
  serverMs: number | undefined,
  capturedMs: number | undefined,
): number | undefined {
  if (serverMs === undefined || capturedMs === undefined) return undefined;
  const delayS = (serverMs - capturedMs) / 1_000;
  // A browser that lacks the date reports NaN, and clocks that disagree can make the delay negative.
  if (!(delayS > 0)) return undefined;
  return shownS !== undefined && Math.abs(delayS - shownS) < 0.75 ? shownS : Math.max(1, Math.round(delayS));
}
