//! A node's access to `backup.url`. Every store that is opened from it follows a reload of the S3 settings.

use super::{BackupError, BackupStore, run_blocking};
use crate::location::parse_bucket;
use crate::s3::{Bucket, S3Settings};
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Clone)]
pub struct BackupLocation {
    url: String,
    /// `None` for a directory.
    bucket: Option<Arc<Bucket>>,
    endpoint: watch::Sender<String>,
    secret: watch::Sender<Option<[u8; 32]>>,
}

impl BackupLocation {
    /// Sends no request and creates no directory, so that a node starts without its backup store.
    pub fn new(url: &str, settings: &S3Settings) -> Result<BackupLocation, BackupError> {
        let bucket = match url.starts_with("file:///") {
            true => None,
            false => Some(Arc::new(Bucket::new(settings.builder(parse_bucket(url)?.0))?)),
        };
        let (url, endpoint) = (url.to_owned(), watch::Sender::new(settings.endpoint.clone()));
        Ok(BackupLocation {
            url,
            bucket,
            endpoint,
            secret: watch::Sender::new(None),
        })
    }

    /// Sets the cluster's secret, from which the names of blocks are derived. Checkpoints wait for the first call.
    pub fn set_secret(&self, secret: [u8; 32]) {
        self.secret.send_replace(Some(secret));
    }

    pub fn secret(&self) -> watch::Receiver<Option<[u8; 32]>> {
        self.secret.subscribe()
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    #[erased::boxed]
    pub async fn open(&self) -> Result<BackupStore, BackupError> {
        let url = self.url.clone();
        match &self.bucket {
            Some(bucket) => Ok(BackupStore::new(bucket.clone(), parse_bucket(&url)?.1)),
            None => run_blocking(move || BackupStore::open(&url)).await,
        }
    }

    pub fn reconfigure(&self, settings: &S3Settings) -> Result<(), BackupError> {
        if let Some(bucket) = &self.bucket {
            bucket.reconfigure(settings.builder(parse_bucket(&self.url)?.0))?;
        }
        let replace = |endpoint: &mut String| std::mem::replace(endpoint, settings.endpoint.clone()) != *endpoint;
        self.endpoint.send_if_modified(replace);
        Ok(())
    }

    /// Runs a task, and starts it again whenever the endpoint changes. The bucket there may have other contents.
    pub async fn rerun_when_moved<F: Future>(&self, mut start: impl FnMut() -> F) -> F::Output {
        let mut endpoint = self.endpoint.subscribe();
        loop {
            tokio::select! {
                biased;
                _ = endpoint.changed() => {}
                output = start() => return output,
            }
        }
    }
}
