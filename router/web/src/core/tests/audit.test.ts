import { expect, it } from 'vitest';
import { parseAuditAction, parseAuditRead } from '../audit';

it.each([
  ['cancel c8nbqrec0a', { action: 'cancel', kind: 'auction', target: 'c8nbqrec0a' }],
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
  ['order jar: Ship', undefined],
  ['order jar: read the future', undefined],
  ['chat of jar: {"text":"order a: read the address"}', undefined],
])('parses "%s" as a read', (text, expected) => expect(parseAuditRead(text)).toEqual(expected));
