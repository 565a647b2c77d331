//! Sends a bucket each kind of request that backup and restore send, for `rushroom doctor`.

use crate::backup::continuous::{BLOCKS, CONTINUOUS};
use crate::backup::{BackupError, BackupStore};
use crate::media_backup::Collection;
use anyhow::{Context as _, Result, ensure};
use futures_util::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode};

const CONTENT: &str = "rushroom doctor";

impl BackupStore {
    /// Tests each of the backup's directories, because a policy may treat them differently. Returns those in which the
    /// key may not delete. The test objects stay there, under a name that all readers ignore.
    #[erased::boxed]
    pub async fn probe(&self, collections: &[Collection], nonce: u64) -> Result<Vec<&'static str>> {
        let (mut directories, mut undeletable) = (vec![CONTINUOUS, BLOCKS], Vec::new());
        directories.extend(collections.iter().copied().map(Collection::directory));
        for directory in directories {
            let root = self.path(&format!("{directory}/.doctor-{nonce:016x}"));
            let paths = ["a", "b"].map(|name| root.clone().join(name).join("probe"));
            let tested = write_and_read(&*self.store, &root, &paths).await;
            let deleted = self.delete_all(paths.into()).await;
            // Nodes upload whole shards then.
            let is_unused = directory == BLOCKS && deleted.as_ref().is_err_and(BackupError::is_denied);
            if !is_unused {
                tested.with_context(|| format!("in {directory}/"))?;
            }
            match deleted {
                Err(error) if error.is_denied() => undeletable.push(directory),
                deleted => deleted.with_context(|| format!("in {directory}/: cannot delete"))?,
            }
        }
        Ok(undeletable)
    }
}

async fn write_and_read(store: &dyn ObjectStore, root: &Path, paths: &[Path; 2]) -> Result<()> {
    let [first, second] = paths;
    store.put(second, CONTENT.into()).await.context("cannot write")?;
    let created = store.put_opts(first, CONTENT.into(), PutMode::Create.into()).await;
    created.context("cannot write a manifest")?;

    store.head(first).await.context("cannot read")?;
    let whole = store.get(first).await.context("cannot read")?.bytes().await?;
    let range = store.get_range(second, 0..8).await.context("cannot read a range")?;
    ensure!(
        whole == CONTENT && range == CONTENT[..8],
        "an object was read back with other content"
    );

    let listed = store.list(Some(root)).map_ok(|object| object.location);
    let listed: Vec<Path> = listed.try_collect().await.context("cannot list")?;
    ensure!(
        listed == *paths,
        "a listing does not show new objects at once and in key order"
    );
    let listed = store.list_with_delimiter(Some(root)).await.context("cannot list")?;
    ensure!(listed.common_prefixes.len() == 2, "a listing does not show directories");
    Ok(())
}
