//! Coming into a cluster that lives, and being found there.
//!
//! ```text
//!   cluster.join --Change{join}--> any node --> shard 0: this node is in the map, and follows it as replica R
//!   DIR/raft/joined: R     written before the log knows R, so that a crash between the two doesn't ask twice
//! ```
//!
//! Any node, a founder too, looks at each start whether the map still says where it is. If not, it tells another node: it can reach them,
//! though they can't reach it yet.
//!
//! Deliberately absent: what the node is given to hold. The mover sees to that once the node answers.

use crate::config::Config;
use crate::tls::{self, Tls};
use anyhow::{Context as _, Result, bail};
use placement::{ClusterMap, Node, NodeId, ReplicaId};
use proto::cluster::v1::{self as pb, admin_client::AdminClient, change_request::Change};
use raft_store::codec::Wire as _;
use std::{io::Write as _, path::Path, sync::Arc, time::Duration};
use tokio::sync::watch;

/// Longest wait for the answer; a change may take 10 s to be stored.
const PATIENCE: Duration = Duration::from_secs(20);
/// Before a node that nobody could take the new addresses of tries again.
const AGAIN: Duration = Duration::from_secs(5);

/// The replica of shard 0 by which this node joined; none if it is a founder.
pub(crate) async fn joined(config: &Config, tls: Option<&Tls>) -> Result<Option<ReplicaId>> {
    if config.cluster_join.is_empty() {
        return Ok(None);
    }
    let path = config.node_dir.join("raft").join("joined");
    match std::fs::read_to_string(&path) {
        Ok(text) => {
            let id = text
                .trim()
                .parse()
                .with_context(|| format!("reading {}", path.display()))?;
            return Ok(Some(ReplicaId(id)));
        }
        // An initial member that has data, and names a peer in case it loses that data.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound && path.with_file_name("format").exists() => {
            return Ok(None);
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("reading {}", path.display())),
    }
    let replica = ask(config, tls)
        .await
        .with_context(|| format!("joining by {}", config.cluster_join))?;
    remember(&path, replica).with_context(|| format!("writing {}", path.display()))?;
    tracing::info!(replica = replica.0, by = %config.cluster_join, "joined");
    Ok(Some(replica))
}

async fn ask(config: &Config, tls: Option<&Tls>) -> Result<ReplicaId> {
    let me = config.own_row().context("this node has no address")?;
    let id = me.id;
    match change(&config.cluster_join, tls, Change::Join(me.to_proto()), id).await {
        Ok(map) => map.newest_meta_replica(id).context("the map doesn't know this node"),
        // The id has replicas, but this directory has none. The cluster refuses again if a node with that id is running.
        Err(error)
            if error
                .downcast_ref()
                .is_some_and(|Refused(refusal)| refusal.code == "taken") =>
        {
            let channel = connect(&config.cluster_join, tls).await?;
            raft_store::request_rejoin(channel, &me)
                .await
                .map_err(anyhow::Error::msg)
        }
        Err(error) => Err(error),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("refused [{}]: {}", .0.code, .0.why)]
struct Refused(pb::Refused);

async fn connect(address: &str, tls: Option<&Tls>) -> Result<tonic::transport::Channel> {
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{address}"))?;
    let endpoint = endpoint.connect_timeout(PATIENCE).timeout(PATIENCE);
    Ok(tls::connect(tls, &endpoint).await?)
}

/// Has the node at `address` make a change that node `me` may ask for, and gives the map that came of it.
async fn change(address: &str, tls: Option<&Tls>, change: Change, me: NodeId) -> Result<ClusterMap> {
    let channel = connect(address, tls).await?;
    let request = pb::ChangeRequest {
        change: Some(change),
        who: format!("node {}", me.0),
        newest: raft_store::versions::NEWEST,
        ..pb::ChangeRequest::default()
    };
    let reply = AdminClient::new(channel).change(request).await;
    let reply = reply
        .map_err(|status| anyhow::anyhow!("{}", status.message()))?
        .into_inner();
    if let Some(refused) = reply.refused {
        bail!(Refused(refused));
    }
    Ok(ClusterMap::from_proto(reply.map.context("an answer without a map")?)?)
}

/// Sees to it that the map says where this node is: until it does, others look for it where it was.
pub(crate) async fn tell_address(me: Node, tls: Option<Tls>, mut maps: watch::Receiver<Arc<ClusterMap>>) {
    let place = |node: &Node| [node.grpc.clone(), node.http.clone(), node.trunk.clone()];
    while maps.wait_for(|map| map.nodes.contains_key(&me.id)).await.is_ok() {
        let map = maps.borrow().clone();
        if map.nodes.get(&me.id).is_some_and(|known| place(known) == place(&me)) {
            return;
        }
        // The others first: while nobody finds this node, it knows neither the newest map nor who leads.
        let others = map.nodes.values().filter(|node| node.id != me.id);
        for address in others.chain([&me]).map(|node| &node.grpc) {
            match change(address, tls.as_ref(), Change::Address(me.to_proto()), me.id).await {
                Ok(_) => return tracing::info!(grpc = %me.grpc, http = %me.http, "the cluster knows the new addresses"),
                Err(error) => tracing::warn!(by = %address, %error, "telling where this node is now"),
            }
        }
        tokio::time::sleep(AGAIN).await;
    }
}

fn remember(path: &Path, replica: ReplicaId) -> std::io::Result<()> {
    let dir = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(dir)?;
    let temporary = path.with_extension("tmp");
    let mut file = std::fs::File::create(&temporary)?;
    writeln!(file, "{}", replica.0)?;
    file.sync_all()?;
    std::fs::rename(&temporary, path)?;
    std::fs::File::open(dir)?.sync_all()
}
