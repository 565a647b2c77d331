//! The state machine's input: commands, and the log entries that carry them.

use crate::{
    Actor, ApprovalStatus, AuctionId, Id, InheritedBan, LeaderEpoch, Money, ShardTime,
    rules::{RULES_V3, phase::CommandKind, terms::Definition},
};
use alloc::{boxed::Box, string::String, vec::Vec};

/// One actor's request to change one auction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Command {
    /// The target auction. It selects the shard and the leader's command queue.
    pub auction: AuctionId,
    /// The sender, with the rights that the edge verified from their token.
    pub actor: Actor,
    /// The idempotency key: a retry with the same id gets the original verdict. `None` for the leader's own commands.
    pub id: Option<Id>,
    /// A shard time no later than the first attempt with this id, unchanged on retries. It tells the shard that it may
    /// already have dropped a rejection of this id (`state::idempotency`). `None`: unknown, so the command is treated
    /// as new.
    pub first_sent: Option<ShardTime>,
    /// The requested operation.
    pub action: Action,
}

/// What an edge subtracts from a clock reading before it becomes a `Command::first_sent`. A new leader's clock starts
/// from committed time, which the reading may have led by the old leader's whole lead and the edge's extrapolation.
pub const FIRST_SENT_BACKDATE_MS: u64 = 3_000;

/// How the ids of a show's commands begin. The id in an auction's first event thus tells whether a show started it.
pub const SHOW_COMMAND_PREFIX: &str = "show-";

/// The full idempotency key under which a verdict is stored.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct IdempotencyKey {
    /// The auction.
    pub auction: AuctionId,
    /// The actor's id.
    pub actor: Id,
    /// The command's id.
    pub id: Id,
}

/// An operation on an auction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Creates a draft. Rejected if the definition is invalid or the id is taken.
    Create(Box<Definition>),
    /// Replaces the definition, if `version` is current and the auction is not live yet.
    Edit {
        /// The definition version that the editor saw.
        version: u32,
        /// The new definition.
        definition: Box<Definition>,
    },
    /// Schedules an automatic start at a wall-clock time.
    Schedule {
        /// Unix milliseconds.
        start_wall_ms: u64,
    },
    /// Goes live now. The Raft leader sends it with the schedule's version, the seller with `None`.
    Start {
        /// The schedule version that came due, or `None` for a manual start.
        schedule_version: Option<u32>,
    },
    /// A bid of exactly this amount.
    Bid {
        /// Minor units.
        amount: Money,
    },
    /// A proxy bid: the shard bids for the actor up to a hidden maximum.
    MaxBid {
        /// Minor units; hidden.
        maximum: Money,
        /// Random salt from the edge for the commitment to the maximum. Without it the maximum could be brute-forced.
        salt: [u8; 32],
    },
    /// Stops the countdown for a set time (>= 1 s) or until resumed.
    Pause {
        /// Milliseconds, or `None` until `Resume`.
        for_ms: Option<u64>,
    },
    /// Ends a pause.
    Resume,
    /// Extends the deadline.
    Extend {
        /// Milliseconds, 1..=86,400,000.
        ms: u64,
    },
    /// Cancels the auction. This cannot be undone.
    Cancel {
        /// Shown to bidders.
        reason: String,
    },
    /// The seller's stream started, or moved to another node.
    StreamUp {
        /// The node that ingests the stream.
        node: u64,
        /// The stream's id: a new one for each publication.
        stream: Id,
    },
    /// The seller's stream ended.
    StreamDown {
        /// The stream that ended. Has no effect unless it is the current stream.
        stream: Id,
    },
    /// Requests approval to bid.
    RequestApproval,
    /// Approves or bans a bidder.
    SetApproval {
        /// The bidder.
        bidder: Id,
        /// The new status. `None` clears it.
        status: Option<ApprovalStatus>,
    },
    /// Deletes a draft, leaving a tombstone that keeps its id taken.
    Delete {
        /// The definition version that the sender saw. `None` skips the check.
        version: Option<u32>,
    },
    /// Places or replaces the actor's pre-bid: a proxy bid that takes effect when the auction opens.
    PreBid {
        /// Minor units; hidden.
        maximum: Money,
        /// Random salt from the edge, as for `MaxBid`.
        salt: [u8; 32],
        /// The definition version that the bidder saw. `None` skips the check.
        version: Option<u32>,
    },
    /// Withdraws the actor's pre-bid. Rejected as `stale` if there is none.
    WithdrawPreBid,
    /// Discards all pre-bids of a draft that has left the show for which they were placed.
    DiscardPreBids,
    /// Records that a guest and an account are one person. Has no effect unless the guest leads or has a pre-bid.
    ClaimGuest {
        /// The guest.
        guest: Id,
        /// The account that has claimed the guest.
        account: Id,
    },
    /// Removes all bids of the leading bidder, who must be banned unless the cluster itself sends it.
    RemoveBids {
        /// The leading bidder that the sender saw. Rejected as `stale` if they no longer lead.
        bidder: Id,
    },
    /// Adds and lifts bans of the seller's list or of the auction's show.
    InheritBans {
        /// The changes.
        bans: Vec<InheritedBan>,
        /// Whether a ban also ends this auction's waiver, and a lifted one also ends the seller's ban from this auction.
        overrides: bool,
    },
    /// Edits only the start price and the duration, so a hidden reserve stays. Rejected as `invalid` if the price
    /// would rise while there are pre-bids.
    SetOpeningTerms {
        /// The definition version that the sender saw.
        version: u32,
        /// The new start price.
        start_price: Money,
        /// The new duration.
        duration_ms: u64,
    },
}

