import { expect, it } from 'vitest';
import { parseAuditAction } from '../audit';

it.each([
  ['cancel c8nbqrec0a', { action: 'cancel', kind: 'auction', target: 'c8nbqrec0a' }],
  ['unban m-ce80', { action: 'unban', kind: 'user', target: 'm-ce80' }],
  ['roles of m-ce80: seller auditor', { action: 'roles', kind: 'user', target: 'm-ce80', roles: ['seller', 'auditor'] }],
  ['roles of m-ce80: ', { action: 'roles', kind: 'user', target: 'm-ce80', roles: [] }],
])('parses "%s"', (text, expected) => expect(parseAuditAction(text)).toEqual(expected));

it.each(['', 'ban', 'archive c8nbqrec0a', 'retry film of tea', 'cancel a&tab=users'])('leaves "%s" unparsed', (text) => {
  expect(parseAuditAction(text)).toBeUndefined();
});
