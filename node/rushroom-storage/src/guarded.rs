//! Makes a shared media store read-only while the cluster must not change it, as in a restore drill.

use async_trait::async_trait;
use egress::{Effect, Egress};
use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::signer::{Method, Signer, Url};
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMultipartOptions,
    PutOptions, PutPayload, PutResult, Result,
};
use std::{fmt, sync::Arc, time::Duration};

/// An object store, or its signer of URLs, that writes only what `egress` allows.
#[derive(Debug)]
pub(crate) struct Guarded<T: ?Sized> {
    inner: Arc<T>,
    egress: Egress,
}

impl<T: ?Sized> Guarded<T> {
    pub(crate) fn new(inner: Arc<T>, egress: &Egress) -> Arc<Guarded<T>> {
        let egress = egress.clone();
        Arc::new(Guarded { inner, egress })
    }
}

async fn admit(egress: &Egress) -> Result<()> {
    let admitted = egress.admit(Effect::SharedStore).await;
    admitted.map_err(|withheld| object_store::Error::Generic {
        store: "media",
        source: withheld.into(),
    })
}

impl<T: ObjectStore + ?Sized> fmt::Display for Guarded<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.inner, f)
    }
}

/// The trait's provided methods, such as a rename, are made of these.
#[async_trait]
impl<T: ObjectStore + ?Sized> ObjectStore for Guarded<T> {
    async fn put_opts(&self, location: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        admit(&self.egress).await?;
        self.inner.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(&self, path: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        admit(&self.egress).await?;
        self.inner.put_multipart_opts(path, options).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        admit(&self.egress).await?;
        self.inner.copy_opts(from, to, options).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let egress = self.egress.clone();
        let admitted = locations.and_then(move |location| {
            let egress = egress.clone();
            async move { admit(&egress).await.map(|()| location) }
        });
        self.inner.delete_stream(admitted.boxed())
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.inner.get_opts(location, options).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix)
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }
}

/// A signed URL lets a browser write to the bucket.
#[async_trait]
impl<T: Signer + ?Sized> Signer for Guarded<T> {
    async fn signed_url(&self, method: Method, path: &Path, expires_in: Duration) -> Result<Url> {
        admit(&self.egress).await?;
        self.inner.signed_url(method, path, expires_in).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::{ObjectStoreExt as _, memory::InMemory};
    use placement::{ClusterMap, ClusterMode};

    #[tokio::test]
    async fn a_drill_reads_a_shared_store_but_changes_nothing() {
        let mut map = ClusterMap {
            shards: 1,
            ..ClusterMap::default()
        };
        let (maps, receiver) = tokio::sync::watch::channel(Arc::new(map.clone()));
        let store = Guarded::new(Arc::new(InMemory::new()), &Egress::following(receiver));
        let (photo, other) = (Path::from("photo"), Path::from("other"));
        store.put(&photo, "original".into()).await.unwrap();

        map.run_state.mode = ClusterMode::Drill;
        maps.send_replace(Arc::new(map));
        for result in [
            store.put(&photo, "changed".into()).await.map(drop),
            store.put_multipart(&other).await.map(drop),
            store.copy(&photo, &other).await,
            store.rename(&photo, &other).await,
            store.delete(&photo).await,
        ] {
            assert!(result.unwrap_err().to_string().contains("restore drill"));
        }
        assert_eq!(store.get(&photo).await.unwrap().bytes().await.unwrap(), "original");
        assert_eq!(store.list(None).count().await, 1);
    }
}
