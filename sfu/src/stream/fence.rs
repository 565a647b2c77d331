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
const ENDED_MAX: usize = 16;

/// The current and recently ended streams, according to the auction.
#[derive(Debug, Default)]
pub(crate) struct StreamFence {
    current: Option<String>,
    ended: VecDeque<String>,
}

impl StreamFence {
    /// Makes `stream` the current one, and ends its predecessor.
    pub(crate) fn set_current(&mut self, stream: &str) {
        if self.current.as_deref() == Some(stream) {
            return;
        }
        self.ended.retain(|ended| ended != stream);
        let before = self.current.replace(stream.into());
        self.ended.extend(before);
        let excess = self.ended.len().saturating_sub(ENDED_MAX);
        self.ended.drain(..excess);
    }

    /// Ends the current stream.
    pub(crate) fn end_current(&mut self) {
        let before = self.current.take();
        self.ended.extend(before);
    }

    /// Whether `stream` was replaced or ended.
    pub(crate) fn has_ended(&self, stream: &str) -> bool {
        self.ended.iter().any(|ended| ended == stream)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reported_and_replaced_streams_are_fenced() {
        let mut fence = StreamFence::default();
        let ended = |fence: &StreamFence| ["s1", "s2", "s3"].map(|s| fence.has_ended(s));
        assert_eq!(ended(&fence), [false; 3]);
        fence.set_current("s1");
        fence.set_current("s1");
        assert_eq!(ended(&fence), [false; 3]);
        fence.set_current("s2");
        assert_eq!(ended(&fence), [true, false, false]);
        fence.end_current();
        assert_eq!(ended(&fence), [true, true, false]);
        fence.set_current("s1");
        assert_eq!(ended(&fence), [false, true, false], "the latest report wins");
    }

    #[test]
    fn ended_streams_are_bounded() {
        let mut fence = StreamFence::default();
        for n in 0..100 {
            fence.set_current(&n.to_string());
            fence.end_current();
        }
        assert!(fence.ended.len() <= ENDED_MAX + 1 && fence.has_ended("99") && !fence.has_ended("0"));
    }
}
