//! The operator API: cluster status, shard placement, backup and restore, and probes of external dependencies.

pub(crate) mod backup;
pub(crate) mod cluster;
pub(crate) mod dependency_probe;
pub(crate) mod handlers;
