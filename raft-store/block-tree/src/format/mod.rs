//! The encodings of keys, blocks and the persisted state. Nothing here does I/O.

pub(crate) mod block;
pub(crate) mod boundary;
mod codec;
pub(crate) mod extents;
pub(crate) mod filter;
pub(crate) mod frame;
pub(crate) mod key;
pub(crate) mod state;
