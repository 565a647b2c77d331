//! Mutation fuzzing of the parsers that read outside input.
//!
//! ```text
//!   valid input --> a few mutations --> checksums recomputed --> target: parse, then assert properties
//! ```
//!
//! A case depends only on its target and seed. There is no coverage feedback, so the depth comes from the corpus, and
//! the share of accepted cases shows whether mutations get past a parser's first checks. Arithmetic overflow is
//! detected only in a profile with overflow checks, such as `dev`.
//!
//! `tests/parsers.rs` runs fixed seeds, and the `chaos-fuzz` binary runs fresh ones.
#![allow(clippy::expect_used, reason = "a target reports a violated property by panicking")]

mod mutate;
pub mod targets;

use std::{fmt, ops::Range, panic};
use testkit::Rng;

/// A parser under test.
pub struct Target {
    /// The name on the command line.
    pub name: &'static str,
    /// Parses an input and panics if a property is violated. Returns whether the parser accepted the input.
    pub check: fn(&[u8]) -> bool,
    /// Builds the valid inputs that are mutated.
    pub corpus: fn() -> Vec<Vec<u8>>,
    /// Recomputes the checksums or signatures of a mutated input.
    pub repair: fn(&mut [u8]),
    /// The number of cases in a brief run.
    pub cases: u64,
}

impl Target {
    /// Runs one case per seed. Returns how many the parser accepted, or the first failure.
    pub fn run(&self, seeds: Range<u64>) -> Result<u64, Failure> {
        let corpus = (self.corpus)();
        let mut accepted = 0;
        for seed in seeds {
            let input = self.input(&corpus, seed);
            match panic::catch_unwind(|| (self.check)(&input)) {
                Ok(is_accepted) => accepted += u64::from(is_accepted),
                Err(_) => {
                    let target = self.name;
                    return Err(Failure { target, seed, input });
                }
            }
        }
        Ok(accepted)
    }

    fn input(&self, corpus: &[Vec<u8>], seed: u64) -> Vec<u8> {
        let mut rng = Rng::new(seed);
        let mut input = mutate::mutated(corpus, &mut rng);
        // Some cases keep their stale checksums, to test the checks themselves.
        if !rng.one_in(5) {
            (self.repair)(&mut input);
        }
        input
    }
}

/// A case that panicked. The panic hook has already printed the message and its location.
#[derive(Debug)]
pub struct Failure {
    /// The target's name.
    pub target: &'static str,
    /// The case's seed.
    pub seed: u64,
    /// The input that the target received.
    pub input: Vec<u8>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { target, seed, input } = self;
        writeln!(
            f,
            "target {target} failed with seed {seed} on b\"{}\"",
            input.escape_ascii()
        )?;
        write!(f, "repeat it with: make fuzz FUZZ={target} ARGS=\"--seed {seed}\"")
    }
}
