// A watch that the edge refuses is sent again.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { ServerMessage } from '../../core/types';
import type { Subscriber } from '../socket';
import { watch } from '../watch';

const edge = vi.hoisted(() => ({
  sent: [] as Record<string, unknown>[],
  subscriber: undefined as Subscriber | undefined,
}));

vi.mock('../socket', () => ({
  connect: (_hat: string, subscriber: Subscriber) => {
    edge.subscriber = subscriber;
    return {
      isGreeted: true,
      send: (frame: Record<string, unknown>) => edge.sent.push(frame),
      hold: () => undefined,
      drop: () => true,
      release: () => undefined,
    };
  },
}));

let unwatch: () => void;
const refuse = (about: object) =>
  edge.subscriber?.message({ t: 'problem', problem: { code: 'unavailable' }, ...about } as ServerMessage);
const watchesSent = () => {
  vi.runAllTimers();
  return edge.sent.filter(({ t }) => t === 'watch').length;
};

beforeEach(() => {
  vi.useFakeTimers();
  vi.stubGlobal('window', globalThis);
  edge.sent = [];
  unwatch = watch('bidder', { what: 'media', a: 'lamp' }, () => undefined);
  edge.subscriber?.opened();
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

it('is repeated once per refusal, with or without its auction', () => {
  refuse({});
  refuse({});
  expect(watchesSent()).toBe(2);
  refuse({ a: 'lamp' });
  expect(watchesSent()).toBe(3);
});

it('ignores problems about other auctions and about commands', () => {
  refuse({ a: 'vase' });
  refuse({ a: 'lamp', id: 'bid-1' });
  expect(watchesSent()).toBe(1);
});

it('is not repeated after it has ended', () => {
  refuse({});
  unwatch();
  expect(watchesSent()).toBe(1);
});
