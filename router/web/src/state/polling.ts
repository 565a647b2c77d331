/** Polls a value that the server does not push, for as long as the component is mounted. */
import { useEffect, useRef, useState } from 'preact/hooks';

export interface PolledValue<T> {
  /** The latest value, or `undefined` until one has loaded. A failed poll keeps it. */
  data: T | undefined;
  /** Replaces the value and restarts the interval. A poll in flight is discarded, because its response may be older. */
  setData: (data: T) => void;
  /** Whether the last poll failed. */
  hasFailed: boolean;
  /** Polls now, in place of a poll in flight. */
  reload: () => void;
}

/**
 * Calls `load` on mount, and again `intervalMs` after each call settles. An undefined `load` disables polling.
 *
 * A change of `dependencies` clears the value and starts over. Only then does a new `load` or interval take over the
 * polls, so list everything that they depend on.
 */
export function usePolling<T>(
  intervalMs: number,
  load: ((signal: AbortSignal) => Promise<T>) | undefined,
  dependencies: unknown[],
): PolledValue<T> {
  const [data, setData] = useState<T | undefined>(undefined);
  const [hasFailed, setFailed] = useState(false);
  const reschedule = useRef<((delayMs: number) => void) | undefined>(undefined);
  useEffect(() => {
    setData(undefined);
    setFailed(false);
    if (!load) return undefined;
    let request: AbortController | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stop = (): void => {
      request?.abort();
      clearTimeout(timer);
    };
    const poll = async (): Promise<void> => {
      request = new AbortController();
      const { signal } = request;
      const result = await load(signal).then(
        (value) => ({ value }),
        () => undefined,
      );
      if (signal.aborted) return;
      if (result) setData(result.value);
      setFailed(!result);
      timer = setTimeout(poll, intervalMs);
    };
    reschedule.current = (delayMs) => {
      stop();
      timer = setTimeout(poll, delayMs);
    };
    void poll();
    return () => {
      reschedule.current = undefined;
      stop();
    };
  }, dependencies);
  return {
    data,
    setData: (next) => {
      setData(next);
      reschedule.current?.(intervalMs);
    },
    hasFailed,
    reload: () => reschedule.current?.(0),
  };
}
