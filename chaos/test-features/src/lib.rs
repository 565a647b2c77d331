//! An empty crate whose dev-dependencies turn on every feature of the test suite's build.
//!
//! Cargo unifies features across the packages that a command selects. `make quick` selects this one beside the crate
//! under test, and so reuses the dependencies that `make test` has compiled. Nothing of this crate is built for that.
//! It plays the part of a `workspace-hack` crate, without changing what the other crates depend on.
