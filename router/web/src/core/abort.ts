/** Combines abort signals without `AbortSignal.any`, which Safari lacks before 17.4. */

/** Returns a signal that aborts after `timeoutMs`, or as soon as `signal` does, with the same reason. */
export function withTimeout(timeoutMs: number, signal?: AbortSignal): AbortSignal {
  if (signal?.aborted) return signal;
  const timeout = AbortSignal.timeout(timeoutMs);
  if (!signal) return timeout;
  const combined = new AbortController();
  for (const source of [signal, timeout]) {
    // The timeout always fires, so a long-lived `signal` does not accumulate listeners.
    source.addEventListener('abort', () => combined.abort(source.reason), { signal: combined.signal });
  }
  return combined.signal;
}
