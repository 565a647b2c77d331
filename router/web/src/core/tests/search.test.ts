import { expect, it } from 'vitest';
import { parseSearch } from '../search';

const parse = (query: string) => parseSearch(new URLSearchParams(query), 'KRW', 10 * 86_400_000);

it.each([
  ['q=+lamp+&state=live', { q: 'lamp', state: 'live' }],
  ['q=달항ㅇ', { q: '달항' }],
  ['q=ㅋㅋ', { q: 'ㅋㅋ' }],
  ['min=2만', { currency: 'KRW', min: 20_000 }],
  ['max=12.50&currency=USD', { currency: 'USD', max: 1_250 }],
  ['currency=USD&days=7', { from_ms: 3 * 86_400_000 }],
])('reads %s', (query, expected) => expect(parse(query)).toEqual({ ok: true, query: { limit: 30, ...expected } }));

it.each([['min=cheap', 'min', 'format'], ['min=5&max=4', 'max', 'range']])('refuses %s', (query, field, why) => {
  expect(parse(query)).toEqual({ ok: false, field, why });
});
