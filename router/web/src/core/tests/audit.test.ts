import { expect, it } from 'vitest';
import { audit } from '../../i18n/en/audit';
import { auditParser, parseAmount, subjectsOf } from '../audit';

const parse = auditParser(Object.entries(audit).filter(([key]) => key.startsWith('audit.did.')));

it.each([
  ['Canceled auction jar', 'auction.cancel', { auction: 'jar' }],
  ['Canceled overdue order jar#2', 'order.overdue', { orders: 'jar#2' }],
  ['Set the roles of user m-1 to bidder, seller', 'user.roles', { user: 'm-1', roles: 'bidder, seller' }],
  ['Pinned “a [b: c]” in the chat of jar', 'chat.pin', { text: 'a [b: c]', room: 'jar' }],
  ['Exported a.csv of seller m-1', 'export.seller', { id: 'a.csv', user: 'm-1' }],
  ['cancel c8nbqrec0a', 'auction.cancel', { auction: 'c8nbqrec0a' }],
  ['unban m-ce80', 'user.unban', { user: 'm-ce80' }],
  ['roles of m-ce80: seller auditor', 'user.roles', { user: 'm-ce80', roles: 'seller, auditor' }],
  ['roles of m-ce80: ', 'user.roles', { user: 'm-ce80', roles: 'none' }],
  ['order jar: read the address', 'read.address', { orders: 'jar' }],
  ['orders jar#2 tea-pot: read the addresses', 'read.addresses', { orders: 'jar#2, tea-pot' }],
  ['export sales.xlsx: read the addresses', 'read.export', { id: 'sales.xlsx' }],
])('parses "%s"', (text, key, blanks) => {
  expect(parse(text)).toEqual({ key: `audit.did.${key}`, text, blanks, details: [] });
});

it.each([
  '',
  'ban',
  'cancel all',
  'cancel a&tab=users',
  'order jar: read the future',
  'chat of jar: {"text":"order a: read the address"}',
])('leaves "%s" unparsed', (text) => expect(parse(text)).toEqual({ text, blanks: {}, details: [] }));

it.each([
  ['', undefined],
  [' (refused)', 'refused'],
  [' (outcome unknown)', 'unknown'],
])('separates the outcome "%s"', (note, outcome) => {
  const entry = parse(`Resolved the dispute about order jar [outcome: refund]${note}`);
  expect([entry.outcome, entry.details]).toEqual([outcome, [{ name: 'outcome', value: 'refund' }]]);
});

it('keeps a setting whole, whatever its text contains', () => {
  const what = String.raw`Saved the site settings [name: "a; b → \"c\"]" → "x: y"; fees.processing_bps: 5 → null]`;
  expect(parse(what).details).toEqual([
    { name: 'name', before: 'a; b → "c"]', value: 'x: y' },
    { name: 'fees.processing_bps', before: 5, value: null },
  ]);
});

it('omits a setting that was absent and is still empty', () => {
  const what = 'Saved the site settings [accent: null → ""; currencies: null → []; commission_bps: null → 0]';
  expect(parse(what).details).toEqual([{ name: 'commission_bps', before: null, value: 0 }]);
});

it('keeps the summary of an older entry about settings', () => {
  expect(parse('Saved the tax settings with 3 rates; tax is on')).toMatchObject({
    key: 'audit.did.site.tax',
    details: [{ name: '', value: '3 rates, tax is on' }],
  });
});

it('finds amounts and subjects', () => {
  expect(parseAmount('-200 minor units of KRW')).toEqual({ minor: -200, currency: 'KRW' });
  expect(subjectsOf('case', 'user-m-1')).toEqual([{ kind: 'user', id: 'm-1' }]);
  expect(subjectsOf('orders', 'jar#2, pot')).toEqual([
    { kind: 'auction', id: 'jar', offer: '2' },
    { kind: 'auction', id: 'pot' },
  ]);
  expect(subjectsOf('text', 'jar')).toEqual([]);
});
