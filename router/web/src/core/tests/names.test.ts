import { describe, expect, it } from 'vitest';
import { displayName, isValidName, learnName, tailIfAmbiguous } from '../names';

describe('guest names', () => {
  it.each(["O'Brien", 'O’Brien', 'प्रिया', 'minji_', 'J.R.', '민지🌸'])('accepts %s', (name) => {
    expect(isValidName(name)).toBe(true);
  });
  it.each(['', '...', '\u3164', 'a\u202eb', 'a\nb', 'x'.repeat(25)])('refuses %j', (name) => {
    expect(isValidName(name)).toBe(false);
  });
  it.each([
    ['guest-anon-ebafbceca780x7k2abcd', '민지'],
    ['guest-anon-ZQOoQlUx7k2m9qa', '가나'],
    ['guest-jr-4a2e522e23456723', 'J.R.'],
    // A right-to-left override falls back to the plain letters.
    ['guest-ab-61e280ae62x7k2abcd', 'Ab'],
  ])('are read from the id %s', (id, name) => {
    expect(displayName(id)).toBe(name);
  });
  it('have a tail only while they are unknown or shared', () => {
    const [first, second] = ['guest-anon-000000a8', 'guest-anon-000000b9'];
    expect(tailIfAmbiguous(first)).toBe('a8');
    learnName(first, '김민지');
    expect(tailIfAmbiguous(first)).toBe('');
    learnName(second, '김 민지');
    expect([tailIfAmbiguous(first), tailIfAmbiguous(second)]).toEqual(['a8', 'b9']);
  });
  it("have a tail if they are the seller's", () => {
    learnName(`m-${'0'.repeat(32)}`, 'Sora');
    expect(displayName('guest-jun-00000011')).toBe('Jun');
    expect([tailIfAmbiguous('guest-sora-000000c7'), tailIfAmbiguous('guest-jun-000000d6')]).toEqual(['c7', 'd6']);
  });
});
