import { expect, it } from 'vitest';
import { addressLines, cleanAddress, COUNTRIES, missingFields } from '../address';

const typed = {
  name: ' Ann ',
  phone: '555 0100',
  country: 'US',
  line1: '12 Market St',
  line2: ' ',
  city: 'Fresno',
  region: 'CA',
  postal_code: '93650',
};

it('lists every ISO 3166-1 country once', () => expect(new Set(COUNTRIES).size).toBe(249));

it('drops blank fields, and those that the chosen country hides', () => {
  expect(cleanAddress({ ...typed, country: 'KR' })).toEqual({
    name: 'Ann',
    phone: '555 0100',
    country: 'KR',
    line1: '12 Market St',
    postal_code: '93650',
  });
});

it('leaves the rules of each country to the server', () => {
  expect(missingFields({ name: ' ', phone: '', line1: '', country: 'US' })).toEqual(['name', 'phone', 'line1']);
  expect(
    missingFields({ name: 'Ann', phone: '6555 0100', line1: '1 Raffles Place', postal_code: '048616', country: 'SG' }),
  ).toEqual([]);
});

it.each([
  ['\u202d010-5550-0142\u202c', '04524\u200b'],
  ['(+82) 10-5550-0142', '〒100-0001'],
  ['415-555-0142 x12', 'SW1A\u00a01AA'],
  ['０９０－５５５０－０１４２', '１００－０００１'],
  ['٠٥٠٥٥٥٠١٤٢', '100ー0001'],
])('passes the phone number %s and the postal code %s on as pasted', (phone, postal_code) => {
  const pasted = { ...typed, phone, postal_code };
  expect(missingFields(pasted)).toEqual([]);
  expect(cleanAddress(pasted)).toMatchObject({ phone, postal_code });
});

it('writes an address in its country’s order', () => {
  expect(addressLines(cleanAddress(typed))).toEqual(['12 Market St', 'Fresno, CA 93650']);
  expect(addressLines({ ...typed, country: 'KR', postal_code: '04524', line1: '세종대로 110', line2: '3층' })).toEqual([
    '(04524) 세종대로 110',
    '3층',
  ]);
});
