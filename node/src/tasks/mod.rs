//! Background tasks of a running node. `app` spawns them, and they are aborted when the node stops.

pub(crate) mod archiver;
pub(crate) mod backup;
pub(crate) mod edge_distance;
pub(crate) mod join;
pub(crate) mod load_report;
pub(crate) mod local_clocks;
pub(crate) mod media_backup;
pub(crate) mod readiness;
pub(crate) mod recording_retention;
pub(crate) mod relay_peers;
pub(crate) mod settings_monitor;
pub(crate) mod stream_reaper;
pub(crate) mod stream_sync;
