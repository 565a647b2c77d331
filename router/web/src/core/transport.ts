/**
 * Chooses between WebRTC and HLS for one viewer. `step` is a pure state machine: it takes what both players report, and
 * returns which should run and which is shown. A player is shown only once it has a frame, and the other runs until
 * then, so a switch never blanks the video.
 *
 * HLS is seconds behind, but WebRTC capacity is scarce and part of it is reserved for bidders:
 *
 * - HLS starts at once if only the reserve is free or the browser has no WebRTC, and otherwise when WebRTC fails to
 *   connect or stalls. A spectator whose HLS works stays on it, even when capacity frees up.
 * - A viewer who starts bidding gets WebRTC, and may use the reserve. An idle bidder returns to HLS if capacity is
 *   still short, but only between lots.
 * - A spectator tries WebRTC again if HLS is down for long, or cannot play the stream. The offer then no longer says
 *   that HLS would do, so the SFU may admit it to half of the reserve.
 *
 * A whole room sees the same failure at once, so fallbacks and retries are spread over a window that grows with it.
 */
import { FIRST_FRAME_MS, stallFallbackMs } from './playback';

/**
 * `playing`: a frame has been presented. `busy`: only the bidders' reserve is free, or there is no WebRTC. `connected`: the
 * node is reachable, but sends no media. `limited`: it has paused the video for lack of bandwidth, and HLS would flood the link.
 */
export type WebRtcStatus = 'connecting' | 'connected' | 'audio' | 'limited' | 'playing' | 'busy';
/** `unavailable`: the edge cannot get HLS from the origin. `unsupported`: retrying with this stream is pointless. */
export type HlsStatus = 'loading' | 'paused' | 'playing' | 'failed' | 'unavailable' | 'unsupported';

export interface Inputs {
  /** The id of the seller's stream, while one is up. */
  stream: string | undefined;
  /** Each status is ignored while its player is stopped. */
  webrtc: WebRtcStatus;
  hls: HlsStatus;
  isBidding: boolean;
  isBetweenLots: boolean;
  /** The WebRTC session was admitted with a bidder's priority, so it may occupy the reserve. */
  hasPriority: boolean;
  /** The probe that `Transport.isProbing` asked for was refused as `busy`. */
  isCapacityShort: boolean;
  viewers: number;
}

export interface Attempt {
  /** Undefined while the player is stopped. */
  startedAt: number | undefined;
  retryAt: number;
  failures: number;
}

export interface Transport {
  stream: string | undefined;
  shown: 'webrtc' | 'hls';
  webrtc: Attempt;
  hls: Attempt;
  /** Why the last HLS attempt ended, until HLS plays again. */
  hlsFailure: HlsStatus | undefined;
  /** Whether HLS is loaded from the edge although there is a CDN. */
  bypassesCdn: boolean;
  /** When the stream last started or stopped. */
  changedAt: number;
  /** Whether WHEP offers may promise that this viewer can play HLS instead. */
  canUseHls: boolean;
  wasBidding: boolean;
  /** When HLS starts, unless WebRTC works before then. */
  fallbackAt: number;
  /** When a spectator tries WebRTC again, unless HLS works before then. */
  outageAt: number;
  probeAt: number | undefined;
  /** An idle bidder's page should find out whether capacity is short. */
  isProbing: boolean;
}

/** How long WebRTC may go on connecting behind HLS. It covers a TURN fallback and OBS's keyframe interval. */
const CONNECT_MS = 15_000;
/** Longer than a failover, which must not send the whole audience to the SFUs. */
const OUTAGE_MS = 15_000;
/** HLS that fails sooner than this after its start keeps backing off. */
const STABLE_MS = 30_000;
/** How long HLS keeps running without a stream, to play its last seconds and to continue after a reconnection. */
const LINGER_MS = 30_000;
const PROBE_SPREAD_MS = 2_000;

/** The window over which a room's viewers act on a common cause: `perSecond` of them a second, within `maxMs`. */
const spreadMs = (viewers: number, perSecond: number, maxMs: number): number =>
  Math.min(maxMs, (viewers / perSecond) * 1_000);
const reloadSpreadMs = (viewers: number): number => spreadMs(viewers, 10_000, 5_000);
/** Offers reach the edges, while a CDN absorbs reloads, so they are spread much wider. */
const offerSpreadMs = (viewers: number): number => spreadMs(viewers, 1_000, 120_000);

const hlsBackoffMs = (failures: number, viewers: number, random: number): number =>
  250 + random * Math.max(reloadSpreadMs(viewers), Math.min(16_000, 1_000 * 2 ** failures));

function webrtcBackoffMs(failures: number, { isBidding, viewers }: Inputs, random: number): number {
  const delayMs = Math.min(isBidding ? 16_000 : 60_000, 2_000 * 2 ** failures);
  return delayMs / 2 + random * Math.max(delayMs / 2, isBidding ? 0 : offerSpreadMs(viewers));
}

export const isRunning = (attempt: Attempt): boolean => attempt.startedAt !== undefined;
const hasFailed = (hls: HlsStatus | undefined): boolean =>
  hls === 'failed' || hls === 'unavailable' || hls === 'unsupported';
const stopped = (retryAt: number, failures = 0): Attempt => ({ startedAt: undefined, retryAt, failures });
const runtimeMs = ({ startedAt }: Attempt, now: number): number => now - (startedAt ?? now);
const started = (attempt: Attempt, now: number): Attempt =>
  isRunning(attempt) || now < attempt.retryAt ? attempt : { ...attempt, startedAt: now };
