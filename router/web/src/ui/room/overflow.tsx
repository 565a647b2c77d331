/** Runs the HLS player. This is the entry of a chunk that only viewers without WebRTC video download. */
import { useLayoutEffect } from 'preact/hooks';
import type { Overflow } from '../../state/overflow';

export { Overflow } from '../../state/overflow';

export function HlsPlayback({ overflow }: { overflow: Overflow }): null {
  const { element } = overflow;
  const attempt = overflow.attempt.value;
  // A layout effect, so that the player ends in the same frame in which its element is hidden.
  useLayoutEffect(
    () => (attempt !== undefined && element.current ? overflow.play(element.current) : undefined),
    [overflow, element, attempt],
  );
  return null;
}
