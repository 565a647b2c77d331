//! An order-preserving encoding of keys with several parts.

use crate::error::corrupt;
use std::{borrow::Cow, io};

/// Ends each part, and sorts before every byte within one.
pub(crate) const TERMINATOR: u8 = 0;
/// The bytes 0 and 1 are written as this byte and their value plus one.
const ESCAPE: u8 = 1;

/// Encodes a key so that bytewise order is part-by-part order. Its leading parts encode to a prefix of it.
pub fn join_key<P: AsRef<[u8]>>(parts: &[P]) -> Vec<u8> {
    let mut key = Vec::with_capacity(parts.iter().map(|part| part.as_ref().len() + 1).sum());
    for part in parts {
        for &byte in part.as_ref() {
            match byte {
                TERMINATOR | ESCAPE => key.extend([ESCAPE, byte + 1]),
                _ => key.push(byte),
            }
        }
        key.push(TERMINATOR);
    }
    key
}

/// Reverses `join_key`. Fails with `InvalidData` unless the key has exactly `N` parts, all UTF-8.
pub fn split_key<const N: usize>(key: &[u8]) -> io::Result<[Cow<'_, str>; N]> {
    let wrong_count = || corrupt(format_args!("a stored key does not have {N} parts"));
    let mut rest = std::str::from_utf8(key).map_err(|_| corrupt("a stored key is not UTF-8"))?;
    let mut parts = [const { Cow::Borrowed("") }; N];
    for part in &mut parts {
        let (escaped, after) = rest.split_once(char::from(TERMINATOR)).ok_or_else(wrong_count)?;
        *part = unescape(escaped)?;
        rest = after;
    }
    if rest.is_empty() { Ok(parts) } else { Err(wrong_count()) }
}

fn unescape(escaped: &str) -> io::Result<Cow<'_, str>> {
    if !escaped.contains(char::from(ESCAPE)) {
        return Ok(Cow::Borrowed(escaped));
    }
    let mut part = String::new();
    let mut characters = escaped.chars();
    while let Some(character) = characters.next() {
        if character != char::from(ESCAPE) {
            part.push(character);
            continue;
        }
        match characters.next() {
            Some('\u{1}') => part.push('\0'),
            Some('\u{2}') => part.push('\u{1}'),
            _ => return Err(corrupt("a stored key has an invalid escape")),
        }
    }
    Ok(Cow::Owned(part))
}
