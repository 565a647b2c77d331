//! Opens object stores for backups, recordings and item media from a URL: an S3 bucket or a local directory.

use super::guarded::Guarded;
use super::s3_connector::S3Connector;
use egress::Egress;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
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
    let Some(rest) = url.strip_prefix("s3://") else {
        return Err(bad("expected s3://BUCKET/PREFIX or file:///DIRECTORY".into()));
    };
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let prefix = Path::parse(prefix.trim_end_matches('/')).map_err(|error| bad(error.to_string()))?;
    let s3 = AmazonS3Builder::from_env()
        .with_bucket_name(bucket)
        .with_http_connector(S3Connector);
    // An explicit `AWS_ALLOW_HTTP` wins.
    let s3 = if has_http_endpoint(&s3) && std::env::var_os("AWS_ALLOW_HTTP").is_none() {
        s3.with_allow_http(true)
    } else {
        s3
    };
    Ok(Location::Bucket(Box::new(s3), prefix))
}

/// Whether the endpoint in effect is an `http://` URL.
fn has_http_endpoint(s3: &AmazonS3Builder) -> bool {
    let keys = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
    let endpoint = keys.iter().find_map(|key| s3.get_config_value(key));
    endpoint.is_some_and(|url| url.to_ascii_lowercase().starts_with("http://"))
}

/// Opens `s3://BUCKET/PREFIX` or `file:///DIRECTORY`, and returns the store and its path prefix. S3 credentials, region
/// and endpoint come from `AWS_*` variables. A missing directory is created.
pub fn open(url: &str) -> Result<(Arc<dyn ObjectStore>, Path), OpenError> {
    Ok(match parse_location(url)? {
        Location::Directory(dir) => (Arc::new(dir), Path::default()),
        Location::Bucket(s3, prefix) => (Arc::new(s3.build()?), prefix),
    })
}

/// Like `open`, but a write to a directory returns only once it would survive a power loss.
pub(crate) fn open_durable(url: &str) -> Result<(Arc<dyn ObjectStore>, Path), OpenError> {
    Ok(match parse_location(url)? {
        Location::Directory(dir) => (Arc::new(dir.with_fsync(true)), Path::default()),
        Location::Bucket(s3, prefix) => (Arc::new(s3.build()?), prefix),
    })
}

/// Whether the file system of `dir` still has `free` bytes of free space after writing `more` bytes.
pub fn has_free_space(dir: &std::path::Path, free: u64, more: u64) -> std::io::Result<bool> {
    let space = rustix::fs::statvfs(dir)?;
    Ok(space.f_bavail.saturating_mul(space.f_frsize) >= free.saturating_add(more))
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
    let s3 = Guarded::new(s3, egress);
    Ok(media_store::MediaStore::new(s3.clone(), prefix, Some(s3), shared))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_http_endpoint_allows_plain_http() {
        let with = |url: &str| AmazonS3Builder::new().with_endpoint(url);
        assert!(has_http_endpoint(&with("http://127.0.0.1:9000")));
        assert!(!has_http_endpoint(&with("https://s3.example")));
        assert!(!has_http_endpoint(&AmazonS3Builder::new()));
        let overridden = with("http://127.0.0.1:9000").with_config(AmazonS3ConfigKey::S3Endpoint, "https://s3.example");
        assert!(!has_http_endpoint(&overridden));
    }
}
