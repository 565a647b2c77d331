/** Browser features that phones implement differently. */

/** Shows a system notification if the browser allows a page to. */
export function notify(text: string, tag: string, onClick: () => void): void {
  if (typeof Notification === 'undefined' || Notification.permission !== 'granted') return;
  try {
    new Notification(text, { tag }).addEventListener('click', onClick);
  } catch {
    // On Android only a service worker may show one, which it does for push messages.
  }
}
