//! The task that copies this node's data to a successor, and then finishes its decommissioning.

use super::local_data::{LocalStores, RECORDS_PER_PAGE};
use super::writers;
use crate::convert::encode_record;
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use archive::Outbox;
use futures_util::TryStreamExt as _;
use media_store::MediaStore;
use placement::roster::{Member, Roster};
use placement::{ClusterMap, MapChange, NodeId, NodeState};
use proto::cluster::v1::{self as pb, handover_client::HandoverClient};
use raft_store::{ChangeRequest, Host, state::cluster_version::MAX_CLUSTER_VERSION};
use rushroom_rpc::adapters::ShardAdapter;
use rushroom_storage::media_backup::{Collection, FileStore as _, is_index_file};
use rushroom_tasks::media_backup::NodeStore;
use rushroom_tasks::settings_monitor::SettingsMonitor;
use sfu::Media;
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Request, Status};

/// An attempt reads every store, so the next one waits for as long as it took, within these bounds.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// Timeout of one call, which can carry a file of 32 MiB.
const CALL_TIMEOUT: Duration = Duration::from_secs(120);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

type Client = HandoverClient<Channel>;

pub struct HandoverTask {
    pub host: Host,
    pub shards: ShardAdapter,
    pub roster: watch::Receiver<Arc<Roster>>,
    pub stores: LocalStores,
    pub outbox: Outbox,
    pub uploads: Option<MediaStore>,
    pub media: Option<Media>,
    /// Shows the progress in `admin status`.
    pub settings: Arc<SettingsMonitor>,
}

fn request<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}

fn call_failed(status: Status) -> anyhow::Error {
    anyhow!("{}", status.message())
}

