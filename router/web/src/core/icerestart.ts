/** Converts between session descriptions and the SDP fragments of an ICE restart (RFC 9725, section 4.3.3). */

const firstLine = (sdp: string, prefix: string): string => new RegExp(`^${prefix}.*\r\n`, 'm').exec(sdp)?.[0] ?? '';

/** The request for an offer with new credentials. It needs no candidates: the node learns them from the checks. */
export function restartFragment(offer: string): string {
  return ['m=', 'a=mid:', 'a=ice-ufrag:', 'a=ice-pwd:'].map((prefix) => firstLine(offer, prefix)).join('');
}

/** The previous answer with the credentials and candidates of the node's `fragment`, if that has credentials. */
export function restartedAnswer(answer: string, fragment: string): string | undefined {
  const ufrag = firstLine(fragment, 'a=ice-ufrag:');
  const password = firstLine(fragment, 'a=ice-pwd:');
  if (!ufrag || !password) return undefined;
  const candidates = fragment.match(/^a=candidate:.*\r\n/gm)?.join('') ?? '';
  return answer
    .replace(/^a=(candidate:.*|end-of-candidates)\r\n/gm, '')
    .replace(/^a=ice-ufrag:.*\r\n/gm, ufrag)
    .replace(/^a=ice-pwd:.*\r\n/gm, password)
    .replace(/^a=mid:.*\r\n/gm, (mid) => mid + candidates);
}
