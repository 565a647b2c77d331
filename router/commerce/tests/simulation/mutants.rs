//! Bugs that the simulated cluster injects, so that production code needs no hooks.

use crate::checkers::Checker;
use commerce::orders::model::{Event, Order, Role, TransferKind};
use marketplace::record::{Change, RecordCommit, RecordWrite};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mutant {
    /// The record that makes a handover idempotent is not stored.
    HandoverRepeats,
    /// An upgraded shard schedules no migration.
    MigrationSkipped,
    /// An order and its history are two commits.
    CommitSplit,
    /// An order forgets the requests that changed it.
    RequestIdsForgotten,
    /// A user's action is acknowledged although its version condition failed.
    ConflictHidden,
    /// A cancellation is not posted to the ledger.
    PostingDropped,
    /// The provider makes a repeated transfer again.
    ProviderIgnoresKeys,
    /// A payment page can still be paid after the order has closed it.
    PageLeftOpen,
    /// A refund after the payout takes nothing back from the seller.
    ReversalDropped,
    /// The commit of a shipment has no webhook jobs.
    WebhookJobsDropped,
    /// A failed delivery counts as accepted.
    WebhookNotRetried,
    /// An erasure that must wait for a shipment is forgotten.
    DeferredErasureForgotten,
    /// Writing a show schedules none of its jobs.
    ShowJobsDropped,
    /// A show is written although it has changed since it was read.
    ShowVersionIgnored,
    /// A claim is written although it has changed since it was read.
    ClaimVersionIgnored,
    /// An announcement commits without the job that sends its push messages.
    PushJobDropped,
}

/// Each mutant, the only checker that may catch it, a part of that checker's message, and the first seed to try.
pub(crate) const MUTANTS: [(Mutant, Checker, &str, u64); 16] = [
    (Mutant::HandoverRepeats, Checker::Sales, "has the offers", 0),
    (Mutant::MigrationSkipped, Checker::Sales, "has no order", 2),
    (Mutant::CommitSplit, Checker::Actions, "without an event", 0),
    (Mutant::RequestIdsForgotten, Checker::Actions, "more than once", 0),
    (Mutant::ConflictHidden, Checker::Actions, "never committed", 0),
    (Mutant::PostingDropped, Checker::Ledger, "the orders imply", 0),
    (Mutant::ProviderIgnoresKeys, Checker::Ledger, "the provider has", 1),
    (Mutant::PageLeftOpen, Checker::Ledger, "and its order None", 0),
    (Mutant::ReversalDropped, Checker::Ledger, "the provider has", 0),
    (Mutant::WebhookJobsDropped, Checker::Webhooks, "never received", 0),
    (Mutant::WebhookNotRetried, Checker::Webhooks, "never received", 0),
    (Mutant::DeferredErasureForgotten, Checker::Erasure, "still holds", 0),
    (Mutant::ShowJobsDropped, Checker::Shows, "but its stage is", 0),
    (Mutant::ShowVersionIgnored, Checker::Shows, "is in two shows", 0),
    (
        Mutant::ClaimVersionIgnored,
        Checker::Shows,
        "which was started directly",
        0,
    ),
    (Mutant::PushJobDropped, Checker::Shows, "never announced", 0),
];

fn events(commit: &RecordCommit) -> impl Iterator<Item = Event> {
    let writes = commit.writes.iter().filter(|write| write.kind == "order_event");
    writes.filter_map(crate::checkers::decode_put)
}

fn edit_orders(writes: &mut [RecordWrite], edit: fn(&mut Order)) {
    for write in writes.iter_mut().filter(|write| write.kind == "order") {
        let mut order: Order = crate::checkers::decode_put(write).unwrap();
        edit(&mut order);
        write.change = Change::Put(serde_json::to_vec(&order).unwrap().into());
    }
}

fn drop_conditions(writes: &mut [RecordWrite], kind: &str) {
    writes
        .iter_mut()
        .filter(|write| write.kind == kind)
        .for_each(|write| write.if_version = None);
}

impl Mutant {
    pub(crate) fn needs_cards(self) -> bool {
        matches!(self, Mutant::PageLeftOpen | Mutant::ReversalDropped)
    }

    pub(crate) fn hides_conflict(self, commit: &RecordCommit) -> bool {
        self == Mutant::ConflictHidden && events(commit).any(|event| event.actor.role != Role::System)
    }

    /// The commits that the shard applies instead of `commit`.
    pub(crate) fn rewrite(self, mut commit: RecordCommit) -> Vec<RecordCommit> {
        use commerce::orders::model::EventKind::{Canceled, Shipped};
        let kinds: Vec<_> = events(&commit).map(|event| event.kind).collect();
        let writes = &mut commit.writes;
        match self {
            Mutant::HandoverRepeats => writes.retain(|write| write.kind != "sale"),
            Mutant::MigrationSkipped => writes.retain(|write| !write.name.starts_with("migration/")),
            Mutant::PostingDropped if kinds.contains(&Canceled) => {
                writes.retain(|write| !write.kind.starts_with("ledger_"));
            }
            Mutant::WebhookJobsDropped if kinds.contains(&Shipped) => {
                writes.retain(|write| !write.name.starts_with("webhook-"));
            }
            Mutant::ShowVersionIgnored => drop_conditions(writes, "show"),
            Mutant::ClaimVersionIgnored => drop_conditions(writes, "lot_claim"),
            Mutant::PushJobDropped => writes.retain(|write| !write.name.starts_with("announcements/")),
            Mutant::RequestIdsForgotten => edit_orders(writes, |order| order.requests.clear()),
            Mutant::DeferredErasureForgotten => edit_orders(writes, |order| order.is_erasure_pending = false),
            Mutant::ReversalDropped => edit_orders(writes, |order| {
                let reversals = order
                    .transfers
                    .iter_mut()
                    .filter(|made| made.kind == TransferKind::Reversal);
                reversals.for_each(|reversal| (reversal.is_done, reversal.is_skipped) = (true, true));
            }),
            Mutant::CommitSplit if !kinds.is_empty() => {
                let history = RecordCommit {
                    writes: writes.extract_if(.., |write| write.kind == "order_event").collect(),
                    partition: commit.partition.clone(),
                };
                return vec![commit, history];
            }
            _ => {}
        }
        vec![commit]
    }
}