impl Action {
    /// The command kind, regardless of the actor.
    #[must_use]
    pub fn kind(&self) -> CommandKind {
        match self {
            Action::Create(_) => CommandKind::Create,
            Action::Edit { .. } | Action::SetOpeningTerms { .. } => CommandKind::Edit,
            Action::Schedule { .. } => CommandKind::Schedule,
            Action::Start { .. } => CommandKind::Start,
            Action::Bid { .. } => CommandKind::Bid,
            Action::MaxBid { .. } => CommandKind::MaxBid,
            Action::Pause { .. } => CommandKind::Pause,
            Action::Resume => CommandKind::Resume,
            Action::Extend { .. } => CommandKind::Extend,
            Action::Cancel { .. } => CommandKind::Cancel,
            Action::StreamUp { .. } => CommandKind::StreamUp,
            Action::StreamDown { .. } => CommandKind::StreamDown,
            Action::RequestApproval => CommandKind::RequestApproval,
            Action::SetApproval { .. } => CommandKind::SetApproval,
            Action::Delete { .. } => CommandKind::Delete,
            Action::PreBid { .. } => CommandKind::PreBid,
            Action::WithdrawPreBid => CommandKind::WithdrawPreBid,
            Action::DiscardPreBids => CommandKind::DiscardPreBids,
            Action::ClaimGuest { .. } => CommandKind::ClaimGuest,
            Action::RemoveBids { .. } => CommandKind::RemoveBids,
            Action::InheritBans { .. } => CommandKind::InheritBans,
        }
    }

    /// The lowest rules version that supports this action and its arguments.
    #[must_use]
    pub fn min_rules_version(&self) -> u32 {
        match self {
            Action::Create(definition) | Action::Edit { definition, .. } => definition.terms.min_rules_version(),
            Action::RequestApproval | Action::SetApproval { .. } | Action::PreBid { .. } => RULES_V3,
            _ => 1,
        }
    }
}

/// A command with the time at which it reached the shard's leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TimedCommand {
    /// The arrival time, at which the command executes.
    pub arrived: ShardTime,
    /// The command.
    pub command: Command,
}

/// A clock stall: the shard's clock stayed at `at` for `lost_ms` of real time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ClockStall {
    /// The shard time at which the clock stalled.
    pub at: ShardTime,
    /// The real time that was not counted.
    pub lost_ms: u64,
}

/// The leader's estimate of wall time. A majority of the nodes' clocks were within `error_ms` of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct WallTime {
    /// Unix milliseconds.
    pub ms: u64,
    /// The error bound, in either direction.
    pub error_ms: u64,
}

/// One log entry of a shard. Entry 0 is the marker that opens a leader epoch, and entries 1, 2, 3 … follow.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ShardEntry {
    /// The leader epoch that proposed the entry.
    pub epoch: LeaderEpoch,
    /// The entry's sequence number within its epoch.
    pub seq: u64,
    /// The shard time at which the leader built the entry. No command's `arrived` is later.
    pub at: ShardTime,
    /// Auctions with a backlog, each with the arrival time of its oldest queued command.
    pub backlog: Vec<(AuctionId, ShardTime)>,
    /// New clock stalls.
    pub stalls: Vec<ClockStall>,
    /// The commands. Those of one auction are in arrival order.
    pub commands: Vec<TimedCommand>,
    /// Wall time, set on entries that start or cancel an auction. It is informational and affects no rule.
    pub wall: Option<WallTime>,
}
