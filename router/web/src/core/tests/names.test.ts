import { describe, expect, it } from 'vitest';
import { isValidName } from '../names';

describe('guest names', () => {
  it.each(["O'Brien", 'O’Brien', 'प्रिया', 'minji_', 'J.R.', '민지🌸'])('accepts %s', (name) => {
    expect(isValidName(name)).toBe(true);
  });
  it.each(['', '...', '\u3164', 'a\u202eb', 'a\nb', 'x'.repeat(25)])('refuses %j', (name) => {
    expect(isValidName(name)).toBe(false);
  });
});
