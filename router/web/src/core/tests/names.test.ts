import { describe, expect, it } from 'vitest';
import { displayName, isValidName, learnName, needsName, tailIfAmbiguous } from '../names';

describe('guest names', () => {
  it.each(["O'Brien", 'O’Brien', 'प्रिया', 'minji_', 'J.R.', '민지🌸'])('accepts %s', (name) => {
    expect(isValidName(name)).toBe(true);
  });
  it.each(['', '...', '\u3164', 'a\u202eb', 'a\nb', 'x'.repeat(25)])('refuses %j', (name) => {
    expect(isValidName(name)).toBe(false);
  });
  it.each(['guest-mina-x7k2abcd', 'guest-anon-ebafbceca780x7k2abcd', 'guest-anon-ZQOoQlUx7k2m9qa'])(
    'are not read from the id %s',
    (id) => {
      expect([displayName(id), needsName(id)]).toEqual([undefined, true]);
    },
  );
  it('are forgotten after an erasure, and not requested again', () => {
    const id = 'guest-eve-x7k2abcd';
    learnName(id, 'eve');
    expect(displayName(id)).toBe('Eve');
    learnName(id, '');
    expect([displayName(id), needsName(id)]).toEqual([undefined, false]);
  });
  it('stay erased when the user returns under another name', () => {
    const id = `m-${'1'.repeat(32)}`;
    for (const name of ['Ann', '', 'Reborn']) learnName(id, name);
    expect(displayName(id)).toBeUndefined();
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
    learnName('guest-anon-000000c7', 'sora');
    expect(tailIfAmbiguous('guest-anon-000000c7')).toBe('c7');
  });
});
