// The polling hook, in a component that renders nothing and so needs no DOM.
import { h, render } from 'preact';
import { act } from 'preact/test-utils';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type PolledValue, usePolling } from '../polling';

const INTERVAL_MS = 1_000;

interface PendingRequest {
  id: string;
  signal: AbortSignal;
  resolve: (value: string) => void;
  reject: (error: Error) => void;
}

let requests: PendingRequest[];
let polled: PolledValue<string>;
let container: HTMLElement;

/** An empty `id` disables polling. */
function Probe({ id }: { id: string }): null {
  const load = (signal: AbortSignal): Promise<string> =>
    new Promise((resolve, reject) => requests.push({ id, signal, resolve, reject }));
  polled = usePolling(INTERVAL_MS, id ? load : undefined, [id]);
  return null;
}

const show = (id: string) => act(() => render(h(Probe, { id }), container));
const unmount = () => act(() => render(null, container));
const advance = (ms: number) => act(async () => void (await vi.advanceTimersByTimeAsync(ms)));

function respond(index: number, response: string | Error): Promise<void> {
  const request = requests[index];
  if (!request) throw new Error(`request ${index} was not sent`);
  if (response instanceof Error) request.reject(response);
  else request.resolve(response);
  return advance(0);
}

beforeEach(() => {
  vi.useFakeTimers();
  vi.stubGlobal('document', {});
  requests = [];
  container = {} as HTMLElement;
});

afterEach(async () => {
  await unmount();
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

it('polls on mount, and then one interval after each response', async () => {
  await show('jar');
  await advance(5 * INTERVAL_MS);
  expect(polled).toMatchObject({ data: undefined, hasFailed: false });
  await respond(0, 'first');
  expect(polled.data).toBe('first');
  await advance(INTERVAL_MS - 1);
  expect(requests).toHaveLength(1);
  await advance(1);
  await respond(1, 'second');
  expect(polled.data).toBe('second');
});

it('keeps the value through a failure, and recovers', async () => {
  await show('jar');
  await respond(0, 'first');
  await advance(INTERVAL_MS);
  await respond(1, new Error('unavailable'));
  expect(polled).toMatchObject({ data: 'first', hasFailed: true });
  await advance(INTERVAL_MS);
  await respond(2, 'third');
  expect(polled).toMatchObject({ data: 'third', hasFailed: false });
});

it('does not let a poll in flight overwrite a value that was set', async () => {
  await show('jar');
  await act(() => polled.setData('saved'));
  await respond(0, 'stale');
  expect(polled.data).toBe('saved');
  expect(requests).toHaveLength(1);
  await advance(INTERVAL_MS);
  expect(requests).toHaveLength(2);
});

it('reloads at once, and does not count the aborted poll as a failure', async () => {
  await show('jar');
  polled.reload();
  await respond(0, new Error('aborted'));
  expect(polled.hasFailed).toBe(false);
  expect(requests.map(({ signal }) => signal.aborted)).toEqual([true, false]);
});

it('starts over only when a dependency changes', async () => {
  await show('jar');
  await respond(0, 'a jar');
  await show('jar');
  expect(polled.data).toBe('a jar');
  await show('lamp');
  expect(polled.data).toBeUndefined();
  await advance(INTERVAL_MS);
  expect(requests.map(({ id }) => id)).toEqual(['jar', 'lamp']);
});

it.each([
  ['disabled', () => show('')],
  ['unmounted', unmount],
])('aborts its request and sends no more once %s', async (_state, stop) => {
  await show('jar');
  await stop();
  polled.reload();
  await respond(0, 'late');
  await advance(5 * INTERVAL_MS);
  expect(requests.map(({ signal }) => signal.aborted)).toEqual([true]);
});
