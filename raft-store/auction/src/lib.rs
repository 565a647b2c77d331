//! The auction state machine: deterministic rules, ordering and timers, with no I/O.
//!
//! Each Raft group replicates one `Shard`. Its inputs are a time (`ShardTime`, from the log entry) and commands
//! (`Command`). Its outputs are the resulting `Event`s and one `Verdict` per command. It never reads a clock, so two
//! replicas that apply the same log hold byte-identical state (`Shard::digest`).
//!
//! ```text
//!   Proposer --Entry{at, behind, commands}--> log --> Shard::apply --> Events --> feed --> viewers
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

mod auction;
pub mod bidders;
pub mod bound;
pub mod chain;
pub mod cold;
pub mod command;
pub mod cut;
mod digest;
pub mod event;
mod fold;
pub mod goods;
mod hold;
pub mod house;
pub mod id;
mod judge;
mod kept;
pub mod money;
mod once;
pub mod order;
pub mod parts;
pub mod people;
pub mod phase;
mod plant;
mod read;
pub mod refusal;
pub mod reply;
pub mod shard;
pub mod stamp;
mod table;
pub mod terms;
#[cfg(test)]
mod tests;
pub mod verify;
pub mod view;

pub use bidders::ApprovalStatus;
pub use bound::{OpenPayload, ProxyBid, Reserve};
pub use cold::{ColdSummary, DigestSum, FinalizedAuction};
pub use command::{Action, Actor, ClockStall, Command, IdempotencyKey, Rights, ShardEntry, TimedCommand, WallTime};
pub use event::{Event, EventKind, Outcome};
pub use fold::body_hash;
pub use id::{AuctionId, Id};
pub use money::{Currency, Money};
pub use parts::{AuctionSnapshot, IdempotencyRecord, InvalidSnapshot, ShardSnapshot};
#[cfg(feature = "plant")]
pub use plant::enable_mutant;
pub use refusal::Reason;
pub use reply::{FeedItem, FeedPosition, Reply, Verdict};
pub use shard::{ApplyOutput, ApplyResult, BodyHash, DedupResult, RULES_VERSION, RejectionLimits, Shard};
pub use stamp::{LeaderEpoch, ShardTime};
pub use terms::{Definition, Terms, TimeRule};
pub use view::{AuctionView, Phase};
