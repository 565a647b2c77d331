//! Copies what differs between a live store and its backup. A pass that is interrupted resumes when it is run again.

use super::copies::CopyStore;
use super::live::FileStore;
use super::plan::{MissingFile, RestorePoint, Retention, TOMBSTONE, is_mutable, plan_backup, plan_restore};
use super::tree::join;
use crate::backup::{BackupError, Identities};
use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt as _, ready};
use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use proto::cluster::v1::MediaFile;
use serde::Serialize;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Files in flight. Each is in memory, and the largest, a recording's manifest, has 32 MiB.
pub(super) const CONCURRENCY: usize = 8;
/// A pass continues after a failure, so that one bad file cannot block the others. It ends after this many in a row.
const CONSECUTIVE_FAILURES_MAX: u32 = 16;
/// Uploads of a mutable file that keeps changing, after which the next change has to upload it.
const REWRITES_MAX: usize = 3;

#[derive(Clone, Default, Debug, PartialEq, Eq, Serialize)]
pub struct TransferStats {
    /// Files that were copied, or would be in a dry run.
    pub copied: u64,
    pub bytes: u64,
    /// Files that the destination had already.
    pub unchanged: u64,
    /// Files that could not be restored, because no copy is intact and can be decrypted.
    pub unreadable: u64,
    /// The first of them, with the cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_unreadable: Option<String>,
}

impl TransferStats {
    fn one_copied(bytes: u64) -> TransferStats {
        TransferStats {
            copied: 1,
            bytes,
            ..TransferStats::default()
        }
    }

    fn some_unchanged(unchanged: u64) -> TransferStats {
        TransferStats {
            unchanged,
            ..TransferStats::default()
        }
    }

    pub fn add(&mut self, other: TransferStats) {
        self.copied += other.copied;
        self.bytes += other.bytes;
        self.unchanged += other.unchanged;
        self.unreadable += other.unreadable;
        self.first_unreadable = self.first_unreadable.take().or(other.first_unreadable);
    }
}

type Step<'a> = BoxFuture<'a, Result<TransferStats>>;

#[derive(Clone, Copy)]
pub struct Transfer<'a> {
    pub live: &'a dyn FileStore,
    pub copies: &'a CopyStore,
    pub dry_run: bool,
    /// Receives the totals so far.
    pub on_progress: &'a (dyn Fn(&TransferStats) + Sync),
}

impl<'a> Transfer<'a> {
    /// Uploads the files that have no current copy.
    pub async fn back_up(self) -> Result<TransferStats> {
        self.sweep(None, &|_| {}).await
    }

    /// Like `back_up`, and deletes what has expired. `on_missing` receives each upload's modification time beforehand.
    pub async fn sweep(
        self,
        retention: Option<&'a Retention>,
        on_missing: &'a (dyn Fn(u64) + Sync),
    ) -> Result<TransferStats> {
        let pairs = join(self.live.list().await?, self.copies.tree.list());
        let is_denied = &AtomicBool::new(false);
        let steps = pairs.map_ok(move |pair| {
            let plan = plan_backup(&pair, &self.copies.keys, retention);
            let unchanged = TransferStats::some_unchanged((pair.live.len() - plan.upload.len()) as u64);
            let mut steps: Vec<Step<'_>> = vec![ready(Ok(unchanged)).boxed()];
            for file in plan.upload {
                on_missing(file.modified_ms);
                steps.push(self.upload_missing(pair.path.clone(), file).boxed());
            }
            if !plan.keep.is_empty() && !self.dry_run {
                steps.push(self.keep(pair.path.clone(), plan.keep).boxed());
            }
            if !plan.delete.is_empty() && !self.dry_run {
                steps.push(self.delete(pair.path, plan.delete, is_denied).boxed());
            }
            steps
        });
        self.run(steps.boxed()).await
    }

    /// Writes the files that the live store lacks, except those that were deleted before `point`.
    pub async fn restore(
        self,
        identities: &'a Identities,
        point: &'a RestorePoint,
        is_wanted: &'a (dyn Fn(&str) -> bool + Sync),
    ) -> Result<TransferStats> {
        let pairs = join(self.live.list().await?, self.copies.tree.list());
        let steps = pairs.map_ok(move |pair| {
            let mut steps: Vec<Step<'a>> = Vec::new();
            if is_wanted(&pair.path) {
                let plan = plan_restore(&pair, point);
                if plan.is_deleted && point.hands_on_deletions && !self.dry_run {
                    steps.push(self.hand_on_deletion(pair.path.clone()).boxed());
                }
                steps.push(ready(Ok(TransferStats::some_unchanged(plan.present))).boxed());
                for file in plan.missing {
                    steps.push(self.download(pair.path.clone(), file, identities).boxed());
                }
            }
            steps
        });
        self.run(steps.boxed()).await
    }

