//! Multi-Raft storage: each shard is a Raft group of three replicas that durably orders bids and the shard's time.
//!
//! ```text
//!   commands --> host --> proposer --> group (openraft) --> storage (one WAL per node, snapshots)
//!                          ^  clock      |    ^
//!                          |             |    '-- transport / server (tonic) <--> other nodes
//!                          '-- state <---'
//!                                '--> feed --> subscribers
//! ```
//!
//! `Host` is the entry point. It owns this node's replicas, and the cluster map in shard 0 determines which those are.
//! The `auction` crate is the state machine. No openraft type appears in this crate's API.
//!
//! The modules form layers, and each imports only from those above it in this list:
//!
//! - `error`, `config`, `metrics`, `types`: shared definitions.
//! - `codec`, `storage`, `health`, `clock`: encodings, files, and the node's health and clocks.
//! - `state`, `proposer`: the replicated state machine; timestamping, admission control and batching on a shard's leader.
//! - `transport`, `group`: connections to peers, and one Raft replica on top of them.
//! - `liveness`, `server`: heartbeats, elections and quiescence, and the gRPC server for peers.
//! - `bootstrap`, `rebalance`, `recovery`: creating a cluster, moving replicas, and restoring shards.
//! - `host`: opens all of these, and serves the API.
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

pub use clock::HybridClock;
pub use config::RaftOptions;
pub use error::{DIVERGED, GroupOpError, HealthProblem, OpenError, ReadError, RejoinError};
pub use group::BackupPosition;
pub use host::{
    ArmError, BackupSession, CAPTURE_LEASE, CONTACT_LEASE, ChangeError, ChangeRequest, ClockReading, ClusterHealth,
    Continuity, GroupStatus, Host, LogBatch, NodeVersion, Options, PendingChanges, ReadConsistency, RecoveryError,
    RecoveryOutcome, RecoveryPlan, RestoreSource, Role, SessionState, ShardLog, migration, report_data_loss,
};
pub use rebalance::rpc::{MovesService, request_rejoin};
pub use recovery::backup::{BackupError, VerifiedBackup, verify_backup};
pub use recovery::backup_file::{BackupFile, IncomingBackup};
pub use recovery::checkpoint::{Checkpoint, CheckpointBlock, ROOT_LEVEL, SharedBlock, TableCheck};
pub use recovery::replay::ShardReplay;
pub use server::RaftService;
pub use state::backlog_audit::EpochBacklog;
pub use state::replicated_log::{Leadership, ProposeError, ReplicatedLog};
pub use state::{HistoryGap, LostAuctions, ReplicatedState};
pub use storage::{env::IoEnv, scratch::ScratchDir};
pub use transport::connector::{Connector, PeerIdentity};
pub use types::{MetaCommand, Payload, TraceContext};
