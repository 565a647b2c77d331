import { expect, it } from 'vitest';
import { parseAuditAction, parseAuditRead, splitOutcome } from '../audit';

it.each([
  ['cancel c8nbqrec0a', { action: 'cancel', kind: 'auction', target: 'c8nbqrec0a' }],
  ['Canceled auction jar', { action: 'cancel', kind: 'auction', target: 'jar' }],
  ['Set the roles of user m-1 to none', { action: 'roles', kind: 'user', target: 'm-1', roles: [] }],
  [
    'Set the roles of user m-1 to bidder, seller',
    { action: 'roles', kind: 'user', target: 'm-1', roles: ['bidder', 'seller'] },
  ],
  ['unban m-ce80', { action: 'unban', kind: 'user', target: 'm-ce80' }],
  [
    'roles of m-ce80: seller auditor',
    { action: 'roles', kind: 'user', target: 'm-ce80', roles: ['seller', 'auditor'] },
  ],
  ['roles of m-ce80: ', { action: 'roles', kind: 'user', target: 'm-ce80', roles: [] }],
])('parses "%s"', (text, expected) => expect(parseAuditAction(text)).toEqual(expected));

it.each(['', 'ban', 'archive c8nbqrec0a', 'retry film of tea', 'cancel a&tab=users'])(
  'leaves "%s" unparsed',
  (text) => {
    expect(parseAuditAction(text)).toBeUndefined();
  },
);

it.each([
  ['order jar: read the address', { data: 'address', orders: [{ auction: 'jar', offer: 1 }] }],
  [
    'orders jar#2 tea-pot: read the addresses',
    {
      data: 'addresses',
      orders: [
        { auction: 'jar', offer: 2 },
        { auction: 'tea-pot', offer: 1 },
      ],
    },
  ],
  ['order jar: read the messages', { data: 'messages', orders: [{ auction: 'jar', offer: 1 }] }],
  ['export sales.xlsx: read the addresses', { data: 'export', orders: [] }],
  ['Read the address of order jar#2', { data: 'address', orders: [{ auction: 'jar', offer: 2 }] }],
  ['Read the addresses in the export sales.csv', { data: 'export', orders: [] }],
  ['order jar: Ship', undefined],
  ['order jar: read the future', undefined],
  ['chat of jar: {"text":"order a: read the address"}', undefined],
])('parses "%s" as a read', (text, expected) => expect(parseAuditRead(text)).toEqual(expected));

it.each([
  ['', undefined],
  [' (refused)', 'refused'],
  [' (outcome unknown)', 'unknown'],
])('separates the outcome "%s"', (note, outcome) =>
  expect(splitOutcome(`Banned user m-1${note}`)).toEqual({ text: 'Banned user m-1', outcome }),
);
