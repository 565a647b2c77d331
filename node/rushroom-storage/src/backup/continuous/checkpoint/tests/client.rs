//! One node's connection to an in-memory bucket. It counts requests, refuses overwrites, and stalls after a budget.

use async_trait::async_trait;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use tokio::sync::{Notify, Semaphore};

#[derive(Clone, Debug)]
pub(super) struct Client {
    objects: Arc<InMemory>,
    budget: Arc<Semaphore>,
    stalled: Arc<Notify>,
    cost: Arc<AtomicUsize>,
    denied_directory: Option<Path>,
    /// Reads fail below this path.
    unreadable: Option<Path>,
}

impl Client {
    pub(super) fn new(objects: Arc<InMemory>, requests: usize) -> Client {
        Client {
            objects,
            budget: Arc::new(Semaphore::new(requests)),
            stalled: Arc::default(),
            cost: Arc::default(),
            denied_directory: None,
            unreadable: None,
        }
    }

    /// Denies deletes and listings in a directory.
    pub(super) fn denied_in(mut self, directory: &str) -> Client {
        self.denied_directory = Some(Path::from(directory));
        self
    }

    pub(super) fn unable_to_read(mut self, prefix: Path) -> Client {
        self.unreadable = Some(prefix);
        self
    }

    fn authorize(&self, path: Option<&Path>) -> Result<()> {
        match (path, &self.denied_directory) {
            (Some(path), Some(denied)) if path.prefix_matches(denied) => Err(Error::PermissionDenied {
                path: path.to_string(),
                source: "AccessDenied".into(),
            }),
            _ => Ok(()),
        }
    }

    /// Like the S3 client, it does not classify the refusal.
    fn authorize_listing(&self, prefix: Option<&Path>) -> Result<()> {
        self.authorize(prefix).map_err(|error| Error::Generic {
            store: "S3",
            source: Box::new(error),
        })
    }

    /// The number of requests and of listed objects.
    pub(super) fn cost(&self) -> usize {
        self.cost.load(SeqCst)
    }

    /// `None` if `work` needs more than the budget. Dropping it then is a crash.
    pub(super) async fn until_stalled<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            output = work => Some(output),
            () = self.stalled.notified() => None,
        }
    }

    pub(super) fn resume(&self) {
        self.budget.close();
    }

    async fn admit(&self) -> &InMemory {
        self.cost.fetch_add(1, SeqCst);
        if self.budget.available_permits() == 0 {
            self.stalled.notify_one();
        }
        // A cooperative yield here could let another request take the last permit unnoticed.
        if let Ok(permit) = tokio::task::unconstrained(self.budget.acquire()).await {
            permit.forget();
        }
        &self.objects
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Client")
    }
}

#[async_trait]
impl ObjectStore for Client {
    async fn put_opts(&self, path: &Path, payload: PutPayload, _: PutOptions) -> Result<PutResult> {
        self.admit().await.put_opts(path, payload, PutMode::Create.into()).await
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(Error::NotSupported {
            source: "multipart".into(),
        })
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(Error::NotSupported { source: "copy".into() })
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let client = self.clone();
        let deleted = paths.and_then(move |path| {
            let client = client.clone();
            async move {
                client.authorize(Some(&path))?;
                client.admit().await.delete(&path).await?;
                Ok(path)
            }
        });
        deleted.boxed()
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        if self
            .unreadable
            .as_ref()
            .is_some_and(|prefix| path.prefix_matches(prefix))
        {
            return Err(Error::Generic {
                store: "disk",
                source: "Input/output error".into(),
            });
        }
        self.admit().await.get_opts(path, options).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        if let Err(error) = self.authorize_listing(prefix) {
            return stream::iter([Err(error)]).boxed();
        }
        let client = self.clone();
        let prefix = prefix.cloned();
        let listing = async move {
            let objects: Vec<_> = client.admit().await.list(prefix.as_ref()).collect().await;
            client.cost.fetch_add(objects.len(), SeqCst);
            stream::iter(objects)
        };
        stream::once(listing).flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.authorize_listing(prefix)?;
        self.admit().await.list_with_delimiter(prefix).await
    }
}
