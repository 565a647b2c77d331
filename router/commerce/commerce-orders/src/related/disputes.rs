//! Keeps one [`OpenDispute`] for each disputed lot, and schedules its copy to the staff's queue.

use super::thread::ProblemReason;
use crate::records::{LineRef, LotLink, sortable};
use auction::{Currency, Id, Money};
use commerce_core::{
    context::{Context, Transaction},
    jobs::Job,
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::error::Result;
use order_model::{Event, EventKind, Line, LineIndex, LineState, Order, Role};
use serde::{Deserialize, Serialize};

/// The retention of a dispute's records.
pub(crate) const UNTIL_RESOLVED: Retention = Retention::Until("the dispute is resolved");
/// Why an erasure keeps a dispute's records.
pub(crate) const NO_PERSONAL_DATA: Erasure = Erasure::Keep("it holds no personal data, and staff must still decide");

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

/// The name of a line's [`OpenDispute`].
pub(crate) fn record_name(LineRef { order, line }: LineRef) -> String {
    format!("{}.{line}", sortable(order))
}

fn is_disputed(line: &Line) -> bool {
    line.state() == LineState::Disputed
}

/// Whether any of the lines is disputed.
pub(crate) fn is_any_open(lines: &[Line]) -> bool {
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

/// Stores a dispute, and schedules its copy to the staff's queue.
pub(crate) async fn write(tx: &mut Transaction<'_>, at: LineRef, dispute: &OpenDispute) -> Result<()> {
    tx.put(&record_name(at), dispute).await?;
    tx.schedule(&SyncDispute::new(tx.partition(), at, dispute))
}

/// Makes the queue agree with one dispute: a job in the seller's partition, and an operation in the queue's. A dispute
/// that is opened again has another time, and so its own job and entry.
#[derive(Serialize, Deserialize)]
pub struct SyncDispute {
    /// The seller.
    pub seller: Id,
    /// The disputed line.
    pub at: LineRef,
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
    pub async fn source(&self, cx: &Context) -> Result<Option<OpenDispute>> {
        let stored = cx
            .records
            .get::<OpenDispute>(&self.seller, &record_name(self.at))
            .await?;
        let dispute = stored.map(|stored| stored.value);
        Ok(dispute.filter(|dispute| dispute.opened_ms == self.opened_ms))
    }
}

impl Job for SyncDispute {
    const TYPE: &'static str = "dispute.sync";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        self.entry_name()
    }
}
