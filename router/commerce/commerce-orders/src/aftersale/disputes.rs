//! Open disputes, and the staff's queue of them.
//!
//! An order's commit keeps one [`OpenDispute`] for each disputed lot. A job copies that record's current state to the
//! queue, which is one partition for the whole site.

use super::{LotLink, prune, set_index_entry, thread::ProblemReason};
use crate::{
    actions::OrderView,
    records::{LineRef, sortable},
    store,
};
use async_trait::async_trait;
use auction::{Currency, Id, Money};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{error::Result, ids::fixed_id};
use futures_util::future::join_all;
use order_model as model;
use order_model::{Action, Event, EventKind, Line, LineIndex, LineState, Order, Role};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;

/// How often an open dispute is queued again, in case a restore of the queue's shard has lost it.
const REQUEUE_MS: u64 = 86_400_000;
const UNTIL_RESOLVED: Retention = Retention::Until("the dispute is resolved");
const NO_PERSONAL_DATA: Erasure = Erasure::Keep("it holds no personal data, and staff must still decide");

/// The partition of the staff's queue.
pub static QUEUE_PARTITION: LazyLock<Id> = LazyLock::new(|| fixed_id("disputes"));

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<OpenDispute>().kind::<QueuedDispute>();
    registry.job::<SyncDispute>().operation::<SyncDispute>();
}

/// In the seller's partition, named by the order's id and the line's index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenDispute {
    /// The disputed lot.
    pub lot: LotLink,
    /// Its total.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// Who opened it. `System` stands for a chargeback, or for a restore that changed the auction's result.
    pub opened_by: Role,
    /// Unix time.
    pub opened_ms: u64,
    /// The reason that the party who opened it gave.
    pub reason: Option<ProblemReason>,
}

impl RecordKind for OpenDispute {
    const KIND: &'static str = "open_dispute";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the order and its messages say the same");
    const ERASURE: Erasure = NO_PERSONAL_DATA;
    const RETENTION: Retention = UNTIL_RESOLVED;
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

pub(super) fn record_name(LineRef { order, line }: LineRef) -> String {
    format!("{}.{line}", sortable(order))
}

fn is_disputed(line: &Line) -> bool {
    line.state() == LineState::Disputed
}

pub(super) fn is_any_open(lines: &[Line]) -> bool {
    lines.iter().any(is_disputed)
}

/// Records the disputes that a change of an order opens or ends.
pub(super) async fn track(tx: &mut Transaction<'_>, before: &[Line], order: &Order, events: &[Event]) -> Result<()> {
    for (line, own) in order.lines.iter().enumerate() {
        let at = LineRef {
            order: order.id,
            line: LineIndex(line),
        };
        match (before.get(line).is_some_and(is_disputed), is_disputed(own)) {
            (false, true) => {
                let opening = events.iter().find(|event| event.kind == EventKind::Disputed);
                let dispute = OpenDispute {
                    lot: own.into(),
                    amount: own.total().get(),
                    currency: order.currency,
                    opened_by: opening.map_or(Role::System, |event| event.actor.role),
                    opened_ms: tx.now_ms(),
                    reason: None,
                };
                write(tx, at, &dispute).await?;
            }
            (true, false) => {
                if let Some(dispute) = tx.get::<OpenDispute>(&record_name(at)).await? {
                    tx.delete::<OpenDispute>(&record_name(at)).await?;
                    tx.schedule(&SyncDispute::new(tx.partition(), at, &dispute))?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

async fn write(tx: &mut Transaction<'_>, at: LineRef, dispute: &OpenDispute) -> Result<()> {
    tx.put(&record_name(at), dispute).await?;
    tx.schedule(&SyncDispute::new(tx.partition(), at, dispute))
}

/// Opens a dispute with a reason. If another party has already opened one, it stays as it is.
pub(super) async fn open(tx: &mut Transaction<'_>, view: &OrderView, reason: ProblemReason) -> Result<()> {
    let request = store::request(tx, view.actor.clone(), view.line, Action::OpenDispute);
    let order = store::save(tx, model::apply(&view.order, &request)?).await?.id;
    let at = LineRef { order, line: view.line };
    match tx.get::<OpenDispute>(&record_name(at)).await? {
        Some(dispute) if dispute.opened_by == view.actor.role => {
            let reason = Some(reason);
            write(tx, at, &OpenDispute { reason, ..dispute }).await
        }
        _ => Ok(()),
    }
}

/// Makes the queue agree with one dispute: a job in the seller's partition, and an operation in the queue's. A dispute
/// that is opened again has another time, and so its own job and entry.
#[derive(Serialize, Deserialize)]
pub struct SyncDispute {
    seller: Id,
    at: LineRef,
    opened_ms: u64,
}

impl SyncDispute {
    /// The job for the dispute of a line.
    pub fn new(seller: &Id, at: LineRef, dispute: &OpenDispute) -> SyncDispute {
        SyncDispute {
            seller: seller.clone(),
            at,
            opened_ms: dispute.opened_ms,
        }
    }

    /// The name of the dispute's entry in the staff's queue, which sorts by opening time.
    pub fn entry_name(&self) -> String {
        format!("{}.{}.{}", sortable(self.opened_ms), self.seller, record_name(self.at))
    }

    /// The dispute, if it is still open.
    async fn source(&self, cx: &Context) -> Result<Option<OpenDispute>> {
        let stored = cx
            .records
            .get::<OpenDispute>(&self.seller, &record_name(self.at))
            .await?;
        let dispute = stored.map(|stored| stored.value);
        Ok(dispute.filter(|dispute| dispute.opened_ms == self.opened_ms))
    }
}

#[async_trait]
impl Job for SyncDispute {
    const TYPE: &'static str = "dispute.sync";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        self.entry_name()
    }

    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        Ok(match cx.call(self).await? {
            true => JobOutcome::RunAt(cx.now_ms() + REQUEUE_MS),
            false => JobOutcome::Done,
        })
    }
}

#[async_trait]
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
    use commerce_core::testing::MemoryCluster;
    use marketplace::outbox::OUTBOX_VERSION;
    use std::sync::Arc;

    /// A run of the job on a deposed leader. Between its read and its commit, the dispute ends and a newer run finishes.
    #[derive(Serialize, Deserialize)]
    struct Overtaken {
        sync: SyncDispute,
        #[serde(skip)]
        new_leader: Option<Arc<Context>>,
    }

    #[async_trait]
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
        let cluster = MemoryCluster::at_version(OUTBOX_VERSION);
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
        let (sync, new_leader) = (SyncDispute::new(&seller, at, &dispute), Some(cluster.context()));
        node.call(&Overtaken { sync, new_leader }).await.unwrap();
        assert_eq!(cluster.records(OpenDispute::KIND).len(), 0);
        assert_eq!(cluster.records(QueuedDispute::KIND).len(), 0);
    }
}
