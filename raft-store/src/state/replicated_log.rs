//! The interface between a shard's proposer, which builds entries, and its Raft group, which replicates them.
//!
//! ```text
//!   Proposer --propose(term, payload)--> ReplicatedLog (a Raft group) --> applied on every replica
//!      ^---- state, leadership, top_received_at ----'
//! ```
//!
//! The interface has no openraft types, so simulations run the proposer on an in-memory log. Entries are logged in call
//! order; the returned future only reports the outcome.
//!
//! Reads, feeds and membership go through `group` directly.

use crate::{error::ReadError, state::ReplicatedState, types::Payload};
use auction::{ApplyResult, AuctionId, FinalizedAuction};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::RwLock;
use placement::NodeId;
use std::{sync::Arc, time::Instant};
use tokio::sync::watch;

/// A group's leadership, as known to the local replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Leadership {
    /// The Raft term.
    pub term: u64,
    /// This replica was elected in that term, and may propose.
    pub elected: bool,
    /// This replica leads in that term, and has applied everything that earlier leaders committed.
    pub leading: bool,
    /// The node that leads, if one is known.
    pub leader: Option<NodeId>,
    /// The cluster is migrating, so a leader must not run the shard's clock.
    pub holds_clock: bool,
}

impl Leadership {
    /// Whether this replica may run a leader epoch.
    #[must_use]
    pub fn may_run_clock(&self) -> bool {
        self.elected && !self.holds_clock
    }
}

/// Why a proposal failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProposeError {
    /// Definitely not logged: this replica is not the leader in the proposal's term.
    #[error("not the leader of term {term}")]
    NotLeader {
        /// The probable leader.
        hint: Option<NodeId>,
        /// The newest term that this replica knows.
        term: u64,
    },
    /// The entry may or may not be committed, now or later.
    #[error("the outcome is unknown")]
    Unknown,
}

/// A shard's replicated log, as its proposer uses it.
pub trait ReplicatedLog: Send + Sync + 'static {
    /// Proposes a payload as the leader of `term`, and resolves when it is applied locally. Calls from one task are
    /// pipelined and logged in call order. Dropping the future does not cancel the proposal.
    ///
    /// `commands` holds the encodings of the entry's commands in order, or is empty to have them encoded.
    fn propose(
        &self,
        term: u64,
        payload: Payload,
        commands: Vec<Bytes>,
    ) -> BoxFuture<'static, Result<Arc<ApplyResult>, ProposeError>>;

    /// The locally applied state.
    fn state(&self) -> &RwLock<ReplicatedState>;

    /// Watches the group's leadership.
    fn leadership(&self) -> watch::Receiver<Leadership>;

    /// When this replica received the entry that set the current `top`, the latest applied timestamp.
    fn top_received_at(&self) -> Instant;

    /// The upper estimate of the round trip from this replica to a majority of the voters. 0 on a LAN.
    fn quorum_allowance_ms(&self) -> u64 {
        0
    }

    /// The same for the farthest peer.
    fn peer_allowance_ms(&self) -> u64 {
        0
    }

    /// The round trip between this replica and the farthest edge. 0 on a LAN.
    fn edge_round_trip_ms(&self) -> u64 {
        0
    }

    /// Whether scheduled auctions must not start, as after `restore --pause`.
    fn holds_starts(&self) -> bool {
        false
    }

    /// Loads a cold auction, if it is among the first `below` records.
    fn load_cold(
        &self,
        _auction: &AuctionId,
        _below: u64,
    ) -> BoxFuture<'static, Result<Arc<FinalizedAuction>, ReadError>> {
        Box::pin(std::future::ready(Err(ReadError::NotFound)))
    }
}
