//! Helpers shared by the tests of several crates. Only tests and the simulator may use this crate.

pub mod allocations;
pub mod polling;
mod rng;
pub mod seeds;
pub mod timing;

pub use rng::Rng;
