import { expect, it } from 'vitest';
import { kind, matchesQuery, type Schema } from '../describe';

it.each([
  [{ type: 'integer', minimum: 1, maximum: 720 }, 'integer ≥ 1, ≤ 720'],
  [{ type: 'integer', minimum: 0, maximum: 2 ** 64 }, 'integer'],
  [{ type: ['string', 'null'], maxLength: 300 }, 'string ≤ 300'],
  [{ type: ['string', 'null'], enum: ['sold', 'unsold', null] }, 'sold | unsold'],
  [{ oneOf: [{ type: 'null' }, { $ref: '#/components/schemas/Order' }] }, 'Order'],
  [{ type: 'array', items: { type: 'array', minItems: 2, maxItems: 2, items: { type: 'integer' } } }, 'list of 2 of integer'],
  [{ type: 'object', additionalProperties: { type: 'string' } }, 'object of string'],
  [{}, 'any'],
] satisfies [Schema, string][])('%o is %s', (schema, words) => expect(kind(schema)).toBe(words));

it.each([
  ['', true],
  [' place bid ', true],
  ['BID Place', true],
  ['post bids', true],
  ['place order', false],
])('the query "%s" finds "Place a bid": %s', (query, isFound) =>
  expect(matchesQuery(query, '/api/v1/auctions/{id}/bids', 'Place a bid', undefined, 'post')).toBe(isFound),
);
