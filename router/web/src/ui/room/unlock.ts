/** WebKit allows sound, and any playback in Low Power Mode, only to an element that has been played during a tap. */

/** Plays all `videos` at the first tap on the page. Returns the function that stops waiting for it. */
export function unlockAtFirstTap(videos: (HTMLVideoElement | null)[]): () => void {
  const stop = (): void => document.removeEventListener('click', unlock, true);
  const unlock = ({ isTrusted }: Event): void => {
    if (!isTrusted) return;
    stop();
    for (const video of videos) {
      video?.play().catch(() => undefined);
      if (video?.hidden) video.pause();
    }
  };
  document.addEventListener('click', unlock, true);
  return stop;
}
