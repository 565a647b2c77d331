//! Keeps a node from starting beside shard nodes of a release before 0.6.0. See `rushroom_rpc::old_releases`.

use super::{connect, rebuild::known_peers};
use anyhow::{Context as _, Result, ensure};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use proto::cluster::v1::{self as pb, admin_client::AdminClient};
use raft_store::state::cluster_version::{BUILD_VERSION, excludes_earlier_releases};
use rushroom_config::Config;
use rushroom_rpc::old_releases::{REMEDY, is_old_build};
use rushroom_tls::Tls;
use std::time::Duration;
use tokio::time::timeout;

/// Allows for a new connection to a distant peer, and for the second that the peer waits for a silent node.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if a peer reports a running node of an old release. Call it before anything writes to `node.dir`, so that the
/// node can return to its old binary, and before the gRPC port is bound, so that starting nodes do not wait for each
/// other.
#[erased::boxed]
pub async fn check(config: &Config) -> Result<()> {
    if excludes_earlier_releases(&config.node_dir.join("raft")) {
        return Ok(());
    }
    let tls = config.open_tls().context("reading tls.*")?;
    let builds = timeout(QUERY_TIMEOUT, shard_node_builds(config, tls.as_ref())).await;
    let old: Vec<String> = builds
        .iter()
        .flatten()
        .filter(|node| is_old_build(&node.build))
        .map(|node| format!("node {} runs release {}", node.node, node.build))
        .collect();
    ensure!(
        old.is_empty(),
        "[too_old] {}, which cannot work with release {BUILD_VERSION}. This node's data is unchanged, so you can start \
         its old binary again. {REMEDY}",
        old.join(" and ")
    );
    Ok(())
}

/// The builds according to the first peer that knows its cluster. There are none after a full stop.
async fn shard_node_builds(config: &Config, tls: Option<&Tls>) -> Vec<pb::NodeVersion> {
    let query = |peer: String| async move {
        let mut client = AdminClient::new(connect(&peer, tls).await.ok()?);
        let reply = client.versions(pb::VersionsRequest {}).await.ok()?;
        Some(reply.into_inner().nodes)
    };
    let mut queries: FuturesUnordered<_> = known_peers(config).into_iter().map(query).collect();
    while let Some(reply) = queries.next().await {
        if let Some(nodes) = reply.filter(|nodes| !nodes.is_empty()) {
            return nodes;
        }
    }
    Vec::new()
}