const outageDeadline = ({ viewers }: Inputs, now: number, random: number): number =>
  now + OUTAGE_MS + random * offerSpreadMs(viewers);

/** Takes over from a page whose WebRTC player is running. HLS starts with the first step unless WebRTC works by then. */
export function begin(inputs: Inputs, now: number, random: number): Transport {
  return {
    stream: inputs.stream,
    shown: 'webrtc',
    webrtc: started(stopped(now), now),
    hls: stopped(now),
    hlsFailure: undefined,
    bypassesCdn: false,
    changedAt: now,
    canUseHls: true,
    wasBidding: inputs.isBidding,
    fallbackAt: now,
    outageAt: outageDeadline(inputs, now, random),
    probeAt: undefined,
    isProbing: false,
  };
}

/** `random` is in [0, 1). */
export function step(before: Transport, inputs: Inputs, now: number, random: number): Transport {
  // The players' reports still describe the previous stream.
  if (inputs.stream !== before.stream) return changeStream(before, inputs, now, random);
  if (inputs.stream === undefined)
    return hasFailed(inputs.hls) || now > before.changedAt + LINGER_MS ? { ...before, hls: stopped(now) } : before;
  const state = { ...before, wasBidding: inputs.isBidding };
  if (inputs.isBidding && !before.wasBidding && !isRunning(state.webrtc)) state.webrtc = stopped(now);
  const webrtc = isRunning(before.webrtc) ? inputs.webrtc : undefined;
  const hls = isRunning(before.hls) ? inputs.hls : undefined;
  const hlsWorks = hls === 'playing' || hls === 'paused';
  // Audio alone does not replace HLS, even while that is buffering, because WebRTC's first keyframe may be seconds away.
  const hlsMayWork = hlsWorks || (hls === 'loading' && before.hlsFailure === undefined);
  const webrtcWorks =
    webrtc === 'playing' || webrtc === 'limited' || (webrtc === 'audio' && (state.shown === 'webrtc' || !hlsMayWork));

  if (
    webrtc === 'busy' ||
    (state.shown === 'hls' && hlsWorks && !webrtcWorks && runtimeMs(state.webrtc, now) > CONNECT_MS)
  ) {
    state.webrtc = stopped(now + webrtcBackoffMs(state.webrtc.failures, inputs, random), state.webrtc.failures + 1);
    state.fallbackAt = now;
  }
  if (hasFailed(hls)) {
    const failures = runtimeMs(state.hls, now) > STABLE_MS ? 0 : state.hls.failures;
    state.hls = stopped(now + hlsBackoffMs(failures, inputs.viewers, random), failures + 1);
    // After two failures in a row, the CDN and the edge take turns. A large room reaches the edges as slowly as offers do.
    if (hls === 'failed' && state.hlsFailure === 'failed' && now >= state.outageAt - OUTAGE_MS)
      state.bypassesCdn = !state.bypassesCdn;
    state.hlsFailure = hls;
  }
  if (hlsWorks) state.hlsFailure = undefined;
  if (hlsWorks || webrtcWorks) state.outageAt = outageDeadline(inputs, now, random);
  if (webrtcWorks) state.fallbackAt = now + stallFallbackMs(inputs.viewers, random);
  const isUnsupported = state.hlsFailure === 'unsupported';
  const isOutage = now >= state.outageAt;
  state.canUseHls = !isUnsupported && !isOutage;

  const mayMoveDown =
    state.shown === 'webrtc' &&
    webrtc === 'playing' &&
    inputs.hasPriority &&
    !inputs.isBidding &&
    inputs.isBetweenLots &&
    !isUnsupported;
  state.probeAt = mayMoveDown ? (state.probeAt ?? now + random * PROBE_SPREAD_MS) : undefined;
  state.isProbing = now >= (state.probeAt ?? Infinity);
  const isMovingDown = state.isProbing && inputs.isCapacityShort;

  if (isMovingDown && hls === 'playing')
    return { ...state, shown: 'hls', webrtc: stopped(now), probeAt: undefined, isProbing: false };
  if (webrtcWorks || isUnsupported) state.shown = 'webrtc';
  else if (hlsWorks && state.shown === 'webrtc') {
    state.shown = 'hls';
    if (isRunning(state.webrtc)) state.webrtc = { ...state.webrtc, startedAt: now };
  }
  if (webrtcWorks) state.webrtc = { ...state.webrtc, failures: 0 };

  const needsHls = !isUnsupported && (isMovingDown || state.shown === 'hls' || now >= state.fallbackAt);
  state.hls = needsHls ? started(state.hls, now) : { ...state.hls, startedAt: undefined };
  if (inputs.isBidding || isUnsupported || isOutage) state.webrtc = started(state.webrtc, now);
  return state;
}

/** Every viewer stays on their transport, and a playlist continues. The old stream's failures say nothing about the new one. */
function changeStream(before: Transport, inputs: Inputs, now: number, random: number): Transport {
  const state = {
    ...begin(inputs, now, random),
    shown: before.shown,
    bypassesCdn: before.bypassesCdn,
    hls:
      before.shown === 'hls' && isRunning(before.hls)
        ? before.hls
        : stopped(now + hlsBackoffMs(0, inputs.viewers, random)),
  };
  if (!isRunning(before.webrtc)) return { ...state, webrtc: stopped(now) };
  // If a node that is reachable sends nothing, the stream probably has no media, for the whole room and on HLS too.
  const isReachable = inputs.webrtc !== 'connecting' && inputs.webrtc !== 'busy';
  return { ...state, fallbackAt: now + FIRST_FRAME_MS + (isReachable ? stallFallbackMs(inputs.viewers, random) : 0) };
}
