//! The `Handover` gRPC service, through which a successor receives a decommissioning node's data.

use super::local_data::LocalStores;
use crate::convert::decode_record;
use crate::media_files::{check_key, mark_import, unavailable};
use archive::Record;
use placement::{ClusterMap, NodeId};
use proto::cluster::v1::{self as pb, handover_server::Handover};
use rushroom_storage::media_backup::Collection;
use rushroom_tasks::media_backup::NodeStore;
use std::sync::Arc;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

pub struct HandoverService {
    stores: LocalStores,
    map: watch::Receiver<Arc<ClusterMap>>,
    /// Two senders must not merge into one gallery manifest at the same time.
    writing: tokio::sync::Mutex<()>,
}

impl HandoverService {
    pub fn new(stores: LocalStores, map: watch::Receiver<Arc<ClusterMap>>) -> HandoverService {
        let writing = tokio::sync::Mutex::new(());
        HandoverService { stores, map, writing }
    }

    /// A removed node that restarts with an old map must not bring back what has been deleted since.
    fn check_sender(&self, sender: u64) -> Result<(), Status> {
        if self.map.borrow().is_handing_over(NodeId(sender)) {
            return Ok(());
        }
        let why = format!("node {sender} is not handing over in the successor's cluster map");
        Err(Status::failed_precondition(why))
    }

    fn store(&self, collection: i32) -> Result<&NodeStore, Status> {
        let mut stores = self.stores.files.0.iter();
        let store = stores.find(|store| store.collection.to_proto() == collection);
        store.ok_or_else(|| Status::failed_precondition("the successor has no store for that collection"))
    }
}

#[erased::boxed]
impl Handover for HandoverService {
    async fn count_local_data(&self, _: Request<pb::Empty>) -> Result<Response<pb::LocalData>, Status> {
        Ok(Response::new(self.stores.count().await))
    }

    async fn list_collections(&self, _: Request<pb::Empty>) -> Result<Response<pb::CollectionList>, Status> {
        let stores = self.stores.files.0.iter();
        let collections = stores.map(|store| store.collection.to_proto()).collect();
        Ok(Response::new(pb::CollectionList { collections }))
    }

    async fn offer_files(
        &self,
        request: Request<pb::OfferFilesRequest>,
    ) -> Result<Response<pb::MediaDirectory>, Status> {
        let request = request.into_inner();
        self.check_sender(request.sender)?;
        let store = self.store(request.collection)?;
        let mut directory = request.directory.unwrap_or_default();
        for file in std::mem::take(&mut directory.files) {
            let key = format!("{}/{}", directory.path, file.name);
            check_key(&key)?;
            if store.live.wants(&key, file.size).await.map_err(unavailable)? {
                directory.files.push(file);
            }
        }
        Ok(Response::new(directory))
    }

    async fn inherit_file(
        &self,
        request: Request<pb::InheritFileRequest>,
    ) -> Result<Response<pb::InheritFileReply>, Status> {
        let request = request.into_inner();
        self.check_sender(request.sender)?;
        check_key(&request.key)?;
        let content = request
            .content
            .filter(|content| crc32c::crc32c(&content.data) == content.crc32c);
        let content = content.ok_or_else(|| Status::data_loss("the file was corrupted in transit"))?;
        let store = self.store(request.collection)?;
        let map = self.map.borrow().clone();
        let owners: Vec<u64> = map.nodes_held_by(NodeId(request.sender)).map(|node| node.0).collect();
        let _writing = self.writing.lock().await;
        mark_import(store).await?;
        let inherited = store.live.inherit(&request.key, content.data, &owners).await;
        let changed = inherited.map_err(unavailable)?;
        if store.collection == Collection::Recordings {
            let backdated = store.live.backdate(&request.key, request.modified_ms).await;
            backdated.map_err(unavailable)?;
        }
        if changed && let Some(mirror) = &store.mirror {
            mirror.request_sweep();
        }
        Ok(Response::new(pb::InheritFileReply { changed }))
    }

    async fn inherit_records(
        &self,
        request: Request<pb::InheritRecordsRequest>,
    ) -> Result<Response<pb::Empty>, Status> {
        let request = request.into_inner();
        self.check_sender(request.sender)?;
        let records: Vec<Record> = request.records.into_iter().map(decode_record).collect();
        let merged = self.stores.archive.put_records(records).await;
        merged.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(pb::Empty {}))
    }
}
