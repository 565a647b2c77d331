//! Bugs that the simulated cluster injects, so that production code needs no hooks.

use crate::{checkers::Checker, market::KRW};
use commerce::{
    orders::{
        balances::PayoutStanding,
        model::{Event, Order, Role, TransferStatus},
    },
    records::kind::encode,
};
use commerce_core::balance_policy::BalancePolicy;
use marketplace::{
    outbox::{JOB_KIND, job_name, job_value, queue_and_type},
    record::{Change, RecordCommit, RecordWrite},
};
use serde_json::json;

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
    /// An erasure that must wait for a shipment is forgotten, and so is its repetition, which would hide that.
    DeferredErasureForgotten,
    /// Writing a show schedules none of its jobs.
    ShowJobsDropped,
    /// A show is written although it has changed since it was read. That breaks its digest too, so it is not in `MUTANTS`.
    ShowVersionIgnored,
    /// A claim is written although it has changed since it was read.
    ClaimVersionIgnored,
    /// An announcement commits without the job that sends its push messages.
    PushJobDropped,
    /// A refund whose reversal was refused is made with the operator's money.
    RefundAdvancedUnasked,
    /// A hold by the staff is acknowledged, but not stored.
    HoldForgotten,
    /// The processor's fee for a chargeback is not read.
    DisputeFeeUnread,
    /// A paid or shipped lot has no job for its deadline.
    DeadlineJobDropped,
    /// A fault of the operator's account is reported as a declined card.
    PlatformFaultDeclines,
    /// A payout account counts as ready as soon as it is created.
    AccountAssumedReady,
    /// A batch pays the whole balance, whatever the seller's exposure.
    SellerLimitIgnored,
    /// A charge is made whatever fees its seller has already cost the operator.
    FeeLimitIgnored,
    /// A charge is made whatever its buyer could already take back.
    BuyerLimitIgnored,
    /// A reversal does not keep the seller's other reversals waiting.
    ReversalSlotForgotten,
    /// A refund waits for the seller's money beyond its deadline.
    RefundDeadlineMissed,
    /// Every chargeback gives its buyer a strike.
    VictimStruck,
    /// A lost chargeback is read as a refund, and its late win as a refusal of that refund.
    LateWinReadAsFailedRefund,
    /// The rolling reserve is not released when its period ends.
    ReserveKept,
    /// Each batch is made twice. That breaks several invariants, so it is not in `MUTANTS`.
    BatchRepeated,
}

/// Each mutant, the only checker that may catch it, a part of that checker's message, and the first seed to try.
pub(crate) const MUTANTS: [(Mutant, Checker, &str, u64); 29] = [
    (Mutant::HandoverRepeats, Checker::Sales, "has the offers", 0),
    (Mutant::MigrationSkipped, Checker::Sales, "has no order", 2),
    (Mutant::CommitSplit, Checker::Actions, "without an event", 0),
    (Mutant::RequestIdsForgotten, Checker::Actions, "more than once", 0),
    (Mutant::ConflictHidden, Checker::Actions, "never committed", 0),
    (Mutant::PostingDropped, Checker::Ledger, "the orders imply", 0),
    (Mutant::ProviderIgnoresKeys, Checker::Ledger, "the provider has", 1),
    (Mutant::PageLeftOpen, Checker::Balance, "no order has the charge", 0),
    (Mutant::ReversalDropped, Checker::Ledger, "the provider has", 1),
    (Mutant::WebhookJobsDropped, Checker::Webhooks, "never received", 0),
    (Mutant::WebhookNotRetried, Checker::Webhooks, "never received", 0),
    (Mutant::DeferredErasureForgotten, Checker::Erasure, "still holds", 0),
    (Mutant::ShowJobsDropped, Checker::Shows, "but its stage is", 0),
    (
        Mutant::ClaimVersionIgnored,
        Checker::Shows,
        "which was started directly",
        0,
    ),
    (Mutant::PushJobDropped, Checker::Shows, "never announced", 0),
    (
        Mutant::RefundAdvancedUnasked,
        Checker::Solvency,
        "of the operator's money",
        0,
    ),
    (Mutant::HoldForgotten, Checker::Solvency, "while banned or on hold", 0),
    (Mutant::DisputeFeeUnread, Checker::Balance, "the processor's balance", 0),
    (Mutant::DeadlineJobDropped, Checker::Closure, "never ended", 0),
    (Mutant::PlatformFaultDeclines, Checker::Fairness, "has a strike", 8),
    (Mutant::AccountAssumedReady, Checker::Fairness, "could not be paid", 0),
    (Mutant::SellerLimitIgnored, Checker::Exposure, "in batches", 0),
    (Mutant::FeeLimitIgnored, Checker::Exposure, "to the seller", 0),
    (Mutant::BuyerLimitIgnored, Checker::Exposure, "to the buyer", 0),
    (Mutant::ReversalSlotForgotten, Checker::Exposure, "overdrew", 0),
    (Mutant::RefundDeadlineMissed, Checker::Refunds, "by the deadline", 0),
    (Mutant::VictimStruck, Checker::Fairness, "has a strike", 0),
    (Mutant::LateWinReadAsFailedRefund, Checker::Advice, "had decided on", 0),
    (Mutant::ReserveKept, Checker::Earnings, "is underpaid", 0),
];

fn events(commit: &RecordCommit) -> impl Iterator<Item = Event> {
    let writes = commit.writes.iter().filter(|write| write.kind == "order_event");
    writes.filter_map(crate::checkers::decode_put)
}

