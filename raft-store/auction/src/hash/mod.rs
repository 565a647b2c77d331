//! Hashing primitives whose output is the same on every replica and in every build.

pub(crate) mod canonical_text;
pub(crate) mod stable;
pub(crate) mod sum;
pub(crate) mod table;
