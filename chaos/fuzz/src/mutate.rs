//! The seeded mutator: bit flips, boundary integers, splices, truncation and token replacement.

use std::ops::Range;
use testkit::Rng;

/// Values that text parsers tend to mishandle.
const TOKENS: &[&str] = &[
    "",
    "0",
    "-1",
    "+1",
    "96",
    "97",
    "128",
    "256",
    "65536",
    "1.5",
    "1e999",
    "1000000000000001",
    "18446744073709551615",
    "18446744073709551616",
    "null",
    "true",
    "[]",
    "{}",
    "\\u0000",
    "\r",
    "\r\n",
    "\u{85}",
    "등",
];

/// A random input of `corpus` with one to three mutations.
pub(crate) fn mutated(corpus: &[Vec<u8>], rng: &mut Rng) -> Vec<u8> {
    let mut input = rng.pick(corpus);
    for _ in 0..rng.pick(&[1, 1, 2, 3]) {
        if !input.is_empty() {
            mutate(&mut input, &corpus[index(rng, corpus.len())], rng);
        }
    }
    input
}

/// Applies one mutation. `donor` supplies the bytes of splices. Neither may be empty.
fn mutate(input: &mut Vec<u8>, donor: &[u8], rng: &mut Rng) {
    let at = index(rng, input.len());
    let (replaced, replacement) = match rng.below(12) {
        // Almost any change to the bytes of JSON breaks its syntax, so half of its mutations replace a whole value.
        _ if input[0] == b'{' && rng.one_in(2) => {
            let value = json_value(input, at);
            let quote = if input.get(value.start) == Some(&b'"') {
                "\""
            } else {
                ""
            };
            (value, [quote, rng.pick(TOKENS), quote].concat().into_bytes())
        }
        0 | 1 => (at..at + 1, vec![input[at] ^ (1 << rng.below(8))]),
        2 => (at..at + 1, vec![rng.next_u64() as u8]),
        3..=5 => {
            let bytes = boundary_integer(rng);
            // Most binary fields are aligned, to at most 4 bytes.
            let at = if rng.one_in(4) {
                at
            } else {
                at - at % bytes.len().min(4)
            };
            (at..input.len().min(at + bytes.len()), bytes)
        }
        6 => (at..input.len(), Vec::new()),
        7 => (span(input, rng), Vec::new()),
        8 => (at..at, donor[span(donor, rng)].repeat(rng.pick(&[1, 1, 2, 40]))),
        9 => (token(input, at), rng.pick(TOKENS).into()),
        10 => (token(input, at), donor[token(donor, index(rng, donor.len()))].to_vec()),
        _ => {
            let start = line(input, at).start;
            (start..start, donor[line(donor, index(rng, donor.len()))].to_vec())
        }
    };
    input.splice(replaced, replacement);
}

/// An integer of 1, 2, 4 or 8 bytes at the edge of its signed or unsigned range, in either byte order.
fn boundary_integer(rng: &mut Rng) -> Vec<u8> {
    let width: usize = rng.pick(&[1, 2, 4, 8, 8]);
    let max = u64::MAX >> (64 - 8 * width);
    let value = rng.pick(&[0, 1, 3, max / 2, max / 2 + 1, max - 1, max]);
    let mut bytes = value.to_le_bytes()[..width].to_vec();
    if rng.one_in(2) {
        bytes.reverse();
    }
    bytes
}

fn index(rng: &mut Rng, len: usize) -> usize {
    rng.below(len as u64) as usize
}

/// A random range of up to 40 bytes.
fn span(bytes: &[u8], rng: &mut Rng) -> Range<usize> {
    let start = index(rng, bytes.len());
    start..bytes.len().min(start + 1 + index(rng, 40))
}

/// The run of letters and digits around `at`, which may be empty.
fn token(bytes: &[u8], at: usize) -> Range<usize> {
    run_around(bytes, at, u8::is_ascii_alphanumeric)
}

/// The value of the JSON member around `at`. It is only approximate for nested values and strings with punctuation.
fn json_value(bytes: &[u8], at: usize) -> Range<usize> {
    let member = run_around(bytes, at, |byte| !b",}".contains(byte));
    let colon = bytes[member.clone()].iter().position(|byte| *byte == b':');
    member.start + colon.map_or(0, |colon| colon + 1)..member.end
}

/// The line around `at`, with its line feed.
fn line(bytes: &[u8], at: usize) -> Range<usize> {
    let text = run_around(bytes, at, |byte| *byte != b'\n');
    text.start..bytes.len().min(text.end + 1)
}

fn run_around(bytes: &[u8], at: usize, belongs: fn(&u8) -> bool) -> Range<usize> {
    let before = bytes[..at].iter().rev().take_while(|byte| belongs(byte)).count();
    let after = bytes[at..].iter().take_while(|byte| belongs(byte)).count();
    at - before..at + after
}
