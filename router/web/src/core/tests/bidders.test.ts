import { expect, it } from 'vitest';
import { type BidderLevel, levelChoice, obstacleFor } from '../bidders';

const ALL: BidderLevel[] = ['anyone', 'account', 'address', 'card'];
const token = (bidding: string[] | undefined) => `head.${btoa(JSON.stringify({ bidding }))}.signature`;

it.each<[string, BidderLevel[], BidderLevel | undefined, BidderLevel | undefined, BidderLevel | undefined, number]>([
  ['the strictest by default', ALL, undefined, undefined, 'card', 4],
  ['anyone without a sign-in provider', ['anyone'], undefined, undefined, 'anyone', 1],
  ['the show’s by default', ALL, undefined, 'account', 'account', 3],
  ['no less than the show’s', ALL, 'anyone', 'address', 'address', 2],
  ['no less than the operator’s', ['address', 'card'], 'anyone', undefined, 'address', 2],
  ['an earlier choice that is no longer offered', ['anyone'], 'account', undefined, 'account', 2],
  ['none until the levels have loaded', [], undefined, undefined, undefined, 0],
])('selects %s', (_, offered, chosen, floor, level, count) => {
  const choice = levelChoice(offered, chosen, floor);
  expect([choice.level, choice.options.length]).toEqual([level, count]);
});

it.each<[BidderLevel | null, string, string[] | undefined, string | undefined]>([
  ['anyone', 'guest-ann-1', undefined, undefined],
  ['anyone', 'guest-ann-1', ['suspended'], 'suspended'],
  ['card', 'guest-ann-1', undefined, 'sign_in'],
  ['account', 'm-ann', undefined, undefined],
  ['card', 'm-ann', ['card'], 'address'],
  ['card', 'm-ann', ['address'], 'card'],
  ['card', 'm-ann', ['address', 'card'], undefined],
  ['address', 'm-ann', ['address'], undefined],
  [null, 'm-ann', ['suspended'], undefined],
])('at level %s, %s with %o meets %s', (level, user, standing, obstacle) => {
  expect(obstacleFor({ guests: level === 'anyone', bidder_level: level }, user, token(standing))).toBe(obstacle);
});
