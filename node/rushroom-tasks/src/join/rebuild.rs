//! Gives up a node's Raft data when it is unusable, so that the cluster rebuilds the node.
//!
//! ```text
//!   wait until every shard of this node has a running quorum without it
//!     --> the meta shard readmits the node under a fresh replica id
//!     --> DIR/raft becomes DIR/raft.corrupt-TIME, and a new DIR/raft/joined names that id
//!     --> all replicas of the node are rebuilt --> DIR/raft.corrupt-TIME is deleted
//! ```
//!
//! Nothing moves before the cluster has proved that it has the data. So if several nodes are corrupt, each waits with
//! its files in place, and they never bootstrap an empty cluster. A crash between two steps leaves a corrupt or an empty
//! directory, and both start over.

use super::{connect, persist_replica_id};
use anyhow::{Context as _, Result, bail};
use futures_util::future::join_all;
use placement::{ClusterMap, Node, NodeId, ReplicaId, ShardId};
use proto::cluster::v1::{self as pb, admin_client::AdminClient, moves_client::MovesClient};
use raft_store::{
    Host,
    codec::ProtoCodec as _,
    metrics::{DamageEvent, DamageKind},
};
use rushroom_config::{Config, split_list};
use rushroom_storage::wall_clock::wall_ms;
use rushroom_tls::Tls;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// The name prefix of directories that are deleted after the rebuild.
pub const CORRUPT_PREFIX: &str = "raft.corrupt-";
/// Lists the gRPC addresses of the other shard nodes, which a config need not name.
const PEERS_FILE: &str = "peers";
/// Another corrupt node accepts connections but does not respond.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(500);
const LOG_INTERVAL: Duration = Duration::from_secs(30);

/// The addresses of the other shard nodes, from the config and from the last cluster map that this node has seen.
pub fn known_peers(config: &Config) -> BTreeSet<String> {
    let remembered = fs::read_to_string(config.node_dir.join("raft").join(PEERS_FILE)).unwrap_or_default();
    let listed = split_list(&config.cluster_join).chain(remembered.lines());
    let members = config.initial_members().into_iter();
    let others = members.filter(|node| node.id.0 != config.node_id).map(|node| node.grpc);
    others.chain(listed.map(String::from)).collect()
}

