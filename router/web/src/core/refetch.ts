/** Runs a fetch on demand, one at a time, so that an older response cannot overwrite a newer one. */
import { grown } from './backoff';

export interface Refetcher {
  /** Fetches now, or once more after the fetch in flight. */
  run(): void;
  stop(): void;
}

/** A `load` that rejects is retried with backoff, because no poll will make up for it. */
export function refetcher(load: (signal: AbortSignal) => Promise<void>): Refetcher {
  const abort = new AbortController();
  let isRunning = false;
  let isStale = false;
  let failures = 0;
  let retry: ReturnType<typeof setTimeout> | undefined;
  const run = (): void => {
    isStale = true;
    if (isRunning || abort.signal.aborted) return;
    clearTimeout(retry);
    [isRunning, isStale] = [true, false];
    void load(abort.signal)
      .then(
        () => 0,
        () => failures + 1,
      )
      .then((failed) => {
        [isRunning, failures] = [false, failed];
        if (isStale) run();
        else if (failed > 0 && !abort.signal.aborted)
          retry = setTimeout(run, grown(failed + 2, 0.5 + Math.random() / 2));
      });
  };
  const stop = (): void => {
    abort.abort();
    clearTimeout(retry);
  };
  return { run, stop };
}
