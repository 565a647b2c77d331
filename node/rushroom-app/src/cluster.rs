//! Makes the node a member of its cluster: opens a shard node's replicas, or prepares a stateless node's attachment.
//!
//! A shard node whose Raft data is unusable has itself rebuilt; see `join::rebuild`.

use super::departed::DepartedNodes;
use super::options::host_options;
use super::signals::ShutdownSignal;
use anyhow::{Context as _, Result, bail};
use raft_store::{Connector, Host, OpenError};
use rushroom_config::{Config, split_list};
use rushroom_rpc::roster::{Attachment, LocalMember, Membership, RosterHub};
use rushroom_tasks::join::{self, rebuild, stale_map};
use rushroom_tls::Tls;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tokio::runtime::Handle;

/// The TCP handshake takes one round trip. Starting over is quicker than waiting for the kernel to resend a SYN.
const TCP_CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// A shard node first joins the cluster if necessary. Also returns the connector for reaching peers.
pub(super) async fn open_membership(
    config: &Config,
    own: &LocalMember,
    tls: Option<&Tls>,
    consensus: &Handle,
) -> Result<(Membership, Connector)> {
    let departed = DepartedNodes::default();
    let membership = if config.node_roles.shard {
        let joined_file = config.node_dir.join("raft/joined");
        let has_joined_before = joined_file.exists();
        let open = |joined, replacement_meta_replica, has_joined_before| {
            let mut options = host_options(config, joined, departed.dial(tls.cloned(), None));
            options.replacement_meta_replica = replacement_meta_replica;
            options.has_joined_before = has_joined_before;
            Host::open_on(consensus, options)
        };
        let replacement = stale_map::rejoin(config, tls).await?;
        let mut host = match raft_store::storage::state_file_damage(&joined_file) {
            Some(damage) => {
                raft_store::metrics::DamageKind::StateFile.count_found();
                Err(OpenError::Corrupt(damage))
            }
            None => open(join::ensure_joined(config, tls).await?, replacement, has_joined_before).await,
        };
        if host.is_ok() && replacement.is_some() {
            fs::remove_file(stale_map::marker(config)).context("finishing the reset of the cluster map")?;
        }
        if let Err(OpenError::Corrupt(cause)) = &host
            && set_corrupt_data_aside(config, tls, cause).await?
        {
            host = open(join::ensure_joined(config, tls).await?, None, false).await;
        }
        let host = host.map_err(|error| with_remedy(error, config));
        let host = host.context("opening node.dir")?;
        erased::spawn(rebuild::maintain(host.clone(), config.node_dir.clone()));
        Membership::Shard(host.clone(), RosterHub::new(host))
    } else {
        let seeds = split_list(&config.cluster_join).map(String::from).collect();
        Membership::Stateless(Attachment::new(own.clone(), seeds, tls.cloned()))
    };
    departed.follow(membership.map());
    Ok((membership, departed.dial(tls.cloned(), Some(TCP_CONNECT_TIMEOUT))))
}

/// Waits until the cluster can rebuild this node. Returns `false` if there is no other node, or the data is not corrupt
/// but from a newer build.
async fn set_corrupt_data_aside(config: &Config, tls: Option<&Tls>, cause: &str) -> Result<bool> {
    let peers = rebuild::known_peers(config);
    if peers.is_empty() || cause.contains("[version_newer]") {
        return Ok(false);
    }
    tracing::error!(%cause, "this node's Raft data is corrupt; it will be rebuilt from the other nodes");
    let lock = File::create(config.node_dir.join("raft").join("lock")).context("locking node.dir")?;
    lock.try_lock().context("locking node.dir")?;
    let old = rejoin(config, tls, &peers, rebuild::CORRUPT_PREFIX).await?;
    tracing::warn!(kept = %old.display(), "rejoined the cluster; the corrupt data is kept until the rebuild has finished");
    Ok(true)
}

/// Waits for readmission, or for a signal to stop. Returns the new name of the old data.
async fn rejoin(config: &Config, tls: Option<&Tls>, peers: &BTreeSet<String>, prefix: &str) -> Result<PathBuf> {
    let mut stop = ShutdownSignal::listen()?;
    let replica = tokio::select! {
        replica = rebuild::wait_for_readmission(config, tls, peers) => replica?,
        () = stop.received() => bail!("stopped while waiting to be rebuilt; the data directory is unchanged"),
    };
    rebuild::set_aside(&config.node_dir, prefix, replica)
}

/// Resolves with a peer's address if this node has bootstrapped a cluster by mistake, after losing its disk.
pub(super) async fn former_cluster(membership: &Membership) -> String {
    match membership.host() {
        Some(host) => host.former_cluster().await,
        None => std::future::pending().await,
    }
}

/// Replaces the stopped `host`'s cluster by the one behind `peer`, and starts the process again. Returns only on failure.
pub(super) async fn return_to_former_cluster(config: &Config, host: &Host, peer: String) -> Result<()> {
    // A client may have written while the node was stopping.
    if !host.has_user_data() {
        tracing::warn!(%peer, "this node has lost its data, and is rejoining the cluster that it belonged to");
        let tls = config.open_tls().context("reading tls.*")?;
        let old = rejoin(config, tls.as_ref(), &[peer].into(), "raft.old-").await?;
        // The archive's positions refer to the logs of the abandoned cluster.
        let archive = config.node_dir.join("archive");
        if archive.exists() {
            fs::rename(&archive, old.join("archive")).context("setting the archive aside")?;
        }
    }
    // The signal handlers, the metrics recorder and the consensus runtime exist once per process.
    let mut arguments = std::env::args_os();
    let mut command = Command::new(std::env::current_exe().context("finding the executable")?);
    command.arg0(arguments.next().unwrap_or_default());
    Err(command.args(arguments).exec()).context("restarting the node")
}

/// Adds the remedy to an error that means that the node's own Raft data is unusable.
fn with_remedy(error: OpenError, config: &Config) -> anyhow::Error {
    let remedy = match error {
        OpenError::Corrupt(_) | OpenError::Raft(_) if has_peers(config) => {
            "To rebuild this node from the other replicas, run `rushroom node reset` with its config and start it again"
        }
        OpenError::Corrupt(_) => {
            "The config names no other node to rebuild this one from: restore a backup, or see \"A single node with \
             corrupt data\" in docs/operations/runbooks.md"
        }
        _ => return error.into(),
    };
    anyhow::anyhow!("{error}. {remedy}")
}

/// Whether the config names another node, from which this one could be rebuilt.
pub fn has_peers(config: &Config) -> bool {
    !config.cluster_join.is_empty() || config.initial_members().len() > 1
}
