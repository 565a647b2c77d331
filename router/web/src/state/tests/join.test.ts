// The join that a shopper's room and a seller's studio send.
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
vi.mock('../../net/session', () => ({ session: () => signal(undefined) }));
vi.mock('../../net/socket', () => ({
  connect: (_hat: string, subscriber: Subscriber) => {
    edge.subscriber = subscriber;
    return {
      moves: signal(0),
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
afterEach(() => vi.unstubAllGlobals());

it.each([
  ['bidder', Room, { a: 'jar', mode: 'state' }],
  ['seller', Room, { a: 'jar', background: true }],
  ['bidder', ShowRoom, { show: 'jar', deltas: true, mode: 'state' }],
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
