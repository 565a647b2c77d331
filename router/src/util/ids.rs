//! Conventions for user ids, and the encoding of generated ids.

use auction::{Actor, Id, Rights};

/// Whether an id belongs to a registered account.
pub(crate) fn is_registered(id: &Id) -> bool {
    id.as_str().starts_with("m-")
}

pub(crate) fn is_guest(id: &Id) -> bool {
    id.as_str().starts_with("guest-")
}

/// The actor for commands that a node issues itself.
pub(crate) fn system_actor() -> Option<Actor> {
    let rights = Rights::SYSTEM;
    Id::parse("system").map(|id| Actor { id, rights })
}

/// Encodes the low bits of `n` as `digits` characters of Crockford's base 32.
pub(crate) fn base32(n: u64, digits: u32) -> String {
    const ALPHABET: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";
    (0..digits)
        .map(|i| char::from(ALPHABET[(n >> (5 * i)) as usize & 31]))
        .collect()
}
