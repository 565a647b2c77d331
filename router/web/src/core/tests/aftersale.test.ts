import { expect, it } from 'vitest';
import { mergeMessages } from '../aftersale';
import { trackingUrl } from '../carriers';

const messages = (numbers: number[], since = 0) => numbers.map((number) => ({ number, at_ms: since + number }));

it.each([
  ['keeps older messages that the page overlaps', messages([1, 2, 3]), messages([3, 4]), messages([1, 2, 3, 4])],
  ['leaves no gap', messages([1, 2]), messages([5, 6]), messages([5, 6])],
  [
    'drops an erased thread whose numbers are used again',
    messages([1, 2]),
    messages([2, 3], 100),
    messages([2, 3], 100),
  ],
  ['drops an erased thread', messages([1, 2]), [], []],
])('merging messages %s', (_, loaded, newest, expected) => expect(mergeMessages(loaded, newest)).toEqual(expected));

it.each([
  ['cj 대한통운', '6889-1234 5678', 'https://trace.cjlogistics.com/next/tracking.html?wblNo=688912345678'],
  ['ups', '1z999', 'https://www.ups.com/track?tracknum=1Z999'],
  ['로젠', '../../login', undefined],
  ['UPS', '1&next=x', undefined],
  ['UPS', '', undefined],
  ['https://shop.example/', '1', undefined],
])('the tracking link of %s %s', (carrier, number, url) => expect(trackingUrl(carrier, number)).toBe(url));
