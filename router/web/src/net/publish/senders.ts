/** Chooses the codecs and layers of a publisher's tracks. */
import { encodings } from '../../core/layers';

/**
 * Every viewer decodes H.264, phones encode it in hardware, and HLS and seekable recordings need it. RED (RFC 2198)
 * repeats the previous Opus frame in each packet; a node that lacks it answers with plain Opus.
 */
const PREFERRED_CODECS = ['video/H264', 'video/VP8', 'audio/red', 'audio/opus'];
/**
 * No frame refers to the upper of two temporal layers, so an SFU can halve a viewer's frame rate. Frames stay in display
 * order and in one resolution, so HLS and recordings, which take them all, see an ordinary stream.
 */
const TEMPORAL_LAYERS = { scalabilityMode: 'L1T2' };

const rank = ({ mimeType }: RTCRtpCodec): number =>
  PREFERRED_CODECS.includes(mimeType) ? PREFERRED_CODECS.indexOf(mimeType) : PREFERRED_CODECS.length;

const rankedCodecs = (kind: string): RTCRtpCodec[] =>
  (RTCRtpReceiver.getCapabilities(kind)?.codecs ?? []).toSorted((a, b) => rank(a) - rank(b));

/** Whether the preferred codec has temporal layers, without trading a hardware encoder for a software one. */
export async function supportsTemporalLayers(): Promise<boolean> {
  try {
    const [codec] = rankedCodecs('video');
    const contentType = [codec?.mimeType, codec?.sdpFmtpLine].filter(Boolean).join(';');
    const video = { contentType, width: 1280, height: 720, bitrate: 2_500_000, framerate: 30 };
    const { mediaCapabilities } = navigator;
    const plain = await mediaCapabilities.encodingInfo({ type: 'webrtc', video });
    const layered = await mediaCapabilities.encodingInfo({ type: 'webrtc', video: { ...video, ...TEMPORAL_LAYERS } });
    // WebKit ignores the mode, so it would support one that does not exist.
    const ignoresMode = await mediaCapabilities
      .encodingInfo({ type: 'webrtc', video: { ...video, scalabilityMode: 'L0T0' } })
      .then(
        ({ supported }) => supported,
        () => false,
      );
    return !ignoresMode && layered.supported && (layered.powerEfficient || !plain.powerEfficient);
  } catch {
    return false;
  }
}

function videoEncodings(track: MediaStreamTrack, hasTemporalLayers: boolean): RTCRtpEncodingParameters[] {
  // A track that has ended reports no size.
  const { width = 960, height = 0 } = track.getSettings();
  const layers = encodings(Math.max(width, height));
  if (!hasTemporalLayers) return layers;
  return (layers.length > 0 ? layers : [{}]).map((layer) => ({ ...layer, ...TEMPORAL_LAYERS }));
}

export function addSenders(pc: RTCPeerConnection, media: MediaStream, hasTemporalLayers: boolean): void {
  for (const track of media.getTracks()) {
    const sendEncodings = track.kind === 'video' ? videoEncodings(track, hasTemporalLayers) : [];
    const transceiver = pc.addTransceiver(track, {
      direction: 'sendonly',
      streams: [media],
      ...(sendEncodings.length > 0 && { sendEncodings }),
    });
    transceiver.setCodecPreferences(rankedCodecs(track.kind));
  }
}

/** Makes a connection send exactly `tracks`, without renegotiation. It has no effect on a closed connection. */
export async function sendTracks(pc: RTCPeerConnection, tracks: MediaStreamTrack[]): Promise<void> {
  await Promise.allSettled(
    pc.getTransceivers().map(async ({ sender, receiver }) => {
      const track = tracks.find(({ kind }) => kind === receiver.track.kind) ?? null;
      if (sender.track !== track) await sender.replaceTrack(track);
    }),
  );
}
