/** The HLS video and its delay badge. This is the entry of a chunk that only viewers without WebRTC video download. */
import type { RefObject, VNode } from 'preact';
import { useEffect, useLayoutEffect } from 'preact/hooks';
import { t } from '../../i18n';
import type { Overflow } from '../../state/overflow';
import { announce } from '../announce';

export { Overflow } from '../../state/overflow';

interface HlsVideoProps {
  overflow: Overflow;
  webrtc: RefObject<HTMLVideoElement | null>;
  label: string;
  isMuted: boolean;
  /** The browser refused to play sound without a tap. */
  onMuted: () => void;
}

export function HlsVideo({ overflow, webrtc, label, isMuted, onMuted }: HlsVideoProps): VNode | null {
  const { element } = overflow;
  const attempt = overflow.attempt.value;
  const isShown = overflow.picture.value !== undefined && overflow.picture.value !== 'unsupported';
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
  useEffect(() => {
    if (!isShown) return;
    announce(`${t('video.delayed')}. ${t('video.delayedHint')}`);
    if (document.fullscreenElement === webrtc.current) void document.exitFullscreen();
  }, [webrtc, isShown]);
  if (attempt === undefined && !isShown) return null;
  return (
    <video
      ref={element}
      class="video-hls"
      autoPlay
      playsInline
      muted={isMuted || !isShown}
      aria-label={label}
      aria-hidden={!isShown}
      data-testid="hls-video"
    />
  );
}

/** Not a live region: the figure changes too often to be read out. */
export function DelayBadge({ overflow }: { overflow: Overflow }): VNode {
  const delayS = overflow.delayS.value;
  return (
    <span class="badge dark" title={t('video.delayedHint')} data-testid="video-delay" data-seconds={delayS}>
      {delayS === undefined ? t('video.delayed') : t('video.delayedBy', { s: delayS })}
      <span class="quiet">. {t('video.delayedHint')}</span>
    </span>
  );
}
