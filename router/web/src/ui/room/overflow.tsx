/** Runs the HLS player. This is the entry of a chunk that only viewers without WebRTC video download. */
import type { RefObject } from 'preact';
import { useEffect, useLayoutEffect } from 'preact/hooks';
import type { Overflow } from '../../state/overflow';

export { Overflow } from '../../state/overflow';

interface HlsPlaybackProps {
  isShown: boolean;
  overflow: Overflow;
  webrtc: RefObject<HTMLVideoElement | null>;
  isMuted: boolean;
  /** The browser refused to play sound without a tap. */
  onMuted: () => void;
}

export function HlsPlayback({ overflow, webrtc, isShown, isMuted, onMuted }: HlsPlaybackProps): null {
  const { element } = overflow;
  const attempt = overflow.attempt.value;
  // A layout effect, so that the player ends in the same frame in which its element is hidden.
  useLayoutEffect(
    () => (attempt !== undefined && element.current ? overflow.play(element.current) : undefined),
    [overflow, element, attempt],
  );
  useEffect(() => {
    const video = (isShown ? element : webrtc).current;
    // Browsers pause a video that is unmuted without a tap, and muted video in a hidden tab.
    const resume = (): void => {
      if (!document.hidden) video?.play().catch((error: Error) => error.name === 'NotAllowedError' && onMuted());
    };
    resume();
    video?.addEventListener('loadedmetadata', resume);
    document.addEventListener('visibilitychange', resume);
    return () => {
      video?.removeEventListener('loadedmetadata', resume);
      document.removeEventListener('visibilitychange', resume);
    };
  }, [element, webrtc, isShown, isMuted]);
  return null;
}
