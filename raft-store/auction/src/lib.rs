//! The auction state machine: deterministic rules, ordering and timers, with no I/O.
//!
//! Each Raft group replicates one `Shard`. Its inputs are a time (`ShardTime`, from the log entry) and commands
//! (`Command`). Its outputs are the resulting `Event`s and one `Verdict` per command. It never reads a clock, so two
//! replicas that apply the same log hold byte-identical state (`Shard::digest`).
//!
//! ```text
//!   Proposer --ShardEntry{at, commands}-----> log --> Shard::apply --> Events --> feed --> viewers
//!      ^------------ next_deadline() ---------------------'    '--> Verdicts --> clients
//! ```
//!
//! Load cannot change the result of a close: each command executes at its own `arrived` time, after its auction's
//! timers up to that time have fired. A late tick entry can delay the notification of a close, but not its time.
//!
//! The crate has no clocks, randomness, floats or queues, and is `no_std` so that a clock read does not compile.
//! `apply` never fails: a rejected bid is an ordinary result.
#![no_std]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod event_log;
mod hash;
pub mod id;
pub mod money;
mod mutant;
pub mod protocol;
pub mod reason;
pub mod rules;
#[cfg(feature = "serde")]
mod serde_text;
pub mod shard;
mod state;
#[cfg(test)]
mod tests;
pub mod time;
pub mod verify;

pub use event_log::commitment::{OpenPayload, ProxyBid};
pub use event_log::event::{Event, EventKind};
pub use hash::sum::DigestSum;
pub use id::{AuctionId, Id};
pub use money::{Currency, Money};
#[cfg(feature = "plant")]
pub use mutant::enable_mutant;
pub use protocol::body_hash::{BodyHash, body_hash};
pub use protocol::command::{
    Action, ClockStall, Command, FIRST_SENT_BACKDATE_MS, IdempotencyKey, SHOW_COMMAND_PREFIX, ShardEntry, TimedCommand,
    WallTime,
};
pub use protocol::reply::{FeedItem, FeedPosition, Reply, Verdict};
pub use protocol::reply_to::{ReplySink, ReplyTo};
pub use protocol::view::AuctionView;
pub use reason::Reason;
pub use rules::RULES_VERSION;
pub use rules::actor::{Actor, Rights};
pub use rules::bidders::ApprovalStatus;
pub use rules::inherited_bans::InheritedBan;
pub use rules::phase::{Outcome, Phase};
pub use rules::pre_bid::PreBid;
pub use rules::reserve::Reserve;
pub use rules::terms::{Definition, Terms, TimeRule};
pub use rules::vetting::{Vetting, standing};
pub use shard::finalized::{ColdSummary, FinalizedAuction};
pub use shard::snapshot::{AuctionSnapshot, IdempotencyRecord, InvalidSnapshot, ShardSnapshot};
pub use shard::{ApplyOutput, ApplyResult, BidderList, DedupResult, RejectionLimits, Sale, Shard, Standing};
pub use time::{LeaderEpoch, ShardTime};
