//! Immutable views of a store's trees.

pub(crate) mod pin;
pub(crate) mod reader;
pub(crate) mod tree;
pub(crate) mod verify;
