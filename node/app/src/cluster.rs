//! Makes the node a member of its cluster: opens a shard node's replicas, or prepares a stateless node's attachment.

use super::departed::DepartedNodes;
use super::options::host_options;
use anyhow::{Context as _, Result};
use raft_store::{Connector, Host, OpenError};
use rushroom_config::{Config, split_list};
use rushroom_rpc::roster::{Attachment, LocalMember, Membership, RosterHub};
use rushroom_tasks::join;
use rushroom_tls::Tls;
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
        let joined = join::ensure_joined(config, tls).await?;
        let host = Host::open_on(
            consensus,
            host_options(config, joined, departed.dial(tls.cloned(), None)),
        )
        .await;
        let host = host.map_err(|error| with_remedy(error, config));
        let host = host.context("opening node.dir")?;
        Membership::Shard(host.clone(), RosterHub::new(host))
    } else {
        let seeds = split_list(&config.cluster_join).map(String::from).collect();
        Membership::Stateless(Attachment::new(own.clone(), seeds, tls.cloned()))
    };
    departed.follow(membership.map());
    Ok((membership, departed.dial(tls.cloned(), Some(TCP_CONNECT_TIMEOUT))))
}

/// Adds the remedy to an error that means that the node's own Raft data is unusable.
fn with_remedy(error: OpenError, config: &Config) -> anyhow::Error {
    let remedy = match error {
        OpenError::Corrupt(_) | OpenError::Raft(_) if has_peers(config) => {
            "To rebuild this node from the other replicas, run `rushroom node reset` with its config and start it again"
        }
        OpenError::Corrupt(_) => "The config names no other node to rebuild this one from: restore a backup",
        _ => return error.into(),
    };
    anyhow::anyhow!("{error}. {remedy}")
}

/// Whether the config names another node, from which this one could be rebuilt.
pub fn has_peers(config: &Config) -> bool {
    !config.cluster_join.is_empty() || config.initial_members().len() > 1
}
