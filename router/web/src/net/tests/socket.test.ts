// A page's connection waits for an overloaded edge, unless its user bids.
import { signal } from '@preact/signals';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { connect, type Subscriber } from '../socket';

vi.mock('../origins', () => ({ origin: () => 'http://edge', socketAddress: () => 'ws://edge/ws' }));
vi.mock('../session', () => ({ session: () => signal(undefined), hasAccount: signal(true) }));

const BUSY = { code: 'busy', retry_after_ms: 60_000 };
let sockets: FakeSocket[];

class FakeSocket {
  static readonly OPEN = 1;
  onclose?: (event: { code: number }) => void;

  constructor(readonly url: string) {
    sockets.push(this);
  }

  close(): void {}
}

beforeEach(() => {
  sockets = [];
  const events = { addEventListener: () => undefined, removeEventListener: () => undefined };
  vi.useFakeTimers();
  vi.stubGlobal('window', { ...events, setTimeout, clearTimeout, clearInterval });
  vi.stubGlobal('document', events);
  vi.stubGlobal('WebSocket', FakeSocket);
  vi.stubGlobal('fetch', () => Promise.resolve({ status: 503, json: () => Promise.resolve(BUSY) }));
});
afterEach(() => {
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

it("ends a spectator's delay at their bid, and then asks for priority", async () => {
  let hasBid = false;
  const subscriber: Subscriber = { opened() {}, closed() {}, message() {}, hasPriority: () => hasBid };
  const connection = connect('bidder', subscriber);
  sockets[0]?.onclose?.({ code: 1006 });
  await vi.advanceTimersByTimeAsync(30_000);
  expect([sockets.length, connection.link.value]).toEqual([1, 'busy']);

  hasBid = true;
  connection.hurry();
  connection.hurry();
  expect(sockets.map(({ url }) => url)).toEqual(['ws://edge/ws', 'ws://edge/ws?priority=bid']);
  connection.release(subscriber);
});
