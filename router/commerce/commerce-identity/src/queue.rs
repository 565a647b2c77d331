//! The staff's list of identities that await a decision, oldest first.
//!
//! It is an index in its own partition. A job makes one entry agree with its seller's status, and repeats daily while
//! the identity is pending. A listing deletes outdated entries. The queue therefore recovers from a restore of either
//! shard.

use crate::{
    reads::{rules, status_of},
    status::{DAY_MS, IdentityStatus},
};
use auction::{Id, Reason};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

const PAGE_SIZE: usize = 20;

pub(crate) fn register(registry: &mut Registry) {
    registry
        .kind::<QueuedIdentity>()
        .operation::<SyncEntry>()
        .job::<IndexIdentity>();
}

/// The queue's partition.
pub fn partition() -> Result<Id> {
    Id::parse("identities-pending").ok_or_else(|| Error::rejected(Reason::Invalid))
}

#[derive(Serialize, Deserialize)]
struct QueuedIdentity {
    seller: Id,
    since_ms: u64,
}

impl RecordKind for QueuedIdentity {
    const KIND: &'static str = "queued_identity";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the identities");
    const ERASURE: Erasure = Erasure::Custom("a job deletes it");
    const RETENTION: Retention = Retention::Until("staff decide");
}

/// Stores a seller's status, and lets the queue follow it.
pub(crate) async fn save_status(tx: &mut Transaction<'_>, status: &IdentityStatus) -> Result<()> {
    let before = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
    for since_ms in before.pending_since_ms().into_iter().chain(status.pending_since_ms()) {
        tx.schedule(&IndexIdentity { since_ms })?;
    }
    tx.put("", status).await
}

#[derive(Serialize, Deserialize)]
struct IndexIdentity {
    since_ms: u64,
}

impl Job for IndexIdentity {
    const TYPE: &'static str = "identity.index";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        self.since_ms.to_string()
    }
}

#[erased::boxed]
impl RunJob for IndexIdentity {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let entry = QueuedIdentity {
            seller: attempt.partition.clone(),
            since_ms: self.since_ms,
        };
        let is_pending = cx.call(&SyncEntry(partition()?, entry)).await?;
        Ok(if is_pending {
            JobOutcome::RunAt(cx.now_ms() + DAY_MS)
        } else {
            JobOutcome::Done
        })
    }
}

/// Returns whether the entry belongs in the queue.
#[derive(Serialize, Deserialize)]
struct SyncEntry(Id, QueuedIdentity);

#[erased::boxed]
impl Operation for SyncEntry {
    const NAME: &'static str = "identity.sync_entry";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let QueuedIdentity { seller, since_ms } = &self.1;
        let name = format!("{since_ms:016}-{seller}");
        let is_pending = status_of(tx.context(), seller).await?.pending_since_ms() == Some(*since_ms);
        if is_pending {
            commerce_core::inbox::staff::note_arrival::<QueuedIdentity>(tx).await?;
            tx.put(&name, &self.1).await?;
        } else {
            tx.delete::<QueuedIdentity>(&name).await?;
            // A run that read the status earlier must not add the entry afterwards.
            tx.force_commit();
        }
        Ok(is_pending)
    }
}

/// The queue's length. A site that collects no identities causes no read.
#[erased::boxed]
pub async fn length(cx: &Context) -> Result<u64> {
    if rules(cx).await?.is_none() {
        return Ok(0);
    }
    cx.records.count::<QueuedIdentity>(&partition()?).await
}

/// A part of the queue.
pub struct QueuePage {
    /// The sellers. There may be none, even if a page follows.
    pub items: Vec<(Id, IdentityStatus)>,
    /// The `after` of the next page, unless this is the last.
    pub next: Option<String>,
}

/// Lists the sellers whose newest revision is pending.
#[erased::boxed]
pub async fn list(cx: &Context, after: Option<&str>) -> Result<QueuePage> {
    let page = Page {
        after,
        ..Page::first(PAGE_SIZE)
    };
    let entries = cx.records.list::<QueuedIdentity>(&partition()?, page).await?;
    let next = entries.get(PAGE_SIZE - 1).map(|last| last.name.clone());
    let mut reads = Vec::new();
    for entry in &entries {
        reads.push(status_of(cx, &entry.value.seller));
    }
    let statuses = try_join_all(reads).await?;
    let mut items = Vec::new();
    for (entry, status) in entries.into_iter().zip(statuses) {
        if status.pending_since_ms() == Some(entry.value.since_ms) {
            items.push((entry.value.seller, status));
        } else {
            cx.call(&SyncEntry(partition()?, entry.value)).await?;
        }
    }
    Ok(QueuePage { items, next })
}