/// Waits until the cluster behind `peers` has readmitted this node, and returns its fresh meta replica.
#[erased::boxed]
pub async fn wait_for_readmission(config: &Config, tls: Option<&Tls>, peers: &BTreeSet<String>) -> Result<ReplicaId> {
    let me = config.own_member().context("this node has no address")?;
    let mut logged: Option<(String, Instant)> = None;
    loop {
        let mut errors = Vec::new();
        for peer in peers {
            match readmit_through(peer, tls, &me).await {
                Ok(replica) => return Ok(replica),
                Err(error) => errors.push(format!("{peer}: {error:#}")),
            }
        }
        let why = errors.join("; ");
        if logged
            .as_ref()
            .is_none_or(|(last, at)| *last != why || at.elapsed() > LOG_INTERVAL)
        {
            tracing::warn!(
                %why,
                "this node cannot be rebuilt yet, and keeps its files. Start the other nodes. If their data is lost or \
                 corrupt too, see \"Recover from quorum loss\" in docs/operations/backup-restore.md"
            );
            logged = Some((why, Instant::now()));
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn readmit_through(peer: &str, tls: Option<&Tls>, me: &Node) -> Result<ReplicaId> {
    let overview = async {
        let channel = connect(peer, tls).await?;
        let request = pb::OverviewRequest { local_only: true };
        let reply = AdminClient::new(channel.clone()).overview(request).await;
        let map = reply
            .map_err(|status| anyhow::anyhow!("{}", status.message()))?
            .into_inner()
            .map;
        anyhow::Ok((channel, ClusterMap::from_proto(map.context("it has no cluster map")?)?))
    };
    let (channel, map) = timeout(QUERY_TIMEOUT, overview)
        .await
        .context("it does not respond")??;
    let others = map.nodes.values().filter(|node| node.id != me.id);
    let polls = others.map(|node| timeout(QUERY_TIMEOUT, open_replicas(node, tls)));
    let open = join_all(polls)
        .await
        .into_iter()
        .flatten()
        .flatten()
        .flatten()
        .collect();
    if let Some(shard) = shard_without_quorum(&map, me.id, &open) {
        bail!("shard {} has no running quorum without this node", shard.0);
    }
    raft_store::report_data_loss(channel.clone(), me.id).await;
    Ok(raft_store::request_rejoin(channel, me).await?)
}

async fn open_replicas(node: &Node, tls: Option<&Tls>) -> Option<Vec<ReplicaId>> {
    let mut client = MovesClient::new(connect(&node.grpc, tls).await.ok()?);
    let report = client.look(pb::ObserveRequest::default()).await.ok()?.into_inner();
    Some(report.open.iter().map(|open| ReplicaId(open.replica)).collect())
}

/// A shard of node `me` of which at most half the replicas are in `open`.
fn shard_without_quorum(map: &ClusterMap, me: NodeId, open: &BTreeSet<ReplicaId>) -> Option<ShardId> {
    map.shards_on(me).map(|(shard, _)| shard).find(|shard| {
        let replicas = map.replicas_of(*shard);
        replicas.iter().filter(|(_, replica)| open.contains(replica)).count() * 2 <= replicas.len()
    })
}

/// Renames `raft` to `prefix` and the time, and prepares a directory that starts as `replica`. Returns the old one.
pub fn set_aside(node_dir: &Path, prefix: &str, replica: ReplicaId) -> Result<PathBuf> {
    let (raft, old) = (node_dir.join("raft"), node_dir.join(format!("{prefix}{}", wall_ms())));
    let replace = || -> io::Result<()> {
        fs::rename(&raft, &old)?;
        // The WAL's preallocated files hold no data, and the new WAL needs their space.
        for file in fs::read_dir(old.join("wal")).into_iter().flatten().flatten() {
            if file.path().extension().is_some_and(|extension| extension == "tmp") {
                fs::remove_file(file.path())?;
            }
        }
        persist_replica_id(&raft.join("joined"), replica)?;
        File::open(node_dir)?.sync_all()
    };
    replace().with_context(|| format!("setting {} aside as {}", raft.display(), old.display()))?;
    Ok(old)
}

/// Keeps the list of peers current, and once the node has been rebuilt, counts that and deletes corrupt directories.
#[erased::boxed]
pub async fn maintain(host: Host, node_dir: PathBuf) {
    let mut maps = host.map();
    let mut corrupt = corrupt_directories(&node_dir);
    let mut unrepaired = vec![DamageKind::Wal, DamageKind::StateFile];
    unrepaired.retain(|kind| kind.total(DamageEvent::Found) > 0);
    loop {
        let map = maps.borrow_and_update().clone();
        let finished = if is_rebuilt(&host, &map) {
            unrepaired.drain(..).for_each(DamageKind::count_repaired);
            std::mem::take(&mut corrupt)
        } else {
            Vec::new()
        };
        let (me, dir) = (host.node(), node_dir.join("raft"));
        let _ = erased::spawn_blocking(move || {
            // Best effort: the config usually names peers too.
            let _ = remember_peers(&dir, &map, me);
            finished.iter().for_each(|path| delete(path));
        })
        .await;
        if !corrupt.is_empty() || !unrepaired.is_empty() {
            sleep(RETRY_DELAY).await;
        } else if maps.changed().await.is_err() {
            return;
        }
    }
}

/// Whether every replica of this node is open and led, and none is still being replaced.
fn is_rebuilt(host: &Host, map: &ClusterMap) -> bool {
    let state = &map.rebalance;
    host.ready() && state.moves_of(host.node()) == 0 && state.fenced.is_empty()
}

fn corrupt_directories(node_dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(node_dir).into_iter().flatten().flatten();
    let corrupt = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(CORRUPT_PREFIX));
    corrupt.map(|entry| entry.path()).collect()
}

fn delete(path: &Path) {
    match fs::remove_dir_all(path) {
        Ok(()) => tracing::info!(path = %path.display(), "this node is rebuilt; deleted its corrupt data"),
        Err(error) => tracing::warn!(path = %path.display(), %error, "this node is rebuilt; delete its corrupt data"),
    }
}

fn remember_peers(raft_dir: &Path, map: &ClusterMap, me: NodeId) -> io::Result<()> {
    let holds_map = |node: &&Node| node.id != me && map.newest_meta_replica(node.id).is_some();
    let peers = map.nodes.values().filter(holds_map);
    let text: String = peers.flat_map(|node| [node.grpc.as_str(), "\n"]).collect();
    let path = raft_dir.join(PEERS_FILE);
    if map.epoch == 0 || fs::read_to_string(&path).unwrap_or_default() == text {
        return Ok(());
    }
    rushroom_tls::write_atomically(&path, text.as_bytes(), 0o600).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use placement::Placement;

    #[test]
    fn a_node_waits_for_a_quorum_of_each_of_its_shards() {
        // A replica's id is ten times its shard, plus its node.
        let placed = |shard: u32, nodes: &[u64]| {
            let replica = |node: &u64| (NodeId(*node), ReplicaId(u64::from(shard) * 10 + node));
            let replicas = nodes.iter().map(replica).collect();
            (ShardId(shard), Placement { replicas })
        };
        let map = ClusterMap {
            placement: [placed(0, &[1, 2, 3]), placed(1, &[1, 4, 5]), placed(2, &[6])].into(),
            ..ClusterMap::default()
        };
        for (me, open, shard) in [
            (1, &[2, 3, 14, 15][..], None),
            (1, &[2, 14, 15], Some(0)),
            // The meta shard could readmit it, but node 5 is down or corrupt too.
            (4, &[1, 2, 3, 11], Some(1)),
            (6, &[1, 2, 3], Some(2)),
        ] {
            let open = open.iter().copied().map(ReplicaId).collect();
            assert_eq!(shard_without_quorum(&map, NodeId(me), &open), shard.map(ShardId));
        }
    }
}
