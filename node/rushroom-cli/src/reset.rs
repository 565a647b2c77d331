//! `rushroom node reset`: sets a stopped node's Raft data aside, so that the node rejoins and is rebuilt at its next start.

use anyhow::{Context as _, Result, bail};
use rushroom_app::has_peers;
use rushroom_config::Config;
use rushroom_storage::wall_clock::wall_ms;
use rushroom_tasks::join::stale_map;
use std::fs::{self, File, TryLockError};

/// Renames `node.dir/raft`, or only marks its cluster map as stale. Returns the report for the operator. Nothing is deleted.
pub(crate) fn run(config: &Config, map_only: bool) -> Result<String> {
    if !map_only && !has_peers(config) {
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
    if map_only {
        rushroom_tls::write_atomically(&stale_map::marker(config), b"", 0o600)?;
        return Ok("Start the node. It keeps its auction shards, and gets the cluster map from its peers.\n".into());
    }
    let old_dir = config.node_dir.join(format!("raft.old-{}", wall_ms()));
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
