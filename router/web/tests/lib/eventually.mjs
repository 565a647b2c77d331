// Waits for a condition outside a page, and reports the last value if it never holds.
import { setTimeout as sleep } from 'node:timers/promises';

const POLL_MS = 200;

/** Polls `read` until `isDone` accepts its value, and returns that value. */
export async function eventually(what, read, isDone = Boolean, timeoutMs = 30_000) {
  const deadline = Date.now() + timeoutMs;
  for (;;) {
    const value = await read();
    if (isDone(value)) return value;
    if (Date.now() > deadline)
      throw new Error(`timed out after ${timeoutMs} ms waiting until ${what}; last seen: ${JSON.stringify(value)}`);
    await sleep(POLL_MS);
  }
}
