/**
 * Starts video with `play()`, because the `autoplay` attribute fails in WebKit. An element whose `MediaStream` has ended
 * stays paused when the stream gets new tracks, unless `play()` was never called. In Low Power Mode, the attribute also
 * puts Safari's own play button on the video.
 */

/** Plays now, and whenever the element loads a source. `onRefused`: the browser needs a tap for that. */
export function autoplay(video: HTMLVideoElement, signal: AbortSignal, onRefused?: () => void): () => void {
  const play = (): void =>
    void video.play().catch((error: Error) => error.name === 'NotAllowedError' && !signal.aborted && onRefused?.());
  video.addEventListener('loadedmetadata', play, { signal });
  play();
  return play;
}

/** For live video, which a browser may also pause while the page is hidden. Returns the function that stops it. */
export function keepPlaying(video: HTMLVideoElement | null, onRefused?: () => void): () => void {
  const abort = new AbortController();
  if (video) {
    const play = autoplay(video, abort.signal, () => document.hidden || onRefused?.());
    document.addEventListener('visibilitychange', () => document.hidden || play(), { signal: abort.signal });
  }
  return () => abort.abort();
}
