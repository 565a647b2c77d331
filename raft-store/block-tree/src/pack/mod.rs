//! Pack files, and the caches in front of them.

pub(crate) mod cache;
mod clock;
pub(crate) mod files;
