//! Restore from a backup and unsafe recovery on real hosts.

pub(crate) mod crash_steps;
pub(crate) mod restore;
