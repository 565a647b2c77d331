//! Object storage for backups, recordings and item media. The WAL and snapshots belong to `raft-store`.

pub(crate) mod backup;
pub(crate) mod location;
pub(crate) mod media_backup;
pub(crate) mod recordings;
mod s3_connector;
pub(crate) mod spool;
