//! Adapters that implement the edge's ports, using local components or, through `grpc`, those of another node.
//!
//! ```text
//!   shard ports -------> local: Host (raft-store)    remote: Peer (gRPC)
//!   router::Chats -----> local: ChatRegistry         remote: Peer (gRPC)
//!   router::Streams ---> Media (sfu)  --Up/Down--> commands to the auction's shard, as SYSTEM
//!                          ^-- set_origin ---------- the auction's stream events
//!   router::Recordings -> a directory or a bucket <-- RecordingStore -- Media
//!   router::Admin -----> status of Host and Media, cluster changes, backup and restore, stop (demo)
//!   archive <----------- Archivist: changes in the Host's shards
//! ```
//!
//! The adapters choose between a local and a remote call. Auction rules belong elsewhere.

mod chats;
mod host;
mod map;
mod recordings;
mod shards;
mod streams;

pub(crate) use crate::admin::node_admin::{NodeAdmin, TransferOptions};
pub(crate) use crate::tasks::archiver::{Archiver, archive_audit_log};
pub(crate) use crate::tasks::stream_reaper::run_stream_reaper;
pub(crate) use chats::ChatAdapter;
pub(crate) use host::{HostBackend, LeaderCache};
pub(crate) use map::{MapAdapter, sync_relay_peers};
pub(crate) use recordings::RecordingAdapter;
pub(crate) use shards::{ShardAdapter, sample_local_clocks};
pub(crate) use streams::StreamAdapter;
