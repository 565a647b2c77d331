//! Presigned URLs, with which a client sends an upload's chunks straight to the bucket.
//!
//! A URL can be used repeatedly and cannot be revoked. An upload is therefore divided into fixed chunks, each with one
//! key and a signed length, so that all its URLs together store at most its declared length.
//!
//! Each URL leaves an empty marker in `uploads/UPLOAD.presigned/`. The markers outlive a cancelled upload, and the
//! sweep of stale uploads deletes them after the URLs have expired.

use super::{MediaStore, Result, with_timeout};
use futures_util::{TryStreamExt as _, future::BoxFuture};
use object_store::{ObjectStoreExt as _, PutPayload, path::Path, signer::Url};
use std::time::Duration;

/// Part of the HTTP API: released web apps send chunks of this size.
const PRESIGNED_CHUNK_BYTES: u64 = 4 << 20;
const URL_LIFETIME: Duration = Duration::from_secs(3_600);

/// Signs URLs for a bucket.
pub trait PutSigner: Send + Sync {
    /// A URL that accepts a `PUT` of exactly `bytes` bytes to `path`.
    fn sign_put<'a>(&'a self, path: &'a Path, bytes: u64, lifetime: Duration) -> BoxFuture<'a, Result<Url>>;
}

/// The permission to store one chunk.
pub struct PresignedChunk {
    /// Where to `PUT` the chunk.
    pub url: String,
    /// The only length that the bucket accepts.
    pub bytes: u64,
}

impl MediaStore {
    /// Presigns the chunk at `offset`. `None` if the store has no signer, no chunk starts there, or the upload is gone.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn presign(&self, upload: &str, offset: u64) -> Result<Option<PresignedChunk>> {
        let Some(signer) = &self.signer else { return Ok(None) };
        if !offset.is_multiple_of(PRESIGNED_CHUNK_BYTES) {
            return Ok(None);
        }
        let name = format!("{offset:016x}-presigned");
        // The marker is written before the upload is read, so a concurrent cancellation either sees it or prevents
        // the URL.
        let marker = self.marker_directory(upload).join(name.as_str());
        with_timeout(self.objects.put(&marker, PutPayload::new())).await?;
        let meta = self.upload_meta(upload).await?;
        let Some(meta) = meta.filter(|meta| offset < meta.bytes) else {
            return Ok(None);
        };
        let bytes = (meta.bytes - offset).min(PRESIGNED_CHUNK_BYTES);
        let path = self.path(&["uploads", upload, &name]);
        let url = self.sign(&**signer, &path, bytes).await?;
        Ok(Some(PresignedChunk { url, bytes }))
    }

    /// Whether a client may still be able to store chunks of this upload. Call it after deleting the upload.
    ///
    /// # Errors
    /// Fails if the store does.
    #[erased::boxed]
    pub async fn has_presigned_urls(&self, upload: &str) -> Result<bool> {
        let mut markers = self.objects.list(Some(&self.marker_directory(upload)));
        Ok(with_timeout(markers.try_next()).await?.is_some())
    }

    /// Signs a URL and discards it, so that [`MediaStore::presign_origin`] is known before the first upload.
    ///
    /// # Errors
    /// Fails if the signer does.
    #[erased::boxed]
    pub async fn learn_presign_origin(&self) -> Result<()> {
        let Some(signer) = &self.signer else { return Ok(()) };
        let path = self.path(&["uploads"]);
        self.sign(&**signer, &path, 0).await.map(drop)
    }

    /// Origin of the presigned URLs, for the Content Security Policy. `None` until the first URL is signed.
    #[must_use]
    pub fn presign_origin(&self) -> Option<&str> {
        self.presign_origin.get().map(String::as_str)
    }

    async fn sign(&self, signer: &dyn PutSigner, path: &Path, bytes: u64) -> Result<String> {
        let url = signer.sign_put(path, bytes, URL_LIFETIME).await?;
        self.presign_origin.get_or_init(|| url.origin().ascii_serialization());
        Ok(url.into())
    }

    fn marker_directory(&self, upload: &str) -> Path {
        self.path(&["uploads", &format!("{upload}.presigned")])
    }
}

#[cfg(test)]
mod tests {
    use super::{BoxFuture, Duration, MediaStore, Path, PutSigner, Result, Url};
    use crate::store::UploadMeta;
    use object_store::memory::InMemory;
    use std::sync::Arc;

    const MIB: u64 = 1 << 20;

    struct FakeSigner;

    impl PutSigner for FakeSigner {
        fn sign_put<'a>(&'a self, path: &'a Path, bytes: u64, _: Duration) -> BoxFuture<'a, Result<Url>> {
            Box::pin(async move { Ok(Url::parse(&format!("https://s3.example/{path}?{bytes}")).unwrap()) })
        }
    }

    async fn store_with_upload(bytes: u64) -> MediaStore {
        let store = MediaStore::new(
            Arc::new(InMemory::new()),
            Path::default(),
            Some(Arc::new(FakeSigner)),
            true,
        );
        let meta = UploadMeta {
            auction: "lot".into(),
            owner: "sue".into(),
            name: String::new(),
            metadata: None,
            bytes,
            since_ms: 0,
        };
        store.create_upload("u", &meta).await.unwrap();
        store
    }

    #[tokio::test]
    async fn all_urls_of_an_upload_add_up_to_its_declared_length() {
        let store = store_with_upload(9 * MIB).await;
        let mut lengths = std::collections::BTreeMap::new();
        for offset in [0, 0, 1, MIB, 8 * MIB, 4 * MIB, 4 * MIB, 9 * MIB, 12 * MIB, u64::MAX] {
            if let Some(chunk) = store.presign("u", offset).await.unwrap() {
                assert!(chunk.url.ends_with(&format!("?{}", chunk.bytes)), "{}", chunk.url);
                lengths.insert(chunk.url, chunk.bytes);
            }
        }
        assert_eq!(lengths.into_values().collect::<Vec<_>>(), [4 * MIB, 4 * MIB, MIB]);
    }

    #[tokio::test]
    async fn urls_are_remembered_after_a_cancellation_until_the_sweep() {
        let store = store_with_upload(1_000).await;
        assert!(!store.has_presigned_urls("u").await.unwrap());
        assert!(store.presign("u", 0).await.unwrap().is_some());
        store.delete_upload("u").await.unwrap();
        assert!(store.has_presigned_urls("u").await.unwrap());
        assert!(store.presign("u", 0).await.unwrap().is_none());
        for stale in store.stale_uploads(u64::MAX).await.unwrap() {
            store.delete_upload(&stale).await.unwrap();
        }
        assert!(!store.has_presigned_urls("u").await.unwrap());
    }
}
