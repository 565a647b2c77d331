//! Socket state that outlives a connection: pending bids and subscriptions.

use super::{BidError, Position};
use crate::wire::Verdict;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// A clock reading older than this is too stale to date a bid.
const READING_MAX_AGE: Duration = Duration::from_secs(60);
/// A bid that awaits its verdict.
pub(super) struct PendingBid {
    pub(super) amount: u64,
    /// The bid's `sent` field, fixed at the first transmission and repeated on retries. `None` until then.
    pub(super) sent: Option<Option<u64>>,
    pub(super) reply: oneshot::Sender<Result<Verdict, BidError>>,
    /// When to send or re-send it.
    pub(super) send_at: Instant,
    /// When to give up.
    pub(super) until: Instant,
    /// Number of retryable errors so far.
    pub(super) retries: u32,
}

impl PendingBid {
    /// The bid's `sent` field, taken from the subscription on first use.
    pub(super) fn first_sent(&mut self, room: Option<&Room>) -> Option<u64> {
        *self.sent.get_or_insert_with(|| room.and_then(Room::shard_time))
    }
}

/// A subscription to one auction.
#[derive(Clone, Copy, Default)]
pub(super) struct Room {
    /// The last position received in order, from which a resume starts.
    pub(super) position: Option<Position>,
    /// The join's `mode` field.
    pub(super) mode: Option<&'static str>,
    /// Whether a resume is in flight, so that one gap triggers only one.
    pub(super) resuming: bool,
    /// When to retry a join that failed with a retryable error.
    pub(super) join_at: Option<Instant>,
    /// Since when the edge has refused the join as `busy`.
    pub(super) busy_since: Option<Instant>,
    /// The epoch of the latest chat message.
    pub(super) chat_epoch: Option<u64>,
    /// The latest reading of the running shard clock, and when it arrived.
    pub(super) clock_reading: Option<(u64, Instant)>,
}

impl Room {
    /// A lower bound on the current shard time: the latest reading. It is not extrapolated, because the clock may have
    /// stalled since.
    pub(super) fn shard_time(&self) -> Option<u64> {
        self.clock_reading
            .filter(|(_, at)| at.elapsed() < READING_MAX_AGE)
            .map(|(now, _)| now)
    }
}
