/** Polls the origin's report on the seller's encoder, and pauses the simulcast layers that it reports as unwatched. */
import { activeLayers } from '../core/layers';
import { call } from './api';

export const ENCODER_PROBLEMS = [
  'unsupported_codec',
  'b_frames',
  'no_video',
  'no_keyframe',
  'overloaded',
  'undecodable_audio',
  'media_blocked',
  'key_expired',
  'key_refused',
  'server_unavailable',
  'other',
] as const;

export const ENCODER_WARNINGS = [
  'b_frames',
  'long_keyframe_interval',
  'large_packets',
  'unsupported_audio',
  'source_lagging',
  'no_low_layer',
  'high_bitrate',
  'packet_loss',
  'second_encoder',
] as const;

export interface EncoderStatus {
  /** One of `ENCODER_PROBLEMS`, unless the node is newer than this page. */
  problem?: string;
  /** A node that is newer than this page may report others than `ENCODER_WARNINGS`. */
  warnings: string[];
  codec_unfit_for_hls: boolean;
  /** A bit mask, with bit 0 for the lowest layer. */
  unwatched_layers: number;
  has_stopped_keys?: boolean;
}

const POLL_MS = 2_000;
/** For when a viewer may be waiting for a paused layer, or the seller for a diagnosis. */
const URGENT_POLL_MS = 1_000;
const TIMEOUT_MS = 2_000;

/** Polls until the returned function is called. `onStatus` gets `undefined` for a failed poll, and returns whether to poll sooner. */
export function pollEncoder(
  id: string,
  onStatus: (status: EncoderStatus | undefined) => boolean | Promise<boolean>,
): () => void {
  const abort = new AbortController();
  let timer = 0;
  const poll = async (): Promise<void> => {
    const status = await call(`/api/v1/auctions/${encodeURIComponent(id)}/encoder`, {
      hat: 'seller',
      signal: abort.signal,
      once: true,
      ms: TIMEOUT_MS,
    })
      .then((response) => response.json() as Promise<EncoderStatus>)
      .catch(() => undefined);
    if (abort.signal.aborted) return;
    const isUrgent = await onStatus(status);
    if (!abort.signal.aborted) timer = window.setTimeout(poll, isUrgent ? URGENT_POLL_MS : POLL_MS);
  };
  void poll();
  return () => {
    abort.abort();
    window.clearTimeout(timer);
  };
}

const isPaused = ({ active }: RTCRtpEncodingParameters): boolean => active === false;

/**
 * Applies a mask of unwatched layers, and returns whether a layer is paused. It compares with the sender's parameters,
 * because the answer to an ICE restart resumes every layer.
 */
export async function pauseLayers(pc: RTCPeerConnection, unwatched: number): Promise<boolean> {
  const sender = pc.getSenders().find(({ track }) => track?.kind === 'video');
  if (!sender) return false;
  const parameters = sender.getParameters();
  const encodings = activeLayers(parameters.encodings, unwatched);
  const hasChanged = encodings.map(isPaused).join() !== parameters.encodings.map(isPaused).join();
  try {
    if (hasChanged) await sender.setParameters({ ...parameters, encodings });
    return encodings.some(isPaused);
  } catch {
    // The layers stay as they are, and the next poll tries again.
    return parameters.encodings.some(isPaused);
  }
}
