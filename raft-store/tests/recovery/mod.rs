//! Restore from a backup and unsafe recovery on real hosts.

pub(crate) mod as_of;
pub(crate) mod checkpoints;
pub(crate) mod crash_steps;
pub(crate) mod log_backup;
pub(crate) mod restore;
pub(crate) mod site_rollback;
mod trees;
