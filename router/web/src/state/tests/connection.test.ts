// Rooms on the real connection, with a fake clock and a fake edge behind a link that can be slow or dead.
import { signal } from '@preact/signals';
import { afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { Show } from '../../core/show';
import { loadLang } from '../../i18n';
import { connect } from '../../net/socket';
import { Room } from '../room';
import { ShowRoom } from '../show';
import { toastText } from '../toast';

vi.mock('../../net/api', () => ({}));
vi.mock('../../net/origins', () => ({ origin: () => '', socketAddress: () => 'ws://edge/ws', elsewhere() {} }));
vi.mock('../../net/orders', () => ({ isClaimedBy: () => false }));
vi.mock('../../net/session', () => ({
  session: () => signal({ token: 't', user: { id: 'ann', name: 'Ann' } }),
  hasAccount: signal(true),
}));

type Frame = Record<string, unknown>;
let link: { isAlive: boolean; rttMs: () => number };
let sockets: FakeSocket[];
let sent: Frame[];
let page: EventTarget & { hidden: boolean };
let channels: { end(): void }[];

class FakeSocket {
  static readonly OPEN = 1;
  readyState = 0;
  onopen?: () => void;
  onclose?: (event: { code: number }) => void;
  onmessage?: (event: { data: string }) => void;

  constructor() {
    sockets.push(this);
    setTimeout(() => {
      if (!link.isAlive) return;
      this.readyState = FakeSocket.OPEN;
      this.onopen?.();
    }, 0);
  }

  send(text: string): void {
    const frame = JSON.parse(text) as Frame;
    sent.push(frame);
    if (frame.t === 'ping') setTimeout(() => receive({ t: 'pong', c: frame.c, s: performance.now() }), link.rttMs());
  }

  close(): void {}
}

function receive(frame: Frame): void {
  if (link.isAlive) sockets.at(-1)?.onmessage?.({ data: JSON.stringify(frame) });
}

const sentOf = (type: string): Frame[] => sent.filter(({ t }) => t === type);
const showJoins = (): number => sentOf('join').filter(({ show }) => show === 'tea').length;
const lot = (id: string) => ({ auction: id, title: id, currency: 'KRW', start_price: 1_000, duration_ms: 600_000 });

function snapshot(id: string, leader: string): void {
  const auction = { ...lot(id), id, phase: 'live', seq: 2, bids: 1, price: 1_000, leader, ends_at: 600_000 };
  receive({ t: 'snap', a: id, epoch: 1, offset: 2, auction });
}

function showFrame(version: number, current: string, result: Frame = {}): void {
  const lots = ['jar', 'vase'].map((id) => ({
    ...lot(id),
    ...(id === current ? { status: 'live' } : { status: 'closed', ...result }),
  }));
  receive({ t: 'show', a: 'tea', show: { id: 'tea', version, phase: 'live', current, lots } as Show });
}

function open<T extends { end(): void }>(channel: T): T {
  channels.push(channel);
  vi.advanceTimersByTime(1);
  return channel;
}

/** A room in which `leader` leads, after the first pings. The user is Ann. */
function enter(leader: string): Room {
  const room = open(new Room('jar'));
  snapshot('jar', leader);
  vi.advanceTimersByTime(10_000);
  return room;
}

beforeAll(() => loadLang('en'));
beforeEach(() => {
  vi.useFakeTimers();
  [link, sockets, sent, channels] = [{ isAlive: true, rttMs: () => 20 }, [], [], []];
  page = Object.assign(new EventTarget(), { hidden: false, setTimeout, clearTimeout, setInterval, clearInterval });
  const stored = new Map<string, string>();
  vi.stubGlobal('sessionStorage', { getItem: (key: string) => stored.get(key), setItem: stored.set.bind(stored) });
  vi.stubGlobal('window', page);
  vi.stubGlobal('document', page);
  vi.stubGlobal('WebSocket', FakeSocket);
  toastText.value = '';
});
afterEach(() => {
  for (const channel of channels) channel.end();
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

it.each([0, 100, 250, 400, 550, 700, 850])('tells a bidder of a dead link within 2 s (phase: %d ms)', (phaseMs) => {
  const room = enter('ann');
  vi.advanceTimersByTime(phaseMs);
  receive({ t: 'counts', a: 'jar', viewers: 2 });
  expect(room.isStale.value).toBe(false);
  link.isAlive = false;
  vi.advanceTimersByTime(1_900);
  expect(room.isStale.value).toBe(true);

  link.isAlive = true;
  receive({ t: 'counts', a: 'jar', viewers: 2 });
  expect([room.isStale.value, sockets.length]).toEqual([false, 1]);
});

it('tells a spectator at once that the browser is offline', () => {
  const room = enter('bob');
  link.isAlive = false;
  page.dispatchEvent(new Event('offline'));
  expect(room.isStale.value).toBe(true);
});

it('trusts a link that still works after the browser went offline', () => {
  const room = enter('bob');
  page.dispatchEvent(new Event('offline'));
  vi.advanceTimersByTime(20);
  expect(room.isStale.value).toBe(false);
});

it('checks the link when the page returns from the background, and pings little until then', () => {
  const room = enter('ann');
  page.hidden = true;
  sent = [];
  vi.advanceTimersByTime(60_000);
  expect(sentOf('ping')).toHaveLength(3);
  [link.isAlive, page.hidden] = [false, false];
  page.dispatchEvent(new Event('visibilitychange'));
  vi.advanceTimersByTime(1_900);
  expect(room.isStale.value).toBe(true);
});

it('stays stale after a reconnect until the room has caught up', () => {
  const room = enter('ann');
  sockets[0]?.onclose?.({ code: 1006 });
  vi.advanceTimersByTime(1_000);
  expect([room.link.value, room.isStale.value]).toEqual(['open', true]);
  receive({ t: 'resumed', a: 'jar', epoch: 1, offset: 2 });
  expect(room.isStale.value).toBe(false);
});

it.each([
  [300, 500],
  [1_200, 600],
])('neither doubts nor drops a link with a round trip of %d ms and %d ms of jitter', (rttMs, jitterMs) => {
  let pings = 0;
  link.rttMs = () => rttMs + (((pings += 1) * 137) % jitterMs);
  const room = enter('ann');
  const seen = new Set<boolean>();
  const stop = room.isStale.subscribe((isStale) => seen.add(isStale));
  vi.advanceTimersByTime(300_000);
  stop();
  expect([[...seen], sockets.length]).toEqual([[false], 1]);
});

it('costs the edge three pings a minute for a spectator, and none extra for a bidder in a busy room', () => {
  enter('bob');
  sent = [];
  vi.advanceTimersByTime(60_000);
  expect(sentOf('ping')).toHaveLength(3);
  channels.pop()?.end();

  enter('ann');
  sent = [];
  for (let frames = 0; frames < 240; frames += 1) {
    receive({ t: 'counts', a: 'jar', viewers: frames });
    vi.advanceTimersByTime(250);
  }
  expect(sentOf('ping')).toHaveLength(3);
});

it.each(['join', 'leave'])('joins a show again if its own %s of a lot may have replaced the show’s', (t) => {
  const room = open(new ShowRoom('tea'));
  showFrame(1, 'jar');
  const subscriber = { opened() {}, closed() {}, message() {} };
  connect('bidder', subscriber).send({ t, a: 'vase', background: true });
  room.connection.release(subscriber);
  expect(showJoins()).toBe(1);
  showFrame(2, 'vase');
  showFrame(2, 'vase');
  expect(showJoins()).toBe(2);
});

function bidInShow(): { room: ShowRoom; refuse: () => void } {
  const room = open(new ShowRoom('tea'));
  showFrame(1, 'jar');
  snapshot('jar', 'bob');
  room.lot.value?.bid(2_000);
  const id = sentOf('bid')[0]?.id;
  return { room, refuse: () => receive({ t: 'verdict', a: 'jar', id, verdict: { ok: false, code: 'closed' } }) };
}

const REFUSED = 'jar: Your ₩2,000 bid wasn’t placed. This auction has ended.';

it('gets the verdict of a bid that a reconnect and the next lot overtake', () => {
  const { refuse } = bidInShow();
  showFrame(2, 'vase');
  sockets[0]?.onclose?.({ code: 1006 });
  sent = [];
  vi.advanceTimersByTime(1_000);
  expect(sentOf('bid')).toMatchObject([{ a: 'jar', amount: 2_000 }]);
  refuse();
  expect([toastText.value, sentOf('leave')]).toEqual([REFUSED, [{ t: 'leave', a: 'jar' }]]);
});

it.each([
  [100, REFUSED],
  [10_000, ''],
])('repeats a refusal from %d ms before the next lot only if there was no time to read it', (ms, text) => {
  bidInShow().refuse();
  vi.advanceTimersByTime(ms);
  showFrame(2, 'vase');
  expect(toastText.value).toBe(text);
});

it('gets the verdict of a bid after its bidder has left the room', () => {
  const { refuse } = bidInShow();
  channels.pop()?.end();
  refuse();
  expect(toastText.value).toBe(REFUSED);
});

it('gets the verdict of a bid on a lot that closed during a reload', () => {
  sessionStorage.setItem('rushroom.bids.jar.ann', '[{"id":"b1","amount":2000}]');
  open(new ShowRoom('tea'));
  showFrame(2, 'vase');
  vi.advanceTimersByTime(250);
  expect(sentOf('bid')).toEqual([{ t: 'bid', a: 'jar', id: 'b1', amount: 2_000 }]);
  receive({ t: 'verdict', a: 'jar', id: 'b1', verdict: { ok: true, seq: 3, leader: 'ann', price: 2_000 } });
  expect(toastText.value).toBe('jar: Bid placed: ₩2,000');
});

it.each([
  ['ann', { outcome: 'sold', winner: 'bob' }, 'jar: Your ₩1,000 bid was placed, but didn’t win.'],
  ['ann', { outcome: 'cancelled' }, 'jar: Your ₩1,000 bid was placed, but didn’t win.'],
  ['ann', { outcome: 'sold', winner: 'ann' }, ''],
  ['bob', { outcome: 'sold', winner: 'bob' }, ''],
])('tells a leader of a loss that an outage hid: %s led, and then %j', (leader, result, text) => {
  open(new ShowRoom('tea'));
  showFrame(1, 'jar');
  snapshot('jar', leader);
  showFrame(2, 'vase', result);
  expect(toastText.value).toBe(text);
});
