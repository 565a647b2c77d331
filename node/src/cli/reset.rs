//! `rushroom node reset`: sets a stopped node's Raft data aside, so that the node rejoins and is rebuilt at its next start.

use crate::config::Config;
use anyhow::{Context as _, Result, bail};
use raft_store::OpenError;
use std::{
    fs::{self, File, TryLockError},
    time::{SystemTime, UNIX_EPOCH},
};

/// Renames `node.dir/raft`, and returns the report for the operator. Nothing is deleted.
pub(crate) fn run(config: &Config) -> Result<String> {
    if !has_peers(config) {
        bail!(
            "the config names no other node to rebuild this one from, so it would start as a new, empty cluster. If the \
             cluster has other nodes, set cluster.join instead of cluster.initial_members. Otherwise restore a backup"
        );
    }
    let raft_dir = config.node_dir.join("raft");
    if !raft_dir.is_dir() {
        bail!("{} does not exist: check node.dir", raft_dir.display());
    }
    let locking = || format!("locking {}", raft_dir.display());
    let lock = File::create(raft_dir.join("lock")).with_context(locking)?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => bail!("{} is in use: stop the node first", raft_dir.display()),
        Err(TryLockError::Error(error)) => return Err(error).with_context(locking),
    }
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
    let old_dir = config.node_dir.join(format!("raft.old-{now_ms}"));
    fs::rename(&raft_dir, &old_dir)
        .and_then(|()| File::open(&config.node_dir)?.sync_all())
        .with_context(|| format!("renaming {} to {}", raft_dir.display(), old_dir.display()))?;
    Ok(format!(
        "Moved the Raft data of node {} to {}.\n\
         Start the node. It rejoins and is rebuilt from the other replicas; delete the old data once it is ready.\n",
        config.node_id,
        old_dir.display()
    ))
}

/// Adds the remedy to an error that means that the node's own Raft data is unusable.
pub(crate) fn with_remedy(error: OpenError, config: &Config) -> anyhow::Error {
    let remedy = match error {
        OpenError::Corrupt(_) | OpenError::Raft(_) if has_peers(config) => {
            "To rebuild this node from the other replicas, run `rushroom node reset` with its config and start it again"
        }
        OpenError::Corrupt(_) => "The config names no other node to rebuild this one from: restore a backup",
        _ => return error.into(),
    };
    anyhow::anyhow!("{error}. {remedy}")
}

fn has_peers(config: &Config) -> bool {
    !config.cluster_join.is_empty() || config.initial_members().len() > 1
}
