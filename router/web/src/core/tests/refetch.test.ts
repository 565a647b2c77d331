import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { refetcher } from '../refetch';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('merges the requests that arrive during a fetch into one more', async () => {
  const load = vi.fn(() => new Promise<void>((done) => setTimeout(done, 100)));
  const fetcher = refetcher(load);
  for (let n = 0; n < 5; n += 1) fetcher.run();
  expect(load).toHaveBeenCalledTimes(1);
  await vi.runAllTimersAsync();
  expect(load).toHaveBeenCalledTimes(2);
});

it('retries until a fetch succeeds or it is stopped', async () => {
  const load = vi
    .fn<() => Promise<void>>()
    .mockRejectedValueOnce(new Error('unavailable'))
    .mockResolvedValueOnce()
    .mockRejectedValue(new Error('unavailable'));
  const fetcher = refetcher(load);
  fetcher.run();
  await vi.runAllTimersAsync();
  expect(load).toHaveBeenCalledTimes(2);
  fetcher.run();
  fetcher.stop();
  await vi.runAllTimersAsync();
  expect(load).toHaveBeenCalledTimes(3);
});
