//! Multi-Raft storage: each shard is a Raft group of three replicas that durably orders bids and the shard's time.
//!
//! ```text
//!   commands --> lanes --> proposer --> state::replicated_log::Log --> group (openraft) --> wal (one per node, fsync)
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

mod bootstrap;
pub mod clock;
pub mod codec;
pub mod config;
mod error;
mod group;
pub mod health;
pub mod host;
mod liveness;
pub mod metrics;
pub mod proposer;
pub mod rebalance;
pub mod recovery;
mod server;
pub mod state;
pub mod storage;
#[cfg(feature = "sim")]
pub mod testing;
pub mod transport;
pub mod types;

pub use config::{Options, RaftOptions};
pub use error::{DIVERGED, OpenError, ReadError};
pub use health::HealthProblem;
pub use host::{
    ChangeError, ChangeRequest, ClockReading, GroupStatus, Host, NodeVersion, PendingChanges, ReadConsistency,
    RecoveryError, RecoveryOutcome, RecoveryPlan, RestoreSource, Role,
};
pub use rebalance::rpc::{MovesService, request_rejoin};
pub use recovery::backup::{BackupError, VerifiedBackup, verify_backup};
pub use server::RaftService;
pub use state::backlog_audit::EpochBacklog;
pub use state::replicated_log::{Leadership, ProposeError, ReplicatedLog};
pub use state::{HistoryGap, LostAuctions, ReplicatedState};
pub use storage::env::IoEnv;
pub use transport::connector::{Connector, PeerIdentity};
pub use types::{MetaCommand, Payload, TraceContext};
