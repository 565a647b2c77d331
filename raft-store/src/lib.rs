//! Multi-Raft storage: each shard is a Raft group of three replicas that durably orders bids and the shard's time.
//!
//! ```text
//!   commands --> lanes --> proposer --> port::Log --> group (openraft) --> wal (one per node, fsync)
//!                            ^  clock      |             |    ^
//!                            |             |         network / server (tonic) <--> other nodes
//!                            '-- state <-- state_machine <----'
//!                                   |          '--> snapshot files
//!                                   '--> feed --> followers
//! ```
//!
//! `Host` is the entry point. It owns this node's replicas, and the cluster map in shard 0 (`meta`) determines which
//! those are. The `auction` crate is the state machine. `clock` timestamps, queues and proposes commands. `wal`,
//! `log_store`, `state_machine` and openraft make them durable. No openraft type appears in this crate's API.
//!
//! HTTP, WebSockets and routing between nodes are in `router`. Replica placement decisions are in `placement`.

mod behind;
mod bootstrap;
pub mod clock;
pub mod codec;
mod cold;
pub mod dial;
pub mod feed;
pub mod fitness;
mod grants;
mod group;
pub mod host;
pub mod image;
mod janitor;
mod log_store;
mod marks;
mod membership;
mod meta;
pub mod metrics;
pub mod mover;
mod moves;
mod network;
pub mod options;
mod peers;
pub mod port;
mod pulse;
mod refound;
mod rest;
mod server;
#[cfg(feature = "sim")]
pub mod sim;
mod snapshot;
pub mod state;
mod state_machine;
pub mod types;
pub mod versions;
pub mod wal;
mod wire;
mod world;

pub use behind::EpochBacklog;
pub use dial::{Connector, PeerIdentity};
pub use fitness::HealthProblem;
pub use host::{
    ChangeError, ChangeRequest, ClockReading, DIVERGED, GroupStatus, Host, NodeVersion, OpenError, PendingChanges,
    ReadConsistency, ReadError, RecoveryError, RecoveryOutcome, RecoveryPlan, RestoreSource, Role,
};
pub use image::{BackupError, VerifiedBackup, verify_backup};
pub use moves::{MovesService, request_rejoin};
pub use options::{Options, RaftOptions};
pub use port::{Leadership, ProposeError, ReplicatedLog};
pub use server::RaftService;
pub use state::{HistoryGap, LostAuctions, ReplicatedState};
pub use types::{MetaCommand, Payload, TraceContext};
pub use world::IoEnv;
