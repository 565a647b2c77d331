import { describe, expect, it } from 'vitest';
import { chooseLang, fill, type Key } from '..';
import { en as enMain } from '../en';
import { ko as koMain } from '../ko';
import { areaTables } from './areas';

const en: Record<Key, string> = Object.assign({}, enMain, ...(await areaTables('en')));
const ko: Record<Key, string> = Object.assign({}, koMain, ...(await areaTables('ko')));
const blanks = (text: string) => [...text.matchAll(/\{(\w+)\}/g)].map((m) => m[1]).sort();

describe('the two languages', () => {
  it('have the same keys', () => {
    expect(Object.keys(ko).sort()).toEqual(Object.keys(en).sort());
  });
  it.each(Object.keys(en) as (keyof typeof en)[])('%s has words and the same blanks', (key) => {
    expect(ko[key].trim()).not.toBe('');
    expect(en[key].trim()).not.toBe('');
    expect(blanks(ko[key])).toEqual(blanks(en[key]));
  });
});

// No payment provider moves money, so the seller must not be told that an order is paid.
it('tells the seller to confirm a payment that the buyer only reported', () => {
  expect(en['order.seller.payment_reported']).toMatch(/buyer reports.*confirm that you received/);
  expect(ko['order.seller.payment_reported']).toMatch(/구매자가.*알렸어요.*입금을 직접 확인/);
});

// A guest's token is renewed only while a page is open.
it.each(['guest.keepOrders', 'guest.browserOnly'] as const)('%s warns that a guest session expires', (key) => {
  expect(en[key]).toMatch(/limited time|expires/);
  expect(ko[key]).toMatch(/일정 기간/);
});

it.each([
  ['{a}{으로/로}', '14,000원', '14,000원으로'], ['{a}{으로/로}', '카카오', '카카오로'], ['{a}{으로/로}', '구글', '구글로'], ['{a}{으로/로}', 'Google', 'Google로'],
  ['{a}{으로/로}', '$12.50', '$12.50로'], ['{a}{이/가}', '서울', '서울이'], ['‘{a}’{을/를}', '에어포스 1', '‘에어포스 1’을'], ['{a}{은/는}', '민지🌸', '민지🌸는'],
  ['{a}', '{b}{이/가}', '{b}{이/가}'],
])('chooses the particle in %s after %s', (text, a, expected) => expect(fill(text, { a, b: 'x' })).toBe(expected));

it('leaves the choice of every particle after a value to `fill`', () => {
  const fixedParticle = /\([은는이가을를과와으]\)|\{\w+\}[’”]?(?:은|는|이|가|을|를|과|와|로|으로|예요|이에요)(?![가-힣])/;
  expect(Object.values(ko).filter((text) => fixedParticle.test(text))).toEqual([]);
});

it('has no particle pairs in notifications, which the push worker fills without `fill`', () => {
  expect(Object.entries(ko).filter(([key, text]) => key.startsWith('notice.') && /\{[가-힣]+\//.test(text))).toEqual([]);
});

it('fills blanks and leaves unknown ones', () => {
  expect(fill('{a} and {b} and {a}', { a: 1 })).toBe('1 and {b} and 1');
});

it.each([
  [null, ['ko-KR', 'en'], 'ko'], [null, ['en-GB'], 'en'], [null, ['fr', 'ko'], 'ko'], [null, ['fr'], 'en'], ['en', ['ko'], 'en'], ['xx', ['ko'], 'ko'], [null, [], 'en'],
] as const)('stored %s, browser %o: %s', (stored, languages, lang) => expect(chooseLang(stored, languages)).toBe(lang));
