//! Joins an existing cluster, and keeps this node's addresses in the cluster map up to date.
//!
//! ```text
//!   cluster.join --Change{join}--> any node --> meta shard: adds this node, which follows the map as replica R
//!   DIR/raft/joined: R     written before the log records R, so that a crash in between does not join twice
//! ```
//!
//! Every node, including an initial member, compares its addresses with each new map, and reports them if they differ.
//! It does so only once its peers have accepted the process, which they refuse to a clone.
//!
//! Joining assigns no shards. The reconciler does that once the node responds.

pub mod peer_releases;
pub mod rebuild;
pub mod stale_map;

use anyhow::{Context as _, Result, bail};
use placement::{ClusterMap, Node, NodeId, NodeState, ReplicaId};
use proto::cluster::v1::{self as pb, admin_client::AdminClient, change_request::Change};
use raft_store::{Host, codec::ProtoCodec as _};
use rushroom_config::{Config, split_list};
use rushroom_tls as tls;
use rushroom_tls::Tls;
use std::{io::Write as _, path::Path, sync::Arc, time::Duration};

/// Connect and request timeout. Committing a change may take 10 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Retry delay after no node accepted the address change.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const CONFIRMATION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Joins the cluster if necessary. Returns this node's meta shard replica id, or `None` for an initial member
/// that has not been rebuilt.
#[erased::boxed]
pub async fn ensure_joined(config: &Config, tls: Option<&Tls>) -> Result<Option<ReplicaId>> {
    let path = config.node_dir.join("raft").join("joined");
    match std::fs::read_to_string(&path) {
        Ok(text) => {
            let id = text
                .trim()
                .parse()
                .with_context(|| format!("reading {}", path.display()))?;
            return Ok(Some(ReplicaId(id)));
        }
        Err(_) if config.cluster_join.is_empty() => return Ok(None),
        // An initial member that has data, and names a peer in case it loses that data.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && path.with_file_name("format").exists() => {
            return Ok(None);
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("reading {}", path.display())),
    }
    let replica = request_join(config, tls)
        .await
        .with_context(|| format!("joining the cluster through {}", config.cluster_join))?;
    persist_replica_id(&path, replica).with_context(|| format!("writing {}", path.display()))?;
    tracing::info!(replica = replica.0, via = %config.cluster_join, "joined the cluster");
    Ok(Some(replica))
}

async fn request_join(config: &Config, tls: Option<&Tls>) -> Result<ReplicaId> {
    let me = config.own_member().context("this node has no address")?;
    let (id, address) = (me.id, reachable_seed(config, tls).await);
    match change(address, tls, Change::Join(me.to_proto()), id).await {
        Ok(map) => map
            .newest_meta_replica(id)
            .context("the returned cluster map does not contain this node"),
        // The id has replicas, but this directory has none. The cluster refuses again if a node with that id is running.
        Err(error)
            if error
                .downcast_ref()
                .is_some_and(|Refused(refusal)| refusal.code == "taken") =>
        {
            let channel = connect(address, tls).await?;
            raft_store::report_data_loss(channel.clone(), id).await;
            Ok(raft_store::request_rejoin(channel, &me).await?)
        }
        Err(error) => Err(error),
    }
}

/// The first address in `cluster.join` that accepts a connection, or else the last one.
async fn reachable_seed<'a>(config: &'a Config, tls: Option<&Tls>) -> &'a str {
    let mut seeds: Vec<&str> = split_list(&config.cluster_join).collect();
    let last = seeds.pop().unwrap_or_default();
    for seed in seeds {
        if connect(seed, tls).await.is_ok() {
            return seed;
        }
    }
    last
}

#[derive(Debug, thiserror::Error)]
#[error("refused [{}]: {}", .0.code, .0.why)]
struct Refused(pb::Rejection);

async fn connect(address: &str, tls: Option<&Tls>) -> Result<tonic::transport::Channel> {
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{address}"))?;
    let endpoint = endpoint.connect_timeout(REQUEST_TIMEOUT).timeout(REQUEST_TIMEOUT);
    Ok(tls::connect(tls, &endpoint).await?)
}

/// Sends a change about node `me` to the node at `address`, and returns the resulting cluster map.
async fn change(address: &str, tls: Option<&Tls>, change: Change, me: NodeId) -> Result<ClusterMap> {
    let channel = connect(address, tls).await?;
    let request = pb::ChangeRequest {
        change: Some(change),
        who: format!("node {}", me.0),
        max_cluster_version: raft_store::state::cluster_version::MAX_CLUSTER_VERSION,
        ..pb::ChangeRequest::default()
    };
    let reply = AdminClient::new(channel).change(request).await;
    let reply = reply
        .map_err(|status| anyhow::anyhow!("{}", status.message()))?
        .into_inner();
    if let Some(refused) = reply.refused {
        bail!(Refused(refused));
    }
    Ok(ClusterMap::from_proto(
        reply.map.context("the response has no cluster map")?,
    )?)
}

/// Keeps this node's addresses in the cluster map current.
#[erased::boxed]
pub async fn update_address(me: Node, tls: Option<Tls>, host: Host) {
    let addresses = |node: &Node| [node.grpc.clone(), node.http.clone(), node.trunk.clone()];
    let mut maps = host.map();
    let mut updated_version = 0;
    loop {
        let is_outdated = |map: &Arc<ClusterMap>| {
            map.rebalance.version >= updated_version
                && map.node_state(me.id) != NodeState::Decommissioned
                && map
                    .nodes
                    .get(&me.id)
                    .is_some_and(|known| addresses(known) != addresses(&me))
        };
        let Ok(map) = maps.wait_for(is_outdated).await.map(|map| map.clone()) else {
            return;
        };
        if !host.is_confirmed() {
            tokio::time::sleep(CONFIRMATION_POLL_INTERVAL).await;
        } else if let Some(updated) = report_address(&me, tls.as_ref(), &map).await {
            tracing::info!(grpc = %me.grpc, http = %me.http, "updated this node's addresses in the cluster map");
            updated_version = updated.rebalance.version.max(map.rebalance.version + 1);
        } else {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// Tries the peers first, and then this node.
async fn report_address(me: &Node, tls: Option<&Tls>, map: &ClusterMap) -> Option<ClusterMap> {
    let others = map.nodes.values().filter(|node| node.id != me.id);
    for address in others.chain([me]).map(|node| &node.grpc) {
        match change(address, tls, Change::Address(me.to_proto()), me.id).await {
            Ok(updated) => return Some(updated),
            Err(error) => tracing::warn!(via = %address, %error, "cannot update this node's addresses; will retry"),
        }
    }
    None
}

fn persist_replica_id(path: &Path, replica: ReplicaId) -> std::io::Result<()> {
    let dir = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(dir)?;
    let temporary = path.with_extension("tmp");
    let mut file = std::fs::File::create(&temporary)?;
    writeln!(file, "{}", replica.0)?;
    file.sync_all()?;
    std::fs::rename(&temporary, path)?;
    std::fs::File::open(dir)?.sync_all()
}