fn edit_orders(writes: &mut [RecordWrite], edit: fn(&mut Order)) {
    for write in writes.iter_mut().filter(|write| write.kind == "order") {
        let mut order: Order = crate::checkers::decode_put(write).unwrap();
        edit(&mut order);
        write.change = Change::Put(encode(&order).unwrap());
    }
}

fn advance_debts(order: &mut Order) {
    for flow in order.line_indexes().flat_map(|at| order.flows(at)).collect::<Vec<_>>() {
        let funding = order.lines[flow.line].funding.iter_mut();
        funding
            .filter(|part| part.payment == flow.payment)
            .for_each(|part| part.advance = flow.debt());
    }
}

fn blame_provider(order: &mut Order) {
    for failed in order
        .transfers
        .iter_mut()
        .filter(|made| made.status == TransferStatus::Failed)
    {
        failed.refusal_reason = "declined".into();
    }
}

/// Leaves the deadlines of unpaid lots alone, which another checker watches.
fn drop_deadline(writes: &mut [RecordWrite]) {
    let orders = writes.iter().filter(|write| write.kind == "order");
    let mut lines = orders
        .filter_map(crate::checkers::decode_put)
        .flat_map(|order: Order| order.lines);
    if !lines.any(|line| line.state().is_unpaid()) {
        let jobs = writes
            .iter_mut()
            .filter(|write| queue_and_type(&write.name).1 == "order.expire");
        jobs.for_each(|job| job.change = Change::Delete);
    }
}

fn drop_hold(writes: &mut [RecordWrite]) {
    for write in writes.iter_mut().filter(|write| write.kind == "payout_standing") {
        let mut standing: PayoutStanding = crate::checkers::decode_put(write).unwrap();
        standing.hold = None;
        write.change = Change::Put(encode(&standing).unwrap());
    }
}

fn drop_conditions(writes: &mut [RecordWrite], kind: &str) {
    writes
        .iter_mut()
        .filter(|write| write.kind == kind)
        .for_each(|write| write.if_version = None);
}

/// The job that gives an order's buyer a strike, once the order's own jobs have run.
fn strike_job(order: &Order, at_ms: u64) -> RecordWrite {
    let line = &order.lines[0];
    let data = json!({
        "bidder": line.buyer,
        "order": {"seller": order.seller, "order": order.id},
        "unpaid": line.auction,
        "at_ms": at_ms,
        "is_chargeback": true,
    });
    let body = json!({"failures": 0, "data": data}).to_string();
    RecordWrite {
        kind: JOB_KIND.into(),
        name: job_name(commerce::bidders::QUEUE, "bidder.record_outcome", line.auction.as_str()),
        if_version: None,
        change: Change::Put(job_value(at_ms + 60_000, body.as_bytes())),
    }
}

impl Mutant {
    /// Changes the policy that the nodes enforce. The checkers still judge by the configured one.
    pub(crate) fn weaken(self, policy: &mut BalancePolicy) {
        const UNLIMITED: u64 = 1_000_000_000;
        let limits = policy.limits_mut(KRW);
        match self {
            Mutant::SellerLimitIgnored => {
                limits.seller_base = UNLIMITED;
                limits.seller_max = UNLIMITED;
            }
            Mutant::BuyerLimitIgnored => {
                limits.buyer_base = UNLIMITED;
                limits.buyer_max = UNLIMITED;
            }
            Mutant::FeeLimitIgnored => limits.fee_allowance = UNLIMITED,
            Mutant::RefundDeadlineMissed => policy.refund_deadline_ms *= 3,
            Mutant::ReserveKept => policy.reserve_ms *= 1_000,
            _ => {}
        }
    }

    pub(crate) fn hides_conflict(self, commit: &RecordCommit) -> bool {
        self == Mutant::ConflictHidden && events(commit).any(|event| event.actor.role != Role::System)
    }

    /// Without stored sales, a user's action can only have read one from a commit in flight. It must conflict, because
    /// its retry would find no order.
    pub(crate) fn causes_conflict(self, commit: &RecordCommit) -> bool {
        self == Mutant::HandoverRepeats && events(commit).any(|event| event.actor.role != Role::System)
    }

    /// The commits that the shard applies instead of `commit`.
    pub(crate) fn rewrite(self, mut commit: RecordCommit) -> Vec<RecordCommit> {
        use commerce::orders::model::EventKind::{Canceled, ChargebackClosed, Paid, ReversalFailed, Shipped};
        let kinds: Vec<_> = events(&commit).map(|event| event.kind).collect();
        if self == Mutant::VictimStruck && kinds.contains(&ChargebackClosed) {
            let at_ms = events(&commit).next().unwrap().at_ms;
            let write = commit.writes.iter().find(|write| write.kind == "order").unwrap();
            let order: Order = crate::checkers::decode_put(write).unwrap();
            commit.writes.push(strike_job(&order, at_ms));
        }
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
            Mutant::DeferredErasureForgotten => {
                edit_orders(writes, |order| order.is_erasure_pending = false);
                writes.retain(|write| !write.name.contains("order.repeat_erasure"));
            }
            Mutant::RefundAdvancedUnasked if kinds.contains(&ReversalFailed) => edit_orders(writes, advance_debts),
            Mutant::ReversalSlotForgotten => {
                let slots = writes.iter_mut().filter(|write| write.kind == "reversal_slot");
                slots.for_each(|slot| slot.change = Change::Delete);
            }
            Mutant::LateWinReadAsFailedRefund => edit_orders(writes, blame_provider),
            Mutant::HoldForgotten => drop_hold(writes),
            Mutant::DeadlineJobDropped if kinds.contains(&Paid) || kinds.contains(&Shipped) => drop_deadline(writes),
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
