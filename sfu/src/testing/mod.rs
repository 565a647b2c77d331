//! Fixtures and crate-wide tests.

mod audio_batching;
pub(crate) mod fixtures;
mod loss_protection;
mod no_alloc;
