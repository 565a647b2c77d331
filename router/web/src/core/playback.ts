/**
 * Decides from a WHEP session's counters what the viewer sees, and when to give the session up. ICE needs many seconds to
 * notice a dead node, so the verdict rests on what arrives.
 */

/** The time since each kind of progress, in ms. Undefined: none since the session or the stream began. */
export interface Progress {
  /** Since the session or the stream began, whichever is later. */
  age: number;
  decodedFrame: number | undefined;
  /** A complete video frame, decoded or not. */
  receivedFrame: number | undefined;
  audioPacket: number | undefined;
  /** Any RTP or RTCP. */
  packet: number;
  /** The node confirmed over HTTP that it still has the session, and the peer connection was up. */
  confirmation: number | undefined;
  /** The node reported that it has paused this viewer's video for lack of bandwidth. */
  pause: number | undefined;
  /** `age` counts from the session's revival after an interruption. */
  isRevived: boolean;
}

/**
 * `silent`: nothing arrives yet, and only a confirmation can tell a dead node from a long keyframe interval.
 * `limited`: the node has paused the video. `interrupted`: packets have stopped, which an ICE restart may cure.
 */
export type Verdict = 'playing' | 'audio' | 'limited' | 'pending' | 'silent' | 'undecodable' | 'interrupted' | 'lost';

/** The wait for a first frame from a node that gives no sign of life. */
export const FIRST_FRAME_MS = 4_000;
/** The wait for a frame from a live node. OBS ignores keyframe requests, and by default sends a keyframe every 250 frames. */
const KEYFRAME_MS = 12_000;
const STALL_MS = 1_500;
/** Media had been arriving, and now nothing does. */
const DEAD_MS = 1_000;
/** Video normally starts within this time. */
const START_MS = 2_000;
/** A node that accepts an ICE restart may still fail to reach the new address. */
const RESTART_MS = 3_000;
const CONFIRMATION_VALID_MS = 2_000;

const isWithin = (elapsed: number | undefined, limit: number): boolean => elapsed !== undefined && elapsed <= limit;

export function judgePlayback({
  age,
  decodedFrame,
  receivedFrame,
  audioPacket,
  packet,
  confirmation,
  pause,
  isRevived,
}: Progress): Verdict {
  // The next frame ends a pause. The last report covers the wait for that keyframe.
  const isPaused = isWithin(pause, Math.min(KEYFRAME_MS, decodedFrame ?? Infinity));
  const expectsPackets = audioPacket !== undefined || (decodedFrame !== undefined && !isPaused);
  if (expectsPackets && packet > DEAD_MS) return 'interrupted';
  if (decodedFrame !== undefined && decodedFrame < STALL_MS) return 'playing';
  if (isPaused) return 'limited';
  if (decodedFrame !== undefined) return decodedFrame > KEYFRAME_MS ? 'lost' : 'pending';
  if (isRevived && packet > RESTART_MS) return 'lost';
  if (age < START_MS) return 'pending';
  // The node starts each viewer at a keyframe, so a working decoder has no reason to skip every frame.
  if (isWithin(receivedFrame, STALL_MS)) return age > KEYFRAME_MS + FIRST_FRAME_MS ? 'undecodable' : 'pending';
  if (isWithin(audioPacket, KEYFRAME_MS)) return 'audio';
  const isAlive = packet <= DEAD_MS || isWithin(confirmation, CONFIRMATION_VALID_MS);
  return age > (isAlive ? KEYFRAME_MS : FIRST_FRAME_MS) ? 'lost' : 'silent';
}

/**
 * How long WebRTC may stall before HLS starts. It outlasts a failover. A stall at the seller hits the whole room at once,
 * so `random`, in [0, 1), spreads the starts: 1,000 viewers a second, within 30 s.
 */
export const stallFallbackMs = (viewers: number, random: number): number => 8_000 + random * Math.min(30_000, viewers);
