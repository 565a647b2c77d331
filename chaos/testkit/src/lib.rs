//! Helpers shared by the tests of several crates. Use this crate as a dev-dependency only.

pub mod timing;
