//! Open disputes, and the staff's queue of them.
//!
//! An order's commit keeps one [`OpenDispute`] for each disputed lot. A job copies that record's current state to the
//! queue, which is one partition for the whole site, and tells the operators.

pub use crate::related::disputes::{OpenDispute, SyncDispute};

use super::{prune, set_index_entry, thread::ProblemReason};
use crate::{
    access::OrderView,
    records::LineRef,
    related::disputes::{NO_PERSONAL_DATA, UNTIL_RESOLVED, record_name, write},
    store,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::{self, Activity, ActivityKind, Area},
    jobs::{JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{error::Result, ids::fixed_id};
use futures_util::future::join_all;
use order_model as model;
use order_model::Action;
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;

/// How often an open dispute is queued again, in case a restore of the queue's shard has lost it.
const REQUEUE_MS: u64 = 86_400_000;

/// The partition of the staff's queue.
pub static QUEUE_PARTITION: LazyLock<Id> = LazyLock::new(|| fixed_id("disputes"));

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<OpenDispute>().kind::<QueuedDispute>();
    registry.job::<SyncDispute>().operation::<SyncDispute>();
}

/// An entry of the staff's queue, named by `SyncDispute::entry_name`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueuedDispute {
    /// The seller.
    pub seller: Id,
    /// The line.
    pub at: LineRef,
    /// A copy of the seller's record.
    pub dispute: OpenDispute,
}

impl RecordKind for QueuedDispute {
    const KIND: &'static str = "queued_dispute";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the orders");
    const ERASURE: Erasure = NO_PERSONAL_DATA;
    const RETENTION: Retention = UNTIL_RESOLVED;
}

/// Opens a dispute with a reason. If another party has already opened one, it stays as it is.
pub(super) async fn open(
    tx: &mut Transaction<'_>,
    view: &OrderView,
    line: model::LineIndex,
    reason: ProblemReason,
) -> Result<()> {
    let request = store::request(tx, view.actor.clone(), line, Action::OpenDispute);
    // The view lacks the disputes that the same report has just opened.
    let current = store::load(tx, view.order.id).await?;
    let order = store::save(tx, model::apply(&current, &request)?).await?.id;
    let at = LineRef { order, line };
    match tx.get::<OpenDispute>(&record_name(at)).await? {
        Some(dispute) if dispute.opened_by == view.actor.role => {
            let reason = Some(reason);
            write(tx, at, &OpenDispute { reason, ..dispute }).await
        }
        _ => Ok(()),
    }
}

#[erased::boxed]
impl RunJob for SyncDispute {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        if !cx.call(self).await? {
            return Ok(JobOutcome::Done);
        }
        if let Some(dispute) = self.source(cx).await? {
            // It names no lot, so that the lots of one report make one notice.
            let key = format!("{}.{}", self.seller, self.at.order);
            let mut notice = Activity::new(ActivityKind::DisputeQueued, key, dispute.opened_ms);
            notice.area = Area::Account;
            inbox::staff::tell_operators(cx, &notice).await?;
        }
        Ok(JobOutcome::RunAt(cx.now_ms() + REQUEUE_MS))
    }
}

#[erased::boxed]
impl Operation for SyncDispute {
    const NAME: &'static str = "dispute.sync";
    /// Whether the dispute is open.
    type Output = bool;

    fn partition(&self) -> &Id {
        &QUEUE_PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let entry = self.source(tx.context()).await?.map(|dispute| QueuedDispute {
            seller: self.seller.clone(),
            at: self.at,
            dispute,
        });
        set_index_entry(tx, &self.entry_name(), entry.as_ref()).await?;
        Ok(entry.is_some())
    }
}

/// A page of the queue.
#[derive(Clone, Debug)]
pub struct DisputePage {
    /// Oldest first.
    pub disputes: Vec<QueuedDispute>,
    /// Pass it as `after` for the next page.
    pub next: Option<String>,
}

/// Lists open disputes. The caller must be staff.
#[erased::boxed]
pub async fn list(cx: &Context, after: Option<&str>, limit: usize) -> Result<DisputePage> {
    let page = Page {
        after,
        ..Page::first(limit)
    };
    let entries = cx.records.list::<QueuedDispute>(&QUEUE_PARTITION, page).await?;
    let last = entries.last().filter(|_| entries.len() == limit);
    let next = last.map(|entry| entry.name.clone());
    let confirmations: Vec<_> = entries.into_iter().map(|entry| confirm(cx, entry.value)).collect();
    let disputes = join_all(confirmations).await.into_iter().flatten().collect();
    Ok(DisputePage { disputes, next })
}

async fn confirm(cx: &Context, entry: QueuedDispute) -> Option<QueuedDispute> {
    let sync = SyncDispute::new(&entry.seller, entry.at, &entry.dispute);
    let is_resolved = prune(cx, sync.source(cx), &sync).await;
    (!is_resolved).then_some(entry)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::LotLink;
    use auction::Currency;
    use commerce_core::testing::MemoryCluster;
    use order_model::Role;
    use std::sync::Arc;

    /// A run of the job on a deposed leader. Between its read and its commit, the dispute ends and a newer run finishes.
    #[derive(Serialize, Deserialize)]
    struct Overtaken {
        sync: SyncDispute,
        #[serde(skip)]
        new_leader: Option<Arc<Context>>,
    }

    #[erased::boxed]
    impl Operation for Overtaken {
        const NAME: &'static str = "test.overtaken";
        type Output = ();

        fn partition(&self) -> &Id {
            &QUEUE_PARTITION
        }

        async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
            if self.sync.apply(tx).await? {
                let (leader, name) = (self.new_leader.as_ref().unwrap(), record_name(self.sync.at));
                leader.records.delete::<OpenDispute>(&self.sync.seller, &name).await?;
                assert!(!leader.call(&self.sync).await?);
            }
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_delayed_job_cannot_queue_a_resolved_dispute() {
        let cluster = MemoryCluster::new();
        let (node, seller, at) = (cluster.context(), fixed_id("sue"), LineRef::first_of(1));
        let dispute = OpenDispute {
            lot: LotLink {
                auction: fixed_id("jar"),
                offer: 1,
                title: String::new(),
            },
            amount: 1_000,
            currency: Currency::parse("KRW").unwrap(),
            opened_by: Role::Buyer,
            opened_ms: 1,
            reason: None,
        };
        node.records.put(&seller, &record_name(at), &dispute).await.unwrap();
        let sync = SyncDispute::new(&seller, at, &dispute);
        let new_leader = Some(cluster.context());
        node.call(&Overtaken { sync, new_leader }).await.unwrap();
        assert_eq!(cluster.records(OpenDispute::KIND).len(), 0);
        assert_eq!(cluster.records(QueuedDispute::KIND).len(), 0);
    }
}
