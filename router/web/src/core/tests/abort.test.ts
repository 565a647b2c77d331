import { expect, it } from 'vitest';
import { withTimeout } from '../abort';

it('aborts with the caller’s reason, also if the caller has aborted already', () => {
  const caller = new AbortController();
  const signal = withTimeout(60_000, caller.signal);
  expect(signal.aborted).toBe(false);
  caller.abort('left');
  expect([signal.reason, withTimeout(60_000, caller.signal).reason]).toEqual(['left', 'left']);
});

it.each([undefined, new AbortController().signal])('aborts on timeout (caller’s signal: %s)', async (caller) => {
  const signal = withTimeout(1, caller);
  await new Promise((resolve) => signal.addEventListener('abort', resolve));
  expect(signal.reason).toMatchObject({ name: 'TimeoutError' });
});
