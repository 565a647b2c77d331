/**
 * The sizes in which a seller's picture goes out at once (simulcast): whoever watches on a small screen, or over a narrow way,
 * gets a smaller one, and nobody waits for anybody else.
 *
 * Browsers give up the largest where the uplink is too narrow for all. Of a small picture they send fewer sizes, and so are
 * asked for fewer. What each may take of the uplink is theirs to know.
 */

/** The smallest first: browsers want them in this order. None: the picture goes out as it is. */
export function encodings(longerSide: number): RTCRtpEncodingParameters[] {
  const names = longerSide >= 960 ? ['q', 'h', 'f'] : longerSide >= 640 ? ['h', 'f'] : [];
  return names.map((rid, at) => ({ rid, scaleResolutionDownBy: 2 ** (names.length - 1 - at) }));
}

/**
 * Deactivates the first layer whose bit is set in `unwatched` and all above it, which the origin may not have seen yet, and
 * activates the others. The lowest layer is always active.
 */
export function activeLayers(layers: RTCRtpEncodingParameters[], unwatched: number): RTCRtpEncodingParameters[] {
  const first = layers.findIndex((_, index) => index > 0 && (unwatched & (1 << index)) !== 0);
  return layers.map((layer, index) => ({ ...layer, active: first < 0 || index < first }));
}

export interface Sent { kbps: number; fps: number; width: number; height: number }

/** What is sent of all sizes together: their bytes, and the largest picture of those that move. */
export function together(rows: Iterable<RTCOutboundRtpStreamStats>): Omit<Sent, 'kbps'> & { bytes: number } {
  const all = { bytes: 0, fps: 0, width: 0, height: 0 };
  for (const row of rows) {
    if (row.type !== 'outbound-rtp' || row.kind !== 'video') continue;
    all.bytes += row.bytesSent ?? 0;
    const [fps, width, height] = [row.framesPerSecond ?? 0, row.frameWidth ?? 0, row.frameHeight ?? 0];
    if (fps > 0 && width >= all.width) Object.assign(all, { fps: Math.round(fps), width, height });
  }
  return all;
}
