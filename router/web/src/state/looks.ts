/** Polls a value that the server does not push, for as long as the component is mounted. */
import { useEffect, useRef, useState } from 'preact/hooks';

/**
 * Returns the latest value (`undefined` until it has loaded), a setter, whether the last poll failed, and a function that polls
 * now. Setting the value discards a poll in flight, whose response may be older. A change of `about` starts over.
 */
export function useLooks<T>(everyMs: number, look: ((signal: AbortSignal) => Promise<T>) | undefined, about: unknown[]): [T | undefined, (now: T) => void, boolean, () => void] {
  const [seen, setSeen] = useState<T | undefined>(undefined);
  const [failed, setFailed] = useState(false);
  const schedule = useRef<((delayMs: number) => void) | undefined>(undefined);
  useEffect(() => {
    setSeen(undefined);
    setFailed(false);
    if (!look) return undefined;
    let abort = new AbortController();
    let timer = 0;
    const stop = () => {
      abort.abort();
      window.clearTimeout(timer);
    };
    const poll = async () => {
      const { signal } = (abort = new AbortController());
      const result = await look(signal).then((value) => ({ value }), () => undefined);
      if (signal.aborted) return;
      if (result) setSeen(result.value);
      setFailed(!result);
      timer = window.setTimeout(poll, everyMs);
    };
    schedule.current = (delayMs) => {
      stop();
      timer = window.setTimeout(poll, delayMs);
    };
    void poll();
    return () => {
      schedule.current = undefined;
      stop();
    };
  }, about);
  const set = (now: T) => {
    setSeen(now);
    schedule.current?.(everyMs);
  };
  return [seen, set, failed, () => schedule.current?.(0)];
}
