//! Changes a seller's lists, and brings each change to the rooms that exist.

use super::{
    JOB_DELAY_MS, QUEUE,
    lists::{ListEntry, SellerLists},
    rooms,
};
use crate::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::Id;
use commerce_types::error::{Error, Result};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

/// Changes accumulate only while a shard is unavailable.
const PENDING_MAX: usize = 200;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<PendingChanges>().job::<CopyChanges>();
    registry.operation::<ChangeList>().operation::<FinishChanges>();
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct PendingChange {
    entry: ListEntry,
    /// Distinguishes it from a later change of the same entry.
    sequence: u64,
}

/// In a seller's partition, with an empty name: the changes that some room may lack. They are not in the job, because a
/// word can be personal data.
#[derive(Default, Serialize, Deserialize)]
struct PendingChanges {
    changes: Vec<PendingChange>,
}

impl RecordKind for PendingChanges {
    const KIND: &'static str = "seller_moderation_pending";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the seller's moderation lists have the result");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("every room has the changes");
}

/// Adds an entry to a seller's lists or removes it, and returns the lists. A repeat copies the entry to the rooms again.
#[derive(Serialize, Deserialize)]
pub struct ChangeList {
    /// The owner of the lists.
    pub seller: Id,
    /// The seller, or for a word also one of the listed moderators.
    pub by: Id,
    /// The entry.
    pub entry: ListEntry,
    /// True to add, false to remove.
    pub is_listed: bool,
}

impl ChangeList {
    pub(super) fn check(&self, lists: &SellerLists) -> Result<()> {
        match &self.entry {
            ListEntry::Word(_) if lists.moderators.contains(&self.by) => Ok(()),
            _ if self.by != self.seller => Err(Error::Forbidden("only the seller may change this list".into())),
            ListEntry::Barred(user) | ListEntry::Moderator(user) if *user == self.seller => {
                Err(Error::invalid("value", "must not be the seller"))
            }
            _ => Ok(()),
        }
    }
}

#[erased::boxed]
impl Operation for ChangeList {
    const NAME: &'static str = "moderation.change_list";
    type Output = SellerLists;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<SellerLists> {
        let mut lists = tx.get::<SellerLists>("").await?.unwrap_or_default();
        self.check(&lists)?;
        let mut pending = tx.get::<PendingChanges>("").await?.unwrap_or_default();
        let sequence = tx.next_sequence().await?;
        for entry in lists.set(&self.entry, self.is_listed)? {
            pending.changes.retain(|change| change.entry != entry);
            pending.changes.push(PendingChange { entry, sequence });
        }
        if pending.changes.len() > PENDING_MAX {
            return Err(Error::Unavailable(
                "earlier changes have not reached every room; retry".into(),
            ));
        }
        tx.put("", &lists).await?;
        tx.put("", &pending).await?;
        tx.schedule_at(&CopyChanges {}, tx.now_ms() + JOB_DELAY_MS)?;
        Ok(lists)
    }
}

/// Commits a change, and returns once the seller's unclosed rooms have it.
pub(super) async fn commit_and_copy(cx: &Context, request: &ChangeList) -> Result<SellerLists> {
    let lists = cx.call(request).await?;
    // The job will complete it, so a failure must not read as "not applied".
    copy_pending(cx, &request.seller).await.map_err(|_| Error::Timeout)?;
    Ok(lists)
}

async fn copy_pending(cx: &Context, seller: &Id) -> Result<()> {
    let Some(pending) = cx.records.get::<PendingChanges>(seller, "").await? else {
        return Ok(());
    };
    let copied = pending.value.changes;
    let mut entries: Vec<ListEntry> = copied.iter().map(|change| change.entry.clone()).collect();
    copy_in_all_shards(cx, seller, &entries).await?;
    // Until its stage had the change, a show could copy a lifted bar back to its lot.
    let lists = SellerLists::of(cx, seller).await?;
    entries.retain(|entry| matches!(entry, ListEntry::Barred(_)) && !lists.contains(entry));
    if !entries.is_empty() {
        copy_in_all_shards(cx, seller, &entries).await?;
    }
    let seller = seller.clone();
    cx.call(&FinishChanges { seller, copied }).await
}

async fn copy_in_all_shards(cx: &Context, seller: &Id, entries: &[ListEntry]) -> Result<()> {
    let shards = 1..=cx.ports.cluster.shard_count();
    let copies: Vec<_> = shards.map(|shard| copy_in_shard(cx, shard, seller, entries)).collect();
    // An unavailable shard must not keep the change from the others.
    join_all(copies).await.into_iter().collect()
}

async fn copy_in_shard(cx: &Context, shard: u32, seller: &Id, entries: &[ListEntry]) -> Result<()> {
    let mut views = cx.ports.cluster.unclosed_auctions(shard).await?;
    views.retain(|view| view.definition.seller == *seller);
    if views.is_empty() {
        return Ok(());
    }
    let ids: Vec<Id> = views.into_iter().map(|view| view.id).collect();
    rooms::copy(cx, seller, &ids, entries.to_vec()).await
}

#[derive(Serialize, Deserialize)]
struct FinishChanges {
    seller: Id,
    copied: Vec<PendingChange>,
}

#[erased::boxed]
impl Operation for FinishChanges {
    const NAME: &'static str = "moderation.finish_changes";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut pending = tx.get::<PendingChanges>("").await?.unwrap_or_default();
        pending.changes.retain(|change| !self.copied.contains(change));
        if !pending.changes.is_empty() {
            return tx.put("", &pending).await;
        }
        tx.unschedule(&CopyChanges {});
        tx.delete::<PendingChanges>("").await
    }
}

/// In the seller's partition.
#[derive(Serialize, Deserialize)]
struct CopyChanges {}

impl Job for CopyChanges {
    const TYPE: &'static str = "moderation.copy_changes";

    fn queue(&self) -> String {
        QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for CopyChanges {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        copy_pending(cx, attempt.partition).await.map(|()| JobOutcome::Done)
    }
}
