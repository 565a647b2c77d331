//! Where the parts meet: the ports that the edge owns, implemented over this node's own parts or, through `grpc`,
//! another node's.
//!
//! ```text
//!   router::Shards ----> me? Host (raft-store)     : Peer (gRPC)
//!   router::Chats -----> me? Hall of leading shards : Peer (gRPC)
//!   router::Streams ---> Media (sfu)  --Up/Down--> commands to the auction's shard, as SYSTEM
//!                          ^-- set_origin ---------- the auction's stream events
//!   router::Recordings -> a folder or a bucket <-- RecordingStore -- Media
//!   router::Admin -----> status of both, stop (demo)
//!   archive <----------- Archivist: what changed in the Host's shards
//! ```
//!
//! Nothing here has rules of its own beyond "is it me?".

mod admin;
mod archivist;
mod chats;
mod copies;
mod host;
mod leaders;
mod map;
mod orphans;
mod recordings;
mod shards;
mod streams;

pub(crate) use admin::{AdminPort, Handing};
pub(crate) use archivist::{Archivist, note_deeds};
pub(crate) use chats::ChatPort;
pub(crate) use host::{HostShards, Roles};
pub(crate) use map::{MapPort, follow_peers};
pub(crate) use orphans::speak_for_orphans;
pub(crate) use recordings::RecordingPort;
pub(crate) use shards::{ShardPort, follow_own_clocks};
pub(crate) use streams::StreamPort;
