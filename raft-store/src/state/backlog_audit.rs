//! Records which auctions had a backlog at each leader change, so that an audit can interpret their timestamps.
//!
//! A timestamp is a reading of the shard's clock, with one exception. During a new leader epoch's grace period the
//! clock reads `base`. An auction that had a backlog when the previous epoch ended has a watermark below `base`, and
//! retried commands get that watermark as their timestamp (see `proposer::leader_state`). In the history they look like
//! bids that the previous epoch timestamped. So when a replica applies an epoch marker, it records each such auction
//! with its watermark and version:
//!
//! ```text
//!   ... version 7 of a, timestamp 700 | marker: base 1000, a behind at 750 | version 8 of a, timestamp 760
//!        a reading of the previous epoch            the clock read 1000 when version 8 got its timestamp
//! ```
//!
//! The audit rule: an event of such an auction, after that version and with a timestamp below `base`, was timestamped
//! in the grace period. It has at least the watermark, and the clock read `base`. All other timestamps are readings.
//!
//! The records derive from the log alone, so replicas agree on them. They are not part of the replicated state and
//! affect no decision. A replica has none for epochs that it received in a snapshot.

use auction::{AuctionId, LeaderEpoch, Shard, ShardTime};
use std::collections::VecDeque;

/// Maximum number of records per replica. An epoch with more backlogged auctions records only the first ones.
const MAX_RECORDS: usize = 64;

/// An auction that had a backlog when a leader epoch began.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EpochBacklog {
    /// The new leader epoch.
    pub epoch: LeaderEpoch,
    /// The shard time throughout that epoch's grace period.
    pub base: ShardTime,
    /// The auction.
    pub auction: AuctionId,
    /// The auction's watermark, below `base`. It is the lowest timestamp that its commands get in the grace period.
    pub watermark: ShardTime,
    /// The auction's version. Later events belong to this epoch or a later one.
    pub seq: u64,
}

/// A replica's most recent records.
#[derive(Debug, Default)]
pub(crate) struct BacklogAudit(VecDeque<EpochBacklog>);

impl BacklogAudit {
    /// Call right after applying the marker of the shard's current leader epoch.
    pub(crate) fn record_epoch_start(&mut self, shard: &Shard) {
        let (epoch, base) = (shard.epoch(), shard.time());
        for (auction, watermark) in shard.lagging_below(base).take(MAX_RECORDS) {
            let seq = shard.view(&auction).map_or(0, |view| view.seq);
            if self.0.len() >= MAX_RECORDS {
                self.0.pop_front();
            }
            self.0.push_back(EpochBacklog {
                epoch,
                base,
                auction,
                watermark,
                seq,
            });
        }
    }

    /// All records, oldest first.
    pub(crate) fn all(&self) -> Vec<EpochBacklog> {
        self.0.iter().cloned().collect()
    }
}
