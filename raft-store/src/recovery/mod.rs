//! Shard backups, restore, and unsafe recovery after permanent quorum loss.

pub mod backup;
pub mod backup_file;
pub mod checkpoint;
pub(crate) mod force_new_group;
mod lost_conditions;
pub mod pause;
pub mod replay;
pub mod revocations;
pub(crate) mod survivor;
#[cfg(test)]
mod tests;
