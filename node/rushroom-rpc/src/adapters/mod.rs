//! Adapters that implement the edge's ports (`router_core::ports`) with this node's components, or with a peer over gRPC.
//!
//! ```text
//!   shards ------> local: Host (raft-store)    remote: PeerClient
//!   chats -------> local: ChatRegistry         remote: PeerClient
//!   streams -----> local: Media (sfu)          remote: PeerClient
//!   recordings --> a directory or a bucket     remote: PeerClient
//!   map ---------> the local copy of the cluster map
//! ```
//!
//! An adapter chooses between a local and a remote call, and converts types. `rushroom_admin` implements the admin port.
//! `aac` implements the media plane's audio encoder with the sandbox.

pub mod aac;
mod chats;
mod hls_disk;
mod hls_peers;
mod host;
mod map;
mod no_replicas;
mod recordings;
mod session_router;
mod sfu_ranking;
mod shards;
mod spare_capacity;
mod streams;

pub use chats::ChatAdapter;
pub use host::{HostBackend, LeaderCache};
pub use map::MapAdapter;
pub use no_replicas::NoReplicas;
pub use recordings::RecordingAdapter;
pub use session_router::SessionRouter;
pub use shards::ShardAdapter;
pub use streams::StreamAdapter;
