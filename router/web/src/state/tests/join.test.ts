// The join that a shopper's room and a seller's studio send.
import { signal } from '@preact/signals';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Subscriber } from '../../net/socket';
import { Room } from '../room';
import { ShowRoom } from '../show';

const edge = vi.hoisted(() => ({ sent: [] as Record<string, unknown>[], subscriber: undefined as Subscriber | undefined }));

vi.mock('../../net/api', () => ({}));
vi.mock('../../net/session', () => ({ session: () => signal(undefined) }));
vi.mock('../../net/socket', () => ({
  connect: (_hat: string, subscriber: Subscriber) => {
    edge.subscriber = subscriber;
    return { moves: signal(0), send: (frame: Record<string, unknown>) => edge.sent.push(frame), hold: () => undefined, drop: () => false, release: () => undefined };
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
  ['bidder', ShowRoom, { show: 'jar', mode: 'state' }],
  ['seller', ShowRoom, { show: 'jar', mode: 'events', background: true }],
] as const)('counts only shoppers as viewers (%s, case %#)', (hat, Channel, fields) => {
  const channel = new Channel('jar', hat);
  edge.subscriber?.opened();
  channel.end();
  expect(edge.sent).toEqual([{ t: 'join', ...fields }]);
});
