//! A node's files: the write-ahead log, the Raft logs on top of it, snapshots and the cold store.

pub(crate) mod cold;
pub(crate) mod disk;
pub(crate) mod env;
pub(crate) mod log_store;
pub(crate) mod snapshot;
pub mod wal;
