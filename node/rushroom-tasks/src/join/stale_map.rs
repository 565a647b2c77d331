//! Replaces a node's replica of shard 0 after an unsafe recovery on another node, and keeps its auction shards.
//!
//! The marker stays until the WAL names the new replica. After a crash in between, the node asks for yet another id.

use super::{connect, rebuild::known_peers};
use anyhow::{Context as _, Result, bail};
use placement::ReplicaId;
use rushroom_config::Config;
use rushroom_tls::Tls;
use std::path::PathBuf;

/// The file that `node reset --map-only` creates.
pub fn marker(config: &Config) -> PathBuf {
    config.node_dir.join("raft").join("stale-map")
}

/// If the marker exists, has the cluster readmit this node, and returns its fresh meta replica.
#[erased::boxed]
pub async fn rejoin(config: &Config, tls: Option<&Tls>) -> Result<Option<ReplicaId>> {
    if !marker(config).exists() {
        return Ok(None);
    }
    let me = config.own_member().context("this node has no address")?;
    let mut errors = Vec::new();
    for peer in known_peers(config) {
        let request = async { anyhow::Ok(raft_store::request_rejoin(connect(&peer, tls).await?, &me).await?) };
        match request.await {
            Ok(replica) => return Ok(Some(replica)),
            Err(error) => errors.push(format!("{peer}: {error:#}")),
        }
    }
    bail!(
        "no peer has readmitted this node ({}). Recover shard 0 first, or delete {} to keep the old cluster map",
        errors.join("; "),
        marker(config).display()
    )
}
