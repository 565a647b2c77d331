//! Opens object stores for backups, recordings and item media from a URL: an S3 bucket or a local directory.

use super::guarded::Guarded;
use super::s3::{Bucket, LengthSigner, S3Settings};
use egress::Egress;
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, RetryConfig};
use std::sync::Arc;
use std::time::Duration;

/// A failure to open an object store.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The URL is invalid, or its directory cannot be created.
    #[error("{0}")]
    Url(String),
    /// The object store could not be initialized.
    #[error(transparent)]
    Store(#[from] object_store::Error),
}

/// A parsed storage location.
enum Location {
    Directory(LocalFileSystem),
    /// An S3 bucket and the key prefix in it.
    Bucket(Box<AmazonS3Builder>, Path),
}

fn parse_location(url: &str) -> Result<Location, OpenError> {
    let bad = |message: String| OpenError::Url(format!("{url}: {message}"));
    if let Some(dir) = url.strip_prefix("file://") {
        if !dir.starts_with('/') {
            return Err(bad(
                "the directory must be an absolute path, as in file:///var/backups".into()
            ));
        }
        std::fs::create_dir_all(dir).map_err(|error| bad(error.to_string()))?;
        // Remove a directory when its last file is deleted.
        let local = LocalFileSystem::new_with_prefix(dir)?.with_automatic_cleanup(true);
        return Ok(Location::Directory(local));
    }
    let (bucket, prefix) = parse_bucket(url)?;
    Ok(Location::Bucket(
        Box::new(S3Settings::default().builder(bucket)),
        prefix,
    ))
}

/// Splits `s3://BUCKET/PREFIX`.
pub(crate) fn parse_bucket(url: &str) -> Result<(&str, Path), OpenError> {
    let bad = |message: String| OpenError::Url(format!("{url}: {message}"));
    let Some(rest) = url.strip_prefix("s3://") else {
        return Err(bad("expected s3://BUCKET/PREFIX or file:///DIRECTORY".into()));
    };
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let prefix = Path::parse(prefix.trim_end_matches('/')).map_err(|error| bad(error.to_string()))?;
    Ok((bucket, prefix))
}

/// Opens `s3://BUCKET/PREFIX` or `file:///DIRECTORY`, and returns the store and its path prefix. S3 credentials, region
/// and endpoint come from `AWS_*` variables. A missing directory is created.
pub fn open(url: &str) -> Result<(Arc<dyn ObjectStore>, Path), OpenError> {
    Ok(match parse_location(url)? {
        Location::Directory(dir) => (Arc::new(dir), Path::default()),
        Location::Bucket(s3, prefix) => (Arc::new(s3.build()?), prefix),
    })
}

/// Like `open`, for backup and restore. A write to a directory returns only once it would survive a power loss.
pub(crate) fn open_durable(url: &str) -> Result<(Arc<dyn ObjectStore>, Path), OpenError> {
    Ok(match parse_location(url)? {
        Location::Directory(dir) => (Arc::new(dir.with_fsync(true)), Path::default()),
        Location::Bucket(s3, prefix) => (Arc::new(Bucket::new(*s3)?), prefix),
    })
}

/// Whether the file system of `dir` still has `free` bytes of free space after writing `more` bytes.
pub fn has_free_space(dir: &std::path::Path, free: u64, more: u64) -> std::io::Result<bool> {
    let space = rustix::fs::statvfs(dir)?;
    Ok(space.f_bavail.saturating_mul(space.f_frsize) >= free.saturating_add(more))
}

/// The free space that a backup must leave in its directory.
#[derive(Clone, Default)]
pub struct SpaceReserve {
    /// `None` for a bucket.
    pub directory: Option<std::path::PathBuf>,
    pub bytes: u64,
}

impl SpaceReserve {
    /// Fails if writing `more` bytes would use the reserve. Blocks.
    pub fn check(&self, more: u64) -> std::io::Result<()> {
        // If the directory is missing, the upload creates it or reports the error.
        let has_space = |directory| has_free_space(directory, self.bytes, more).unwrap_or(true);
        if self.directory.as_deref().is_none_or(has_space) {
            return Ok(());
        }
        let message = format!("the backup directory would have less than {} bytes free", self.bytes);
        Err(std::io::Error::new(std::io::ErrorKind::StorageFull, message))
    }
}

/// Opens the store for item media. With S3, browsers can upload chunks directly to the bucket. `shared` means that all
/// nodes use this location, and `free` is the free space that uploads must leave on a local disk.
pub fn open_item_media(
    url: &str,
    shared: bool,
    free: u64,
    egress: &Egress,
) -> Result<media_store::MediaStore, OpenError> {
    let (s3, prefix) = match parse_location(url)? {
        // Use fsync, so that an acknowledged upload survives a crash.
        Location::Directory(dir) => {
            let at = std::path::PathBuf::from(url.trim_start_matches("file://"));
            let objects = guard_if_shared(Arc::new(dir.with_fsync(true)), shared, egress);
            let store = media_store::MediaStore::new(objects, Path::default(), None, shared);
            return Ok(store.with_space_check(move |more| has_free_space(&at, free, more).unwrap_or(true)));
        }
        Location::Bucket(s3, prefix) => (s3, prefix),
    };
    // Keep retries short, because users are waiting.
    let retry = RetryConfig {
        max_retries: 3,
        retry_timeout: Duration::from_secs(15),
        ..RetryConfig::default()
    };
    let s3 = Arc::new(s3.with_retry(retry).build()?);
    let credentials = s3.credentials().clone();
    let s3 = Guarded::new(s3, egress);
    let signer = LengthSigner {
        bucket: s3.clone(),
        credentials,
    };
    Ok(media_store::MediaStore::new(s3, prefix, Some(Arc::new(signer)), shared))
}

/// A configured media store may be that of the site which this cluster is a copy of. One in `node.dir` cannot be.
pub(crate) fn guard_if_shared(store: Arc<dyn ObjectStore>, shared: bool, egress: &Egress) -> Arc<dyn ObjectStore> {
    if shared { Guarded::new(store, egress) } else { store }
}

/// Validates `url` without creating anything.
pub fn validate_url(url: &str) -> Result<(), OpenError> {
    if url.starts_with("file:///") {
        return Ok(());
    }
    open(url).map(|_| ())
}
