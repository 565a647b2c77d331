//! Adapters that implement the edge's ports (`router::ports`) with this node's components, or with a peer over gRPC.
//!
//! ```text
//!   shards ------> local: Host (raft-store)    remote: PeerClient
//!   chats -------> local: ChatRegistry         remote: PeerClient
//!   streams -----> local: Media (sfu)          remote: PeerClient
//!   recordings --> a directory or a bucket     remote: PeerClient
//!   map ---------> the local copy of the cluster map
//! ```
//!
//! An adapter chooses between a local and a remote call, and converts types. `crate::admin` implements the admin port.
//! `aac` implements the media plane's audio encoder with the sandbox.

pub(crate) mod aac;
mod chats;
mod host;
mod map;
mod no_replicas;
mod recordings;
mod session_router;
mod sfu_ranking;
mod shards;
mod spare_capacity;
mod streams;

pub(crate) use chats::ChatAdapter;
pub(crate) use host::{HostBackend, LeaderCache};
pub(crate) use map::MapAdapter;
pub(crate) use no_replicas::NoReplicas;
pub(crate) use recordings::RecordingAdapter;
pub(crate) use session_router::SessionRouter;
pub(crate) use shards::ShardAdapter;
pub(crate) use streams::StreamAdapter;
