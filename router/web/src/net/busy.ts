/**
 * Waits out an overloaded edge. It sheds a request with 503, the code `busy` and `retry_after_ms`, and promises that the
 * request had no effect, so any method may be repeated (docs/api/http.md).
 */
import type { Problem } from '../core/types';

/** How long one request is repeated. */
const PATIENCE_MS = 30_000;
/** A longer delay than this is not remembered for the next request to the same URL. */
const REMEMBERED_MAX_MS = 60_000;

/** For the URLs whose last request gave up: the end of the delay that the edge had asked for. */
const notBefore = new Map<string, number>();

/** The delay that a response asks for. The body's is more precise than the header's. */
export function retryAfterMs(response: Response, problem?: Partial<Problem>): number | undefined {
  const delayMs = problem?.retry_after_ms ?? Number(response.headers.get('Retry-After') ?? NaN) * 1_000;
  return delayMs >= 0 ? delayMs : undefined;
}

/** Resolves after `ms`, or as soon as `signal` aborts. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, signal?.aborted ? 0 : ms);
    signal?.addEventListener('abort', done);
  });
}

/** An SFU without capacity is `busy` too, but names no `retry_after_ms`. Its caller has a better plan than to wait. */
async function shedDelayMs(response: Response): Promise<number | undefined> {
  if (response.status !== 503) return undefined;
  const problem = (await response
    .clone()
    .json()
    .catch(() => undefined)) as Partial<Problem> | undefined;
  return problem?.code === 'busy' && problem.retry_after_ms != null ? retryAfterMs(response, problem) : undefined;
}

interface Patience {
  /** Ends the wait. */
  signal?: AbortSignal | undefined;
  /** Called at the first refusal. Its result is called when the waiting is over. */
  onWait?: (() => () => void) | undefined;
}

/** Sends a request to `url`, and repeats it there while it is shed. Gives up by returning the last refusal. */
export async function sendPatiently(
  url: string,
  send: (url: string) => Promise<Response>,
  { signal, onWait }: Patience = {},
): Promise<Response> {
  for (const [known, until] of notBefore) if (until <= performance.now()) notBefore.delete(known);
  const owedMs = (notBefore.get(url) ?? 0) - performance.now();
  let endWait = owedMs > 0 ? onWait?.() : undefined;
  try {
    if (owedMs > 0) await sleep(owedMs, signal);
    const deadline = performance.now() + PATIENCE_MS;
    for (;;) {
      const response = await send(url);
      const delayMs = await shedDelayMs(response);
      if (delayMs === undefined) return response;
      const retryAt = performance.now() + delayMs;
      if (delayMs <= REMEMBERED_MAX_MS) notBefore.set(url, retryAt);
      if (retryAt > deadline) return response;
      endWait ??= onWait?.();
      await sleep(delayMs, signal);
      if (signal?.aborted) return response;
    }
  } finally {
    endWait?.();
  }
}
