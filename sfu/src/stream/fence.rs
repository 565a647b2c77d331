//! Fencing of stale streams.
//!
//! The auction's shard puts its streams in a total order. A node that was paused or partitioned may still offer an
//! older stream to its children. A child that has seen a newer stream id rejects it:
//!
//! ```text
//!   shard:  s1 at node 1 ... s2 at node 4      (the seller moved while node 1, or one of its relays, was paused)
//!   relay:  offers s1  --> a child that has seen s2 tries the next parent
//! ```
//!
//! A stream that the shard has not reported yet is accepted, so that video does not wait for consensus. If the shard
//! reports an old stream again (the local replica was lagging), that stream is valid again.

use std::collections::VecDeque;

/// Number of ended stream ids to remember. No node still offers an older one.
const OVER_MAX: usize = 16;

/// The current and recently ended streams, according to the auction.
#[derive(Debug, Default)]
pub(crate) struct Fence {
    current: Option<String>,
    over: VecDeque<String>,
}

impl Fence {
    /// Makes `stream` the current one, and ends its predecessor.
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

    /// Ends the current stream.
    pub(crate) fn down(&mut self) {
        let before = self.current.take();
        self.over.extend(before);
    }

    /// Whether `stream` was replaced or ended.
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
