//! A seeded random number generator (SplitMix64) for bots, jitter and test plans.

use rand_xoshiro::{
    SplitMix64,
    rand_core::{Rng as _, SeedableRng as _},
};

/// The amount by which `SplitMix64` advances its state.
const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// A seeded pseudo-random number generator. Not cryptographically secure.
#[derive(Clone, Debug)]
pub struct SeededRng(u64);

impl SeededRng {
    /// Creates a generator from a seed.
    #[must_use]
    pub fn new(seed: u64) -> SeededRng {
        SeededRng(seed)
    }

    /// Derives an independent generator from this one and `salt`, so that one bot's draws do not affect another's.
    #[must_use]
    pub fn fork(&self, salt: u64) -> SeededRng {
        let mut forked = SeededRng(self.0 ^ salt.wrapping_mul(0xd6e8_feb8_6659_fd93));
        forked.next_u64();
        forked
    }

    /// Returns 64 uniformly distributed bits.
    pub fn next_u64(&mut self) -> u64 {
        // The state is kept here because `fork` needs it and the library hides it.
        let bits = SplitMix64::seed_from_u64(self.0).next_u64();
        self.0 = self.0.wrapping_add(GAMMA);
        bits
    }

    /// A number in `0..n`; 0 if `n` is 0.
    pub fn below(&mut self, n: u64) -> u64 {
        // The bias of multiply-shift reduction is below 2^-32 for every n used here.
        ((u128::from(self.next_u64()) * u128::from(n)) >> 64) as u64
    }

    /// A number in `from..=to`.
    pub fn between(&mut self, from: u64, to: u64) -> u64 {
        from.saturating_add(self.below(to.saturating_sub(from).saturating_add(1)))
    }

    /// True with a probability of `percent` in 100.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// A random element, or `None` if `items` is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.below(items.len() as u64) as usize)
    }

    /// An id of 16 letters and digits after `prefix`.
    pub fn id(&mut self, prefix: &str) -> String {
        const LETTERS: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
        let mut bits = u128::from(self.next_u64()) << 64 | u128::from(self.next_u64());
        let mut text = String::with_capacity(prefix.len() + 17);
        text.push_str(prefix);
        for _ in 0..16 {
            text.push(char::from(LETTERS[(bits & 31) as usize]));
            bits >>= 5;
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_a_fixed_sequence() {
        // Golden values: a recorded seed must replay the same run in every release.
        let mut rng = SeededRng::new(1);
        assert_eq!(
            [rng.next_u64(), rng.next_u64()],
            [0x910a_2dec_8902_5cc1, 0xbeeb_8da1_658e_ec67]
        );
        assert_eq!(SeededRng::new(7).id("k-"), SeededRng::new(7).id("k-"));
    }

    #[test]
    fn numbers_stay_in_their_range() {
        let mut rng = SeededRng::new(3);
        assert_eq!(rng.below(0), 0);
        for _ in 0..1000 {
            assert!(rng.below(7) < 7);
            assert!((5..=9).contains(&rng.between(5, 9)));
        }
        assert_eq!(rng.between(4, 4), 4);
        assert_eq!(rng.pick::<u8>(&[]), None);
    }

    #[test]
    fn forks_differ_and_leave_their_parent_alone() {
        let mut parent = SeededRng::new(11);
        let mut never_forked = parent.clone();
        assert_ne!(parent.fork(1).next_u64(), parent.fork(2).next_u64());
        assert_eq!(parent.fork(9).next_u64(), parent.fork(9).next_u64());
        assert_eq!(parent.next_u64(), never_forked.next_u64());
    }
}
