//! Fixtures, crate-wide tests and the send path benchmark.

#[cfg(test)]
mod audio_batching;
#[cfg(feature = "bench")]
pub mod bench;
pub(crate) mod fixtures;
#[cfg(test)]
mod loss_protection;
#[cfg(test)]
mod no_alloc;