impl HandoverTask {
    /// Runs until it is aborted.
    #[erased::boxed]
    pub async fn run(self) {
        let mut maps = self.host.map();
        let mut last_failure = String::new();
        loop {
            let map = maps.borrow_and_update().clone();
            if !map.is_handing_over(self.shards.me) || map.rebalance.paused {
                self.settings.set_handover_status(None);
                let Ok(()) = maps.changed().await else { return };
                continue;
            }
            let started = Instant::now();
            let is_outdated = async {
                let newer = maps.wait_for(|newer| newer.rebalance.version != map.rebalance.version);
                newer.await.is_ok()
            };
            let copied = tokio::select! {
                true = is_outdated => Err(anyhow!("the cluster map is changing")),
                copied = Box::pin(self.copy_all(&map)) => copied,
            };
            let finished = match copied {
                Ok(successor) => self.finish(&map, successor).await,
                Err(error) => Err(error),
            };
            if let Err(error) = finished {
                let reason = format!("{error:#}");
                if reason != last_failure {
                    tracing::info!(reason, "cannot hand this node's data over yet; will retry");
                }
                self.settings.set_handover_status(Some(reason.clone()));
                last_failure = reason;
            }
            sleep(started.elapsed().clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX)).await;
        }
    }

    async fn finish(&self, map: &ClusterMap, successor: NodeId) -> Result<()> {
        let node = self.shards.me;
        let change = ChangeRequest {
            change: MapChange::FinishDecommission { node, successor },
            requester: format!("node {}", node.0),
            force: None,
            version: Some(map.rebalance.version),
            dry_run: false,
            max_cluster_version: MAX_CLUSTER_VERSION,
        };
        self.host.apply_change(change).await?;
        Ok(())
    }

    /// Returns the successor once it has everything.
    async fn copy_all(&self, map: &ClusterMap) -> Result<NodeId> {
        self.check_no_writer(map).await?;
        let successor = self.choose_successor(map).await?;
        let mut client = self.client(successor)?;
        let copying = format!("copying its data to node {}", successor.0);
        self.settings.set_handover_status(Some(copying.clone()));
        self.copy_records(&mut client).await.context(copying.clone())?;
        loop {
            let mut changed = false;
            for store in self.stores.unshared() {
                changed |= self.copy_store(&mut client, store).await.context(copying.clone())?;
            }
            self.check_no_writer(map).await?;
            if !changed {
                return Ok(successor);
            }
        }
    }

    async fn check_no_writer(&self, map: &ClusterMap) -> Result<()> {
        let records_locally = self
            .stores
            .unshared()
            .iter()
            .any(|store| store.collection == Collection::Recordings);
        if records_locally {
            for stream in self.media.iter().flat_map(Media::stats) {
                ensure!(
                    !stream.origin,
                    "it is recording the stream of auction {}",
                    stream.auction
                );
            }
        }
        match &self.uploads {
            Some(store) if !store.is_shared() => writers::check_no_media_job(store, &self.shards, map).await,
            _ => Ok(()),
        }
    }

    fn client(&self, node: NodeId) -> Result<Client> {
        Ok(HandoverClient::new(self.shards.peers.get(node)?.bulk_channel()))
    }

    async fn choose_successor(&self, map: &ClusterMap) -> Result<NodeId> {
        let mut needed = Vec::new();
        for store in self.stores.unshared() {
            if store.live.list().await?.try_next().await?.is_some() {
                needed.push(store.collection);
            }
        }
        for node in self.candidates(map, &needed) {
            let reply = self.client(node)?.list_collections(request(pb::Empty {})).await;
            let offered = reply.map_err(call_failed)?.into_inner().collections;
            if needed.iter().all(|collection| offered.contains(&collection.to_proto())) {
                return Ok(node);
            }
        }
        bail!(
            "no active node can take its data: item media needs a shard node with the edge role, and recordings need one \
             with the sfu role and media.record"
        )
    }

    /// The nodes that could serve and expire these collections. The order is stable, so that a retry resumes its copy:
    /// this node's region first, then its zone, and then the highest id, which is the likeliest to stay.
    fn candidates(&self, map: &ClusterMap, needed: &[Collection]) -> Vec<NodeId> {
        let roster = self.roster.borrow().clone();
        let Some(own) = roster.get(self.shards.me) else {
            return Vec::new();
        };
        let needs_edge = own.roles.edge && needed.contains(&Collection::Items);
        let needs_sfu = own.roles.sfu && needed.contains(&Collection::Recordings);
        let mut members: Vec<&Member> = roster.members.values().filter(|member| member.roles.shard).collect();
        members.retain(|member| (member.roles.edge || !needs_edge) && (member.roles.sfu || !needs_sfu));
        members.retain(|member| map.node_state(member.id) == NodeState::Active && self.host.is_peer_alive(member.id));
        members.sort_by_key(|member| (member.region != own.region, member.zone != own.zone, Reverse(member.id)));
        members.iter().map(|member| member.id).collect()
    }

    /// Only a shard's leader writes chat records, so there are no more once the outbox is empty.
    async fn copy_records(&self, client: &mut Client) -> Result<()> {
        let flushed = timeout(FLUSH_TIMEOUT, self.outbox.flushed()).await;
        flushed.context("chat records are waiting for the archive")?;
        let mut after = None;
        loop {
            let page = self.stores.archive.local_records(after, RECORDS_PER_PAGE).await?;
            after = page.last().cloned();
            if page.is_empty() {
                return Ok(());
            }
            let message = pb::InheritRecordsRequest {
                sender: self.shards.me.0,
                records: page.into_iter().map(encode_record).collect(),
            };
            client.inherit_records(request(message)).await.map_err(call_failed)?;
        }
    }

    /// Returns whether the successor's store changed.
    async fn copy_store(&self, client: &mut Client, store: &NodeStore) -> Result<bool> {
        let sender = self.shards.me.0;
        let collection = store.collection.to_proto();
        let mut changed = false;
        let mut listing = store.live.list().await?;
        while let Some(directory) = listing.try_next().await? {
            if store.collection == Collection::Recordings {
                writers::check_recording_closed(&store.live, &directory).await?;
            }
            let offer = pb::OfferFilesRequest {
                sender,
                collection,
                directory: Some(directory),
            };
            let mut wanted = client
                .offer_files(request(offer))
                .await
                .map_err(call_failed)?
                .into_inner();
            // A manifest must not arrive before the files that it lists.
            wanted.files.sort_by_key(|file| is_index_file(&file.name));
            for file in wanted.files {
                let key = format!("{}/{}", wanted.path, file.name);
                let Some(data) = store.live.read(&key).await? else {
                    continue;
                };
                let crc32c = crc32c::crc32c(&data);
                let message = pb::InheritFileRequest {
                    sender,
                    collection,
                    key,
                    content: Some(pb::MediaContent { data, crc32c }),
                    modified_ms: file.modified_ms,
                };
                let reply = client.inherit_file(request(message)).await.map_err(call_failed)?;
                changed |= reply.into_inner().changed;
            }
        }
        Ok(changed)
    }
}
