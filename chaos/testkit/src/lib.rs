//! Helpers shared by the tests of several crates. Use this crate as a dev-dependency only.

mod rng;
pub mod timing;

pub use rng::Rng;
