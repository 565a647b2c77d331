//! Crashes, disk faults, backups and disaster recovery.

pub(crate) mod backup;
pub(crate) mod cluster_backup;
pub(crate) mod continuous_backup;
pub(crate) mod disk_faults;
pub(crate) mod drill;
pub(crate) mod histories;
pub(crate) mod lost_disk;
pub(crate) mod media_backup;
pub(crate) mod one_moment;
pub(crate) mod restart;
pub(crate) mod revocations;
pub(crate) mod site_rollback;
pub(crate) mod unsafe_recovery;
pub(crate) mod wal_cli;
