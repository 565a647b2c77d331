/** Browser features that phones implement differently. */

type WebKitVideo = HTMLVideoElement & { webkitEnterFullscreen?: () => void };

/** Shows a live video in fullscreen. iPhones lack the Fullscreen API and offer only their native player. */
export async function enterFullscreen(video: WebKitVideo): Promise<void> {
  try {
    if (video.requestFullscreen) return await video.requestFullscreen();
    video.webkitEnterFullscreen?.();
    // The native player pauses the video as it closes, and the page has no play button.
    const resume = (): void => void video.play().catch(() => undefined);
    video.addEventListener(
      'webkitendfullscreen',
      () => {
        if (video.paused) resume();
        else video.addEventListener('pause', resume, { once: true });
      },
      { once: true },
    );
  } catch {
    // The browser refused, for example because no frame has arrived yet.
  }
}

/** Shows a system notification if the browser allows a page to. */
export function notify(text: string, tag: string, onClick: () => void): void {
  if (typeof Notification === 'undefined' || Notification.permission !== 'granted') return;
  try {
    new Notification(text, { tag }).addEventListener('click', onClick);
  } catch {
    // On Android only a service worker may show one, which it does for push messages.
  }
}
