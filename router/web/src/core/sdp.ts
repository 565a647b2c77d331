/** Edits of SDP offers, for settings that browsers have no API for. */

/** Asks to receive Opus in stereo (RFC 7587, section 6.1). Chromium decodes to mono unless its own offer says so. */
export function withStereoOpus(sdp: string): string {
  return sdp
    .split(/(?=^m=)/m)
    .map((section) => {
      const payloadType = /^a=rtpmap:(\d+) opus\//im.exec(section)?.[1];
      if (payloadType === undefined) return section;
      return section.replace(new RegExp(`^a=fmtp:${payloadType} .*`, 'm'), (line) =>
        /[ ;]stereo=/.test(line) ? line : `${line};stereo=1`,
      );
    })
    .join('');
}
