//! Finds and counts the data that only this node has.

use anyhow::Result;
use archive::Archive;
use futures_util::TryStreamExt as _;
use proto::cluster::v1 as pb;
use rushroom_storage::media_backup::{Collection, FileStore as _, is_index_file};
use rushroom_tasks::media_backup::{MediaBackup, NodeStore};
use std::time::Duration;

/// Archive records per read and per message.
pub(super) const RECORDS_PER_PAGE: usize = 1_000;

/// This node's stores outside the shards.
#[derive(Clone)]
pub struct LocalStores {
    pub files: MediaBackup,
    pub archive: Archive,
}

impl LocalStores {
    /// An operator's request waits for the count, so it ends after this time.
    pub(crate) const COUNT_TIMEOUT: Duration = Duration::from_secs(4);

    pub(super) fn unshared(&self) -> Vec<&NodeStore> {
        self.files.0.iter().filter(|store| !store.live.is_shared).collect()
    }

    /// The kinds of data that a node with this configuration keeps on its own disk.
    pub(crate) fn unshared_kinds(&self) -> Vec<&'static str> {
        let files = self.unshared().into_iter().map(|store| store.collection.label());
        files
            .chain((!self.archive.is_shared()).then_some("chat logs"))
            .collect()
    }

    pub(crate) async fn count(&self) -> pb::LocalData {
        let mut data = pb::LocalData::default();
        let counted = tokio::time::timeout(Self::COUNT_TIMEOUT, self.count_into(&mut data)).await;
        data.incomplete = match counted {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(format!("{error:#}")),
            Err(_) => Some("counting timed out".to_owned()),
        };
        data
    }

    async fn count_into(&self, data: &mut pb::LocalData) -> Result<()> {
        for store in self.unshared() {
            let mut listing = store.live.list().await?;
            while let Some(directory) = listing.try_next().await? {
                let has_media = directory.files.iter().any(|file| !is_index_file(&file.name));
                match store.collection {
                    Collection::Items => data.item_media += u64::from(has_media),
                    Collection::Recordings => data.recordings += u64::from(has_media),
                }
                data.file_bytes += directory.files.iter().map(|file| file.size).sum::<u64>();
            }
        }
        let mut page = self.archive.local_records(None, RECORDS_PER_PAGE).await?;
        while !page.is_empty() {
            data.chat_records += page.len() as u64;
            page = self.archive.local_records(page.pop(), RECORDS_PER_PAGE).await?;
        }
        Ok(())
    }
}

/// The counts as a phrase for operators.
pub fn describe(data: &pb::LocalData) -> String {
    let counts = format!(
        "{} photos and videos, {} recordings ({} bytes together) and {} chat records",
        data.item_media, data.recordings, data.file_bytes, data.chat_records
    );
    match &data.incomplete {
        Some(why) => format!("at least {counts} ({why})"),
        None => counts,
    }
}
