//! The `rushroom admin` command line.

pub(crate) mod args;
pub(crate) mod backup;
pub(crate) mod client;
pub(crate) mod restore;
pub(crate) mod restore_all;
pub(crate) mod rolling_restart;
pub(crate) mod run;
pub(crate) mod tables;
