import { describe, expect, it } from 'vitest';
import { countReload, hasAmounts, isNewer, planReload } from '../release';
import type { ServerMessage } from '../types';

it.each([
  ['0.8.0', true],
  ['0.7.1', true],
  ['0.10.0', true],
  ['1.0.0-rc.1', true],
  ['0.7.0', false],
  ['0.7.0-next', false],
  ['0.6.12', false],
  ['nginx', false],
  [null, false],
  [undefined, false],
])('the release %s outdates a page of 0.7.0: %s', (stated, expected) => {
  expect(isNewer(stated, '0.7.0')).toBe(expected);
});

it.each([
  [{ t: 'snap', auction: { price: 0, min_next_bid: 1 } }, true],
  [{ t: 'snap', auction: { price: 0, next_bid: 1 } }, false],
  [{ t: 'changed', lot: { price: 0, min_next_bid: 1 } }, false],
  [{ t: 'event', event: { price: 5 } }, true],
  [{ t: 'event', event: { price: '5' } }, false],
  [{ t: 'event' }, false],
  [{ t: 'state', price: 5, least: 6 }, true],
  [{ t: 'state', price: 5, min_next_bid: 6 }, false],
  [{ t: 'state', price: 5, least: 6, events: [{ price: { minor: 5 } }] }, false],
  [{ t: 'verdict', verdict: { price: 5, min_next_bid: 6 } }, true],
  [{ t: 'verdict', problem: { code: 'busy' } }, true],
  [{ t: 'verdict', result: { price: 5, min_next_bid: 6 } }, false],
  [{ t: 'show', show: { lots: [{ outcome: 'sold', price: 5 }, { outcome: 'unsold' }, {}] } }, true],
  [{ t: 'show', show: { lots: [{ outcome: 'sold', hammer_price: 5 }] } }, false],
  [{ t: 'show', show: { queue: [] } }, false],
  [{ t: 'show_delta', placed: [{ lot: { outcome: 'sold' } }] }, false],
  [{ t: 'chat' }, true],
  [{ t: 'unknown' }, true],
])('the frame %j has its amounts: %s', (frame, expected) => {
  expect(hasAmounts(frame as ServerMessage)).toBe(expected);
});

describe('the reload of an outdated page', () => {
  const IDLE = { isBusy: false, lacksAmounts: false };
  const BUSY = { isBusy: true, lacksAmounts: false };
  const WITHOUT_AMOUNTS = { isBusy: true, lacksAmounts: true };

  it('is spread over 5 to 35 s of idle time', () => {
    expect([0, 0.5, 1].map((random) => planReload(undefined, IDLE, 1_000, random)?.atMs)).toEqual([
      6_000, 21_000, 36_000,
    ]);
  });

  it('keeps its time while the page stays idle', () => {
    const plan = planReload(undefined, IDLE, 0, 0.5);
    expect(planReload(plan, IDLE, 10_000, 0)).toBe(plan);
  });

  it('is cancelled by activity, even when it is due', () => {
    expect(planReload(planReload(undefined, IDLE, 0, 0), BUSY, 60_000, 0)).toBeUndefined();
  });

  it('comes within 2 s of a missing amount, even during a lot', () => {
    const plan = planReload(planReload(undefined, IDLE, 0, 1), WITHOUT_AMOUNTS, 1_000, 1);
    expect(plan?.atMs).toBe(3_000);
    expect(planReload(plan, WITHOUT_AMOUNTS, 2_000, 1)).toBe(plan);
  });

  it('happens three times at most, until one brings another release', () => {
    expect([null, '0.7.0 1', '0.7.0 2', '0.7.0 3'].map((record) => countReload(record, '0.7.0'))).toEqual([
      '0.7.0 1',
      '0.7.0 2',
      '0.7.0 3',
      undefined,
    ]);
    expect(countReload('0.7.0 3', '0.8.0')).toBe('0.8.0 1');
  });
});
