import { expect, it } from 'vitest';
import { addressLines, cleanAddress, COUNTRIES, missingFields } from '../address';

const typed = { name: ' Ann ', phone: '555 0100', country: 'US', line1: '12 Market St', line2: ' ', city: 'Fresno', region: 'CA', postal_code: '93650' };

it('lists every ISO 3166-1 country once', () => expect(new Set(COUNTRIES).size).toBe(249));

it('drops blank fields, and those that the chosen country hides', () => {
  expect(cleanAddress({ ...typed, country: 'KR' })).toEqual({ name: 'Ann', phone: '555 0100', country: 'KR', line1: '12 Market St', postal_code: '93650' });
});

it('requires a postal code in Korea and a city elsewhere', () => {
  const bare = { name: ' ', phone: '1', line1: 'x' };
  expect(missingFields({ ...bare, country: 'KR' })).toEqual(['name', 'postal_code']);
  expect(missingFields({ ...bare, country: 'HK' })).toEqual(['name', 'city']);
});

it('writes an address in its country’s order', () => {
  expect(addressLines(cleanAddress(typed))).toEqual(['12 Market St', 'Fresno, CA 93650']);
  expect(addressLines({ ...typed, country: 'KR', postal_code: '04524', line1: '세종대로 110', line2: '3층' })).toEqual(['(04524) 세종대로 110', '3층']);
});
