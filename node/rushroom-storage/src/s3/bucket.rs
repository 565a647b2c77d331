//! The backup's S3 client. It learns from a store's first refusal, so that no provider needs a setting:
//!
//! | Refusal | From then on |
//! |---|---|
//! | An upload needs a checksum (Object Lock) | Uploads have `x-amz-checksum-sha256`, which some other stores reject |
//! | `If-None-Match` is not implemented | A `HEAD` precedes the upload, which is not atomic |
//! | `DeleteObjects` is not implemented | One `DELETE` for each object |

use async_trait::async_trait;
use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::sync::watch;

/// The most keys that `DeleteObjects` takes.
const BULK_DELETE_KEYS: usize = 1_000;

/// `object_store` exposes S3's error code only in the message.
fn mentions(error: &Error, texts: &[&str]) -> bool {
    let message = error.to_string();
    texts.iter().any(|text| message.contains(text))
}

fn is_unsupported(error: &Error) -> bool {
    matches!(error, Error::NotImplemented { .. }) || mentions(error, &["NotImplemented", "Not Implemented"])
}

/// The clients for one set of settings, and what they have learned.
#[derive(Debug)]
struct Clients {
    /// Uses only what every store has.
    basic: AmazonS3,
    /// Sends checksums, and deletes in bulk.
    extended: AmazonS3,
    needs_checksum: AtomicBool,
    lacks_conditional_put: AtomicBool,
    lacks_bulk_delete: AtomicBool,
}

impl Clients {
    fn new(builder: AmazonS3Builder) -> Result<Arc<Clients>> {
        let basic = builder.clone().with_disable_bulk_delete(true).build()?;
        let extended = builder.with_credentials(basic.credentials().clone());
        Ok(Arc::new(Clients {
            extended: extended.with_checksum_algorithm(Checksum::SHA256).build()?,
            basic,
            needs_checksum: AtomicBool::new(false),
            lacks_conditional_put: AtomicBool::new(false),
            lacks_bulk_delete: AtomicBool::new(false),
        }))
    }

    async fn put(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        if !self.needs_checksum.load(Relaxed) {
            match self.basic.put_opts(path, payload.clone(), options.clone()).await {
                Err(error) if mentions(&error, &["Content-MD5", "MissingContentMD5", "x-amz-checksum-"]) => {}
                result => return result,
            }
        }
        let stored = self.extended.put_opts(path, payload, options).await?;
        self.needs_checksum.store(true, Relaxed);
        Ok(stored)
    }

    async fn create(&self, path: &Path, payload: PutPayload, mut options: PutOptions) -> Result<PutResult> {
        if !self.lacks_conditional_put.load(Relaxed) {
            match self.put(path, payload.clone(), options.clone()).await {
                Err(error) if is_unsupported(&error) => self.lacks_conditional_put.store(true, Relaxed),
                result => return result,
            }
        }
        options.mode = PutMode::Overwrite;
        match self.basic.head(path).await {
            Err(Error::NotFound { .. }) => self.put(path, payload, options).await,
            Err(error) => Err(error),
            Ok(_) => Err(Error::AlreadyExists {
                path: path.to_string(),
                source: "the object exists".into(),
            }),
        }
    }

    /// Any failure of a bulk delete falls back to single ones. Stores refuse it in many ways, and only a single delete
    /// reports a missing permission as such.
    async fn delete(self: Arc<Self>, paths: Vec<Path>) -> BoxStream<'static, Result<Path>> {
        let each = |paths: Vec<Path>| stream::iter(paths).map(Ok::<Path, Error>).boxed();
        if paths.len() > 1 && !self.lacks_bulk_delete.load(Relaxed) {
            match self.extended.delete_stream(each(paths.clone())).try_collect().await {
                Ok(deleted) => return each(deleted),
                Err(error) => self.lacks_bulk_delete.store(is_unsupported(&error), Relaxed),
            }
        }
        self.basic.delete_stream(each(paths))
    }
}

/// A bucket whose settings can be replaced while it is in use.
#[derive(Debug)]
pub(crate) struct Bucket(watch::Sender<Arc<Clients>>);

impl Bucket {
    pub(crate) fn new(builder: AmazonS3Builder) -> Result<Bucket> {
        Ok(Bucket(watch::Sender::new(Clients::new(builder)?)))
    }

    /// Requests in flight finish with the old settings.
    pub(crate) fn reconfigure(&self, builder: AmazonS3Builder) -> Result<()> {
        self.0.send_replace(Clients::new(builder)?);
        Ok(())
    }

    fn clients(&self) -> Arc<Clients> {
        self.0.borrow().clone()
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.clients().basic, f)
    }
}

#[async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        match options.mode {
            PutMode::Create => self.clients().create(path, payload, options).await,
            _ => self.clients().put(path, payload, options).await,
        }
    }

    /// A refusal of a part would come too late to adapt to, so backups store their parts as separate objects.
    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        let source = "backups do not use multipart uploads".into();
        Err(Error::NotSupported { source })
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let clients = self.clients();
        let batches = paths.try_chunks(BULK_DELETE_KEYS).map_err(|error| error.1);
        let deleted = batches.and_then(move |batch| {
            let clients = clients.clone();
            async move { Ok(clients.delete(batch).await) }
        });
        deleted.try_flatten().boxed()
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.clients().basic.get_opts(path, options).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.clients().basic.list(prefix)
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> BoxStream<'static, Result<ObjectMeta>> {
        self.clients().basic.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.clients().basic.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.clients().basic.copy_opts(from, to, options).await
    }
}