    /// Runs the steps of all directories concurrently, and returns the first error, if any.
    async fn run(self, directories: BoxStream<'a, Result<Vec<Step<'a>>>>) -> Result<TransferStats> {
        let mut directories = directories.fuse();
        let (mut waiting, mut running) = (Vec::new().into_iter(), stream::FuturesUnordered::new());
        let (mut total, mut first_error, mut failures) = (TransferStats::default(), None, 0);
        while failures < CONSECUTIVE_FAILURES_MAX {
            running.extend(waiting.by_ref().take(CONCURRENCY - running.len()));
            let needs_more = running.len() < CONCURRENCY && !directories.is_done();
            tokio::select! {
                steps = directories.next(), if needs_more => waiting = steps.transpose()?.unwrap_or_default().into_iter(),
                Some(result) = running.next() => match result {
                    Ok(stats) => {
                        failures = if stats.copied > 0 { 0 } else { failures };
                        total.add(stats);
                        (self.on_progress)(&total);
                    }
                    Err(error) => {
                        failures += 1;
                        first_error.get_or_insert(error);
                    }
                },
                else => break,
            }
        }
        first_error.map_or(Ok(total), Err)
    }

    async fn upload_missing(self, directory: String, file: MediaFile) -> Result<TransferStats> {
        let key = format!("{directory}/{}", file.name);
        if self.dry_run {
            return Ok(TransferStats::one_copied(file.size));
        }
        // Another node may have uploaded it since the listing.
        if !is_mutable(&key) && self.copies.contains(&key, file.size).await? {
            return Ok(TransferStats::some_unchanged(1));
        }
        let bytes = upload(self.live, self.copies, &key).await?;
        Ok(bytes.map(TransferStats::one_copied).unwrap_or_default())
    }

    async fn keep(self, directory: String, markers: Vec<String>) -> Result<TransferStats> {
        for name in markers {
            self.copies
                .tree
                .write(&format!("{directory}/{name}"), Bytes::new())
                .await?;
        }
        Ok(TransferStats::default())
    }

    /// A key that may not delete is no failure. The first refusal ends the deletions of this pass.
    async fn delete(self, directory: String, names: Vec<String>, is_denied: &AtomicBool) -> Result<TransferStats> {
        for name in names {
            if is_denied.load(Relaxed) {
                break;
            }
            match self.copies.delete(&format!("{directory}/{name}")).await {
                Err(error) if error.is_denied() => is_denied.store(true, Relaxed),
                deleted => deleted?,
            }
        }
        Ok(TransferStats::default())
    }

    async fn hand_on_deletion(self, directory: String) -> Result<TransferStats> {
        let recorded = self.live.write(&format!("{directory}/{TOMBSTONE}"), Bytes::new()).await;
        recorded.with_context(|| format!("recording the deletion of {directory}"))?;
        Ok(TransferStats::default())
    }

    async fn download(self, directory: String, file: MissingFile, identities: &Identities) -> Result<TransferStats> {
        let (key, mut cause) = (format!("{directory}/{}", file.name), None);
        for copy in file.copies {
            if self.dry_run {
                return Ok(TransferStats::one_copied(copy.size));
            }
            let copy = format!("{directory}/{}", copy.name);
            let content = match self.copies.get(&key, &copy, identities).await {
                Err(error) if error.is::<BackupError>() => {
                    cause.get_or_insert(format!("{copy}: {error}"));
                    continue;
                }
                content => content.with_context(|| format!("reading the copy of {key}"))?,
            };
            let stats = TransferStats::one_copied(content.len() as u64);
            let written = self.live.write(&key, content).await;
            return written.map(|()| stats).with_context(|| format!("writing {key}"));
        }
        Ok(TransferStats {
            unreadable: 1,
            first_unreadable: cause,
            ..TransferStats::default()
        })
    }
}

/// Copies one file and returns its size, or `None` if it has been deleted.
///
/// A mutable file is read again afterwards, because this upload may have overtaken that of a newer version.
pub(super) async fn upload(live: &dyn FileStore, copies: &CopyStore, key: &str) -> Result<Option<u64>> {
    let mut uploaded = None;
    for _ in 0..if is_mutable(key) { REWRITES_MAX } else { 1 } {
        let content = live.read(key).await.with_context(|| format!("reading {key}"))?;
        let Some(content) = content.filter(|content| Some(content) != uploaded.as_ref()) else {
            break;
        };
        let put = copies.put(key, content.clone()).await;
        put.with_context(|| format!("writing the copy of {key}"))?;
        uploaded = Some(content);
    }
    Ok(uploaded.map(|content| content.len() as u64))
}
