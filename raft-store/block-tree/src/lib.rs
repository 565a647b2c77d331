//! Copy-on-write prolly trees of compressed blocks.
