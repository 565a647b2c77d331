/** Keeps the screen on, with the Screen Wake Lock API. */

/** Browsers release the lock of a hidden page, and Safari may grant one only after a tap. */
const RETRY_EVENTS = ['visibilitychange', 'click'];

/** Holds a wake lock, where the browser grants one, until the returned function is called. */
export function holdWakeLock(): () => void {
  if (!('wakeLock' in navigator)) return () => undefined;
  const abort = new AbortController();
  const { signal } = abort;
  let lock: WakeLockSentinel | undefined;
  let isRequesting = false;
  const request = async (): Promise<void> => {
    if (isRequesting || document.hidden || lock?.released === false) return;
    isRequesting = true;
    lock = await navigator.wakeLock.request('screen').catch(() => undefined);
    isRequesting = false;
    if (signal.aborted) void lock?.release();
  };
  for (const event of RETRY_EVENTS) document.addEventListener(event, request, { signal });
  void request();
  return () => {
    abort.abort();
    void lock?.release();
  };
}
