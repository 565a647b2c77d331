import { describe, expect, it } from 'vitest';
import { restartedAnswer, restartFragment } from '../icerestart';
import { DeviceRecovery, type DeviceSample } from '../publish/device';
import { FrameMeter } from '../publish/frames';
import { LinkRecovery, type RestartResult } from '../publish/link';

interface Network {
  hears?: (ms: number) => boolean;
  reachableFromMs?: number;
  /** Absent if the request hangs. */
  restart?: RestartResult;
}

function recover({ hears, reachableFromMs = 0, restart }: Network): string[] {
  const link = new LinkRecovery(0);
  const actions = [];
  let bytes = 0;
  for (let ms = 250; ms <= 20_000; ms += 250) {
    if (hears?.(ms)) bytes += 100;
    const action = link.onSample(bytes, ms);
    if (action === 'probe' && ms >= reachableFromMs) link.onReachable(ms);
    if (action === 'restart' && restart) link.onRestartResult(restart, ms);
    if (action === 'restart' || action === 'replace') actions.push(`${action} ${ms}`);
    if (action === 'replace') break;
  }
  return actions;
}

describe('a silent node', () => {
  it.each<[string, Network, string[]]>([
    ['one late report a second', { hears: (ms) => ms % 1_250 === 0 }, []],
    ['a new address', { restart: 'accepted', hears: (ms) => ms >= 3_000 }, ['restart 1250']],
    ['a node that crashed', { restart: 'failed' }, ['restart 1250', 'replace 1500']],
    ['a node that hangs', {}, ['restart 1250', 'replace 2000']],
    ['a network that blocks media', { restart: 'accepted' }, ['restart 1250', 'replace 4250']],
    ['a short outage', { reachableFromMs: 4_000, hears: (ms) => ms > 4_000 }, []],
    [
      'an outage that outlasts the session',
      { reachableFromMs: 8_000, restart: 'failed' },
      ['restart 8250', 'replace 8500'],
    ],
    ['no edge at all', { reachableFromMs: Infinity }, ['replace 15000']],
  ])('%s', (_, network, actions) => expect(recover(network)).toEqual(actions));

  it('draws no conclusion from an old probe, an early restart or a falling counter', () => {
    const link = new LinkRecovery(0);
    link.onSample(100, 1_500);
    link.onReachable(1_000);
    link.onRestartResult('failed', 1_600);
    expect(link.onSample(0, 3_000)).toBe('probe');
  });
});

it('tells a dead camera from an encoder that sends nothing', () => {
  const meter = new FrameMeter(0);
  const flow = (frames: number, framesSent: number, ms: number) =>
    meter.onSample(
      [
        { type: 'media-source', kind: 'video', frames },
        { type: 'outbound-rtp', kind: 'video', framesSent },
      ],
      ms,
    );
  expect(flow(0, 0, 250)).toBe('starting');
  expect(flow(9, 9, 1_000)).toBe('flowing');
  expect(flow(99, 9, 4_000)).toBe('notSent');
  expect(flow(99, 9, 7_000)).toBe('notCaptured');
  expect(flow(0, 9, 8_000)).toBe('notCaptured');
  expect(flow(1, 10, 9_000)).toBe('flowing');
});

it.each<[string, (ms: number) => Partial<DeviceSample>, number[]]>([
  ['a dead track', () => ({ condition: 'stalled' }), [1_000, 5_000, 9_000]],
  ['a brief mute', (ms) => ({ condition: ms < 1_000 ? 'muted' : 'working' }), []],
  ['a page that returns', (ms) => ({ isPageHidden: ms < 7_000 }), [8_000]],
  ['a mute on a computer', () => ({ isPhone: false }), []],
  ['an unplugged webcam', () => ({ condition: 'ended', isPhone: false, isPageHidden: true }), [1_000, 5_000, 9_000]],
])('schedules reopening after %s', (_, sampleAt, expected) => {
  const recovery = new DeviceRecovery();
  const attempts = [];
  for (let ms = 0; ms <= 10_000; ms += 500) {
    if (!recovery.shouldReopen({ condition: 'muted', isPhone: true, isPageHidden: false, ...sampleAt(ms) }, ms))
      continue;
    attempts.push(ms);
    recovery.onAttempt(ms);
  }
  expect(attempts).toEqual(expected);
});

const credentials = (name: string) => `a=ice-ufrag:${name}\r\na=ice-pwd:${name}-password\r\n`;
const candidates = (port: number) =>
  `a=candidate:1 1 udp 9 192.0.2.1 ${port} typ host\r\na=candidate:2 1 tcp 1 192.0.2.1 ${port} typ host tcptype passive\r\n`;
const description = (name: string, port: number) =>
  ['audio', 'video']
    .map((kind, mid) => `m=${kind} 9\r\na=mid:${mid}\r\n${candidates(port)}${credentials(name)}`)
    .join('');

it('restarts ICE in every section, with the new UDP and TCP candidates', () => {
  const before = description('old', 5000);
  expect(restartFragment(before)).toBe(`m=audio 9\r\na=mid:0\r\n${credentials('old')}`);
  expect(restartedAnswer(before, credentials('new') + candidates(6000))).toBe(description('new', 6000));
  expect(restartedAnswer(before, '<html>Sign in to Wi-Fi</html>')).toBeUndefined();
});
