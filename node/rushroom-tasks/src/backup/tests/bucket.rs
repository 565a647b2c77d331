//! An in-memory bucket that counts requests, denies overwrites, and can deny deletes.

use async_trait::async_trait;
use futures_util::{StreamExt as _, stream::BoxStream};
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMode,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, memory::InMemory, path::Path,
};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

#[derive(Debug, Default)]
pub(super) struct Bucket {
    /// Direct access, which is neither counted nor denied.
    pub(super) objects: Arc<InMemory>,
    pub(super) requests: AtomicU64,
    /// How many of the requests were reads, which cost a twelfth of the others.
    pub(super) reads: AtomicU64,
    pub(super) denies_deletes: AtomicBool,
    /// The number of denied deletes.
    pub(super) deletes: Arc<AtomicU64>,
}

impl Bucket {
    fn counted(&self) -> &InMemory {
        self.requests.fetch_add(1, SeqCst);
        &self.objects
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Bucket")
    }
}

fn denied(path: &Path) -> Error {
    Error::PermissionDenied {
        path: path.to_string(),
        source: "AccessDenied".into(),
    }
}

#[async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, path: &Path, payload: PutPayload, _: PutOptions) -> Result<PutResult> {
        self.counted().put_opts(path, payload, PutMode::Create.into()).await
    }

    async fn put_multipart_opts(&self, path: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(denied(path))
    }

    async fn copy_opts(&self, _: &Path, to: &Path, _: CopyOptions) -> Result<()> {
        Err(denied(to))
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        if !self.denies_deletes.load(SeqCst) {
            return self.counted().delete_stream(paths);
        }
        let deletes = self.deletes.clone();
        let deny = move |path: Result<Path>| {
            deletes.fetch_add(1, SeqCst);
            Err(denied(&path?))
        };
        paths.map(deny).boxed()
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.reads.fetch_add(1, SeqCst);
        self.counted().get_opts(path, options).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.counted().list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.counted().list_with_delimiter(prefix).await
    }
}
