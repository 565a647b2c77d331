//! Configuration, readiness, monitoring and optional services.

pub(crate) mod backup_health;
pub(crate) mod backup_stores;
pub(crate) mod config;
pub(crate) mod monitoring;
pub(crate) mod old_releases;
pub(crate) mod payments;
pub(crate) mod quiet_logs;
pub(crate) mod readiness;
pub(crate) mod redis;
pub(crate) mod reload;
pub(crate) mod service_outages;
pub(crate) mod setup;
pub(crate) mod single_node;
pub(crate) mod stderr;
pub(crate) mod trace;
