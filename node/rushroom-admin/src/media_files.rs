//! The `MediaFiles` gRPC service, through which the CLI backs up and restores this node's item media and recordings.

use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use proto::cluster::v1::{self as pb, media_files_server::MediaFiles};
use rushroom_storage::media_backup::{Collection, FileStore as _, is_valid_key};
use rushroom_storage::wall_clock::wall_ms;
use rushroom_tasks::media_backup::{MediaBackup, NodeStore};
use tonic::{Request, Response, Status};

/// Maximum size of a message. The largest file, a recording's manifest, has 32 MiB.
pub const MEDIA_MESSAGE_BYTES_MAX: usize = 64 << 20;

pub struct MediaFilesService(pub MediaBackup);

impl MediaFilesService {
    fn store(&self, collection: i32) -> Result<&NodeStore, Status> {
        let mut stores = self.0.0.iter();
        let store = stores.find(|store| store.collection.to_proto() == collection);
        store.ok_or_else(|| Status::failed_precondition("this node has no store for that collection"))
    }
}

pub(crate) fn check_key(key: &str) -> Result<(), Status> {
    match is_valid_key(key) {
        true => Ok(()),
        false => Err(Status::invalid_argument("the key must have the form AUCTION/ID/NAME")),
    }
}

pub(crate) fn unavailable(error: anyhow::Error) -> Status {
    Status::unavailable(format!("{error:#}"))
}

/// Precedes each file that a restore or a handover adds.
pub(crate) async fn mark_import(store: &NodeStore) -> Result<(), Status> {
    if store.collection == Collection::Items {
        store.live.mark_import(wall_ms()).await.map_err(unavailable)?;
    }
    Ok(())
}

#[erased::boxed]
impl MediaFiles for MediaFilesService {
    type ListStream = BoxStream<'static, Result<pb::MediaDirectory, Status>>;

    async fn describe(&self, _: Request<pb::DescribeMediaRequest>) -> Result<Response<pb::DescribeMediaReply>, Status> {
        let stores = self.0.0.iter().map(|store| pb::MediaStoreInfo {
            collection: store.collection.to_proto(),
            shared: store.live.is_shared,
            included: store.is_included,
        });
        let stores = stores.collect();
        Ok(Response::new(pb::DescribeMediaReply { stores }))
    }

    async fn list(&self, request: Request<pb::ListMediaRequest>) -> Result<Response<Self::ListStream>, Status> {
        let listing = self.store(request.get_ref().collection)?.live.list().await;
        Ok(Response::new(
            listing.map_err(unavailable)?.map_err(unavailable).boxed(),
        ))
    }

    async fn read(&self, request: Request<pb::ReadMediaRequest>) -> Result<Response<pb::MediaContent>, Status> {
        let pb::ReadMediaRequest { collection, key } = request.into_inner();
        check_key(&key)?;
        let data = self.store(collection)?.live.read(&key).await.map_err(unavailable)?;
        let data = data.ok_or_else(|| Status::not_found("no such file"))?;
        let crc32c = crc32c::crc32c(&data);
        Ok(Response::new(pb::MediaContent { data, crc32c }))
    }

    async fn write(&self, request: Request<pb::WriteMediaRequest>) -> Result<Response<pb::WriteMediaReply>, Status> {
        let request = request.into_inner();
        check_key(&request.key)?;
        let content = request
            .content
            .filter(|content| crc32c::crc32c(&content.data) == content.crc32c);
        let content = content.ok_or_else(|| Status::data_loss("the file was corrupted in transit"))?;
        let store = self.store(request.collection)?;
        mark_import(store).await?;
        store
            .live
            .write(&request.key, content.data)
            .await
            .map_err(unavailable)?;
        // A sweep uploads only what the backup lacks, and cancels the tombstones of restored files.
        if let Some(mirror) = &store.mirror {
            mirror.request_sweep();
        }
        Ok(Response::new(pb::WriteMediaReply {}))
    }
}
