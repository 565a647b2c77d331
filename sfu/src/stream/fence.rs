//! Which of an auction's streams are over, by the auction's own word.
//!
//! The auction's shard names each stream that comes up, in one order for all. A node that was frozen or cut off may still hold
//! an older one and offer it to its children in good faith. Whoever has heard a newer name doesn't take it:
//!
//! ```text
//!   shard:  s1 at node 1 ... s2 at node 4      (the seller moved while node 1, or a relay of it, was frozen)
//!   relay:  "I have s1"  --> a child that heard of s2 asks the next parent
//! ```
//!
//! A stream that was never named is taken: pictures don't wait for the shard. Should the shard name an old one again (its replica
//! here was behind), it counts again.

use std::collections::VecDeque;

/// Names remembered; a stream that ended so many streams ago is offered by nobody.
const OVER_MAX: usize = 16;

/// What the auction said of its streams.
#[derive(Debug, Default)]
pub(crate) struct Fence {
    current: Option<String>,
    over: VecDeque<String>,
}

impl Fence {
    /// The auction's stream is this one.
    pub(crate) fn up(&mut self, stream: &str) {
        if self.current.as_deref() == Some(stream) {
            return;
        }
        self.over.retain(|over| over != stream);
        let before = self.current.replace(stream.into());
        self.over.extend(before);
        let excess = self.over.len().saturating_sub(OVER_MAX);
        self.over.drain(..excess);
    }

    /// The auction has no stream.
    pub(crate) fn down(&mut self) {
        let before = self.current.take();
        self.over.extend(before);
    }

    /// It was replaced or ended.
    pub(crate) fn is_over(&self, stream: &str) -> bool {
        self.over.iter().any(|over| over == stream)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_named_and_replaced_is_over() {
        let mut fence = Fence::default();
        let over = |fence: &Fence| ["s1", "s2", "s3"].map(|s| fence.is_over(s));
        assert_eq!(over(&fence), [false; 3]);
        fence.up("s1");
        fence.up("s1");
        assert_eq!(over(&fence), [false; 3]);
        fence.up("s2");
        assert_eq!(over(&fence), [true, false, false]);
        fence.down();
        assert_eq!(over(&fence), [true, true, false]);
        fence.up("s1");
        assert_eq!(over(&fence), [false, true, false], "the auction's last word counts");
    }

    #[test]
    fn few_names_are_remembered() {
        let mut fence = Fence::default();
        for n in 0..100 {
            fence.up(&n.to_string());
            fence.down();
        }
        assert!(fence.over.len() <= OVER_MAX + 1 && fence.is_over("99") && !fence.is_over("0"));
    }
}
