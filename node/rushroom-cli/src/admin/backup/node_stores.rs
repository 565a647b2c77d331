//! The nodes' stores of item media and recordings, reached through their gRPC service, for `backup` and `restore`.

use crate::admin::client::NodeClient;
use crate::print_stderr;
use anyhow::{Result, anyhow, ensure};
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use placement::{NodeId, NodeState};
use proto::cluster::v1::{self as pb, media_files_client::MediaFilesClient};
use rushroom_storage::media_backup::{Collection, FileStore, Listing, TransferStats};
use std::time::{Duration, Instant};
use tonic::transport::Channel;
use tonic::{Code, Status};

const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(10);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// One store, and the node through which it is reached.
pub(crate) struct RemoteStore {
    pub(crate) node: NodeId,
    pub(crate) info: pb::MediaStoreInfo,
    client: MediaFilesClient<Channel>,
}

pub(crate) struct NodeStores {
    stores: Vec<RemoteStore>,
    /// The nodes that did not describe their stores, each with the reason.
    skipped: Vec<(NodeId, String)>,
}

impl NodeStores {
    pub(crate) async fn discover(client: &NodeClient) -> Result<NodeStores> {
        let overview = client.overview().await?;
        let members = overview.roster.members.values();
        let members = members.filter(|member| overview.map.node_state(member.id) != NodeState::Decommissioned);
        let requests = members.map(async |member| {
            let described = tokio::time::timeout(DESCRIBE_TIMEOUT, describe(client, member.id, &member.grpc)).await;
            (
                member.id,
                described.unwrap_or_else(|_| Err("it does not respond".into())),
            )
        });
        let (mut stores, mut skipped) = (Vec::new(), Vec::new());
        for (node, described) in join_all(requests).await {
            match described {
                Ok(described) => stores.extend(described),
                Err(why) => skipped.push((node, why)),
            }
        }
        Ok(NodeStores { stores, skipped })
    }

    /// A collection's stores that pass the filter: each node's own, and the shared one once.
    pub(crate) fn of(&self, collection: Collection, filter: impl Fn(&RemoteStore) -> bool) -> Vec<&RemoteStore> {
        let mut stores: Vec<&RemoteStore> = self.stores.iter().collect();
        let mut has_shared = false;
        stores.retain(|store| store.info.collection == collection.to_proto() && filter(store));
        stores.retain(|store| !store.info.shared || !std::mem::replace(&mut has_shared, true));
        stores
    }

    /// Warns about the skipped nodes and returns their ids. They do not matter if all stores are shared.
    pub(crate) fn warn_of_skipped(&self, consequence: &str) -> Vec<u64> {
        if !self.stores.is_empty() && self.stores.iter().all(|store| store.info.shared) {
            return Vec::new();
        }
        for (node, why) in &self.skipped {
            print_stderr(&format!("warning: the media of node {} {consequence}: {why}", node.0));
        }
        self.skipped.iter().map(|(node, _)| node.0).collect()
    }
}

async fn describe(client: &NodeClient, node: NodeId, address: &str) -> Result<Vec<RemoteStore>, String> {
    let mut client = client.media_files(address).await.map_err(|error| error.to_string())?;
    let reply = client.describe(pb::DescribeMediaRequest {}).await;
    let reply = reply.map_err(|status| status.message().to_owned())?;
    let stores = reply.into_inner().stores.into_iter().map(|info| RemoteStore {
        node,
        info,
        client: client.clone(),
    });
    Ok(stores.collect())
}

fn failure(status: Status) -> anyhow::Error {
    anyhow!("{}", status.message())
}

impl RemoteStore {
    /// Its name in messages.
    pub(crate) fn label(&self, collection: Collection) -> String {
        match self.info.shared {
            true => format!("{} in the shared store", collection.label()),
            false => format!("{} on node {}", collection.label(), self.node.0),
        }
    }
}

#[erased::boxed]
impl FileStore for RemoteStore {
    async fn list(&self) -> Result<Listing> {
        let collection = self.info.collection;
        let reply = self.client.clone().list(pb::ListMediaRequest { collection }).await;
        Ok(reply.map_err(failure)?.into_inner().map_err(failure).boxed())
    }

    async fn read(&self, key: &str) -> Result<Option<Bytes>> {
        let (collection, key) = (self.info.collection, key.to_owned());
        let content = match self.client.clone().read(pb::ReadMediaRequest { collection, key }).await {
            Err(status) if status.code() == Code::NotFound => return Ok(None),
            reply => reply.map_err(failure)?.into_inner(),
        };
        let is_intact = crc32c::crc32c(&content.data) == content.crc32c;
        ensure!(is_intact, "the file was corrupted in transit");
        Ok(Some(content.data))
    }

    async fn write(&self, key: &str, data: Bytes) -> Result<()> {
        let crc32c = crc32c::crc32c(&data);
        let request = pb::WriteMediaRequest {
            collection: self.info.collection,
            key: key.to_owned(),
            content: Some(pb::MediaContent { data, crc32c }),
        };
        self.client.clone().write(request).await.map(drop).map_err(failure)
    }
}

/// Reports one store's transfer on stderr.
pub(crate) struct Progress {
    pub(crate) label: String,
    /// What happens to the files, such as "restored".
    verb: String,
    printed_at: Mutex<Instant>,
}

impl Progress {
    pub(crate) fn new(label: String, verb: &str, dry_run: bool) -> Progress {
        Progress {
            label,
            verb: format!("{}{verb}", if dry_run { "would be " } else { "" }),
            printed_at: Mutex::new(Instant::now()),
        }
    }

    pub(crate) fn update(&self, stats: &TransferStats) {
        let mut printed_at = self.printed_at.lock();
        if printed_at.elapsed() >= PROGRESS_INTERVAL {
            *printed_at = Instant::now();
            self.print(stats);
        }
    }

    /// Prints nothing for a store without files.
    pub(crate) fn print(&self, stats: &TransferStats) {
        let (Progress { label, verb, .. }, copied, bytes, unchanged) =
            (self, stats.copied, stats.bytes, stats.unchanged);
        if copied + unchanged > 0 {
            print_stderr(&format!(
                "{label}: {copied} files ({bytes} bytes) {verb}, {unchanged} unchanged"
            ));
        }
    }
}
