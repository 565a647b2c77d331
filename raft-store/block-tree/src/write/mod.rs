//! The operations that derive a new tree from an old one.
//!
//! Each must leave every block either reachable from the new root, or released exactly once. Erasure and the deletion
//! of packs both depend on that.

pub(crate) mod blocks;
pub(crate) mod compact;
pub(crate) mod import;
pub(crate) mod merge;
