//! `rushroom admin restore` and `unsafe-recover`: recreates shards from a backup or a surviving replica.
//!
//! ```text
//!   restore:         object store --> CLI replays and verifies --> target node: verify again, fence, install, bootstrap
//!   unsafe-recover:  list the replicas --(--force)--> node with the longest log: fence, install, bootstrap
//! ```
//!
//! Both commands print their plan first. An interrupted run leaves shards fenced on all nodes (`[shard_sealed]` in
//! `admin status`), and running the same command again resumes it.
//!
//! Neither command waits for the other replicas. The reconciler rebuilds them, as it does after any replica loss.

mod all;
mod guard;
mod media;
mod mode;
mod one;
mod outcome;
mod prepare;
mod reader;
mod regions;
mod request;
mod source;
mod unsafe_recover;

pub(super) use all::all_shards;
pub(super) use media::only_media;
pub(super) use mode::run as set_mode;
pub(super) use one::one_shard;
pub(super) use unsafe_recover::recover;
