//! Shard backups, restore, and unsafe recovery after permanent quorum loss.

pub mod backup;
pub mod backup_file;
pub mod checkpoint;
pub(crate) mod force_new_group;
pub mod pause;
pub mod replay;
pub mod revocations;
#[cfg(test)]
mod tests;
