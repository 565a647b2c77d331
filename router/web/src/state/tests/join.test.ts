// The joins and chat messages that a shopper's room and a seller's studio send.
import { signal } from '@preact/signals';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Lot, Show } from '../../core/show';
import type { Subscriber } from '../../net/socket';
import { Room } from '../room';
import { ShowRoom } from '../show';

const edge = vi.hoisted(() => ({
  sent: [] as Record<string, unknown>[],
  subscriber: undefined as Subscriber | undefined,
}));

vi.mock('../../net/api', () => ({}));
vi.mock('../../net/orders', () => ({ isClaimedBy: () => false }));
vi.mock('../../net/origins', () => ({}));
vi.mock('../../net/session', () => ({ session: () => signal(undefined) }));
vi.mock('../../net/socket', () => ({
  connect: (_hat: string, subscriber: Subscriber) => {
    edge.subscriber = subscriber;
    return {
      moves: signal(0),
      link: signal('open'),
      isOpen: true,
      send: (frame: Record<string, unknown>) => edge.sent.push(frame),
      hold: () => undefined,
      drop: () => false,
      release: () => undefined,
    };
  },
}));

beforeEach(() => {
  vi.stubGlobal('window', globalThis);
  edge.sent = [];
});
afterEach(() => {
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

it.each([
  ['bidder', Room, { a: 'jar', mode: 'state', viewer_state: true }],
  ['seller', Room, { a: 'jar', background: true }],
  ['bidder', ShowRoom, { show: 'jar', deltas: true, mode: 'state', viewer_state: true }],
  ['seller', ShowRoom, { show: 'jar', deltas: true, mode: 'events', background: true }],
] as const)('counts only shoppers as viewers (%s, case %#)', (hat, Channel, fields) => {
  const channel = new Channel('jar', hat);
  edge.subscriber?.opened();
  channel.end();
  expect(edge.sent).toEqual([{ t: 'join', ...fields }]);
});

const lot = (auction: string): Lot => ({
  auction,
  title: auction,
  currency: 'KRW',
  start_price: 1,
  duration_ms: 1,
  status: 'queued',
});
const show = (version: number, lots: string): Show => ({
  id: 'jar',
  version,
  seller: 'sue',
  title: 'Tea',
  description: '',
  phase: 'upcoming',
  created_at_ms: 1,
  lots: [...lots].map(lot),
});

it('applies deltas to the show that the socket sent, even if an HTTP response is ahead', () => {
  const room = new ShowRoom('jar');
  const order = (): string | undefined => room.show.value?.lots.map(({ auction }) => auction).join('');
  const delta = (version: number, removed: string[], index: number, auction: string): void => {
    edge.subscriber?.message({
      t: 'show_delta',
      a: 'jar',
      show: show(version, ''),
      removed,
      placed: [{ index, lot: lot(auction) }],
    });
  };
  edge.subscriber?.opened();
  delta(1, [], 0, 'z');
  expect(order()).toBeUndefined();
  edge.subscriber?.message({ t: 'show', a: 'jar', show: show(1, 'abc') });
  room.changed(show(3, 'cad'));
  delta(2, ['b'], 1, 'd');
  expect(order()).toBe('cad');
  delta(3, [], 0, 'c');
  delta(4, [], 3, 'e');
  expect(order()).toBe('cade');
  room.end();
});

const busy = (retryAfterMs: number) =>
  ({ type: '', ko: '', title: '', code: 'busy', status: 503, retry_after_ms: retryAfterMs }) as const;
const count = (t: string): number => edge.sent.filter((frame) => frame.t === t).length;

it('repeats a shed join when it is told to, and gives up after five minutes', () => {
  vi.useFakeTimers();
  const room = new ShowRoom('jar');
  edge.subscriber?.opened();
  for (let joins = 1; joins <= 30; joins += 1) {
    edge.subscriber?.message({ t: 'problem', a: 'jar', problem: busy(10_000) });
    vi.advanceTimersByTime(9_999);
    expect([count('join'), room.link.value]).toEqual([joins, 'busy']);
    vi.advanceTimersByTime(1);
  }
  edge.subscriber?.message({ t: 'problem', a: 'jar', problem: busy(10_000) });
  vi.advanceTimersByTime(60_000);
  expect([count('join'), room.link.value]).toEqual([31, 'stopped']);
  room.end();
});

it('repeats an unconfirmed chat message under its id, until it fails', () => {
  vi.useFakeTimers();
  const room = new ShowRoom('jar');
  const others = (epoch: number) =>
    edge.subscriber?.message({
      t: 'chat',
      a: 'jar',
      chat: { chat_epoch: epoch, cseq: 1, from: 'bob', name: 'Bob', id: 'b', text: 'Hi' },
    });
  others(1);
  room.say('Hello', 'm');
  vi.advanceTimersByTime(1_999);
  expect(count('chat')).toBe(1);
  vi.advanceTimersByTime(1);
  expect(count('chat')).toBe(2);
  others(2);
  expect([count('chat'), room.feed.value.chat.length]).toEqual([3, 1]);

  edge.subscriber?.message({ t: 'problem', a: 'jar', id: 'm', problem: busy(3_000) });
  others(3);
  vi.advanceTimersByTime(2_999);
  expect(count('chat')).toBe(3);
  vi.advanceTimersByTime(1);
  edge.subscriber?.message({ t: 'problem', a: 'jar', id: 'm', problem: { ...busy(0), code: 'rate' } });
  expect([count('chat'), room.refusedLine.value]).toEqual([4, undefined]);

  vi.advanceTimersByTime(60_000);
  expect([count('chat'), room.outbox.value.map((line) => line.isFailed)]).toEqual([5, [true]]);
  room.say('Hello', 'm');
  edge.subscriber?.message({ t: 'posted', a: 'jar', id: 'm' });
  vi.advanceTimersByTime(60_000);
  expect(room.outbox.value).toEqual([]);
  expect(edge.sent).toEqual(Array.from({ length: 6 }, () => ({ t: 'chat', a: 'jar', id: 'm', text: 'Hello' })));
  room.end();
});

it('returns a chat message that the edge refuses for good', () => {
  const room = new ShowRoom('jar');
  room.say('Hello', 'm');
  edge.subscriber?.message({ t: 'problem', a: 'jar', id: 'm', problem: { ...busy(0), code: 'rate' } });
  expect([room.outbox.value, room.refusedLine.value?.text]).toEqual([[], 'Hello']);
  room.end();
});
