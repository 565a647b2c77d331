//! What an order means for its buyer's standing: credit for a payment, a strike, or a stop after a failed charge.
//!
//! A strike is an event, which a job carries to the buyer's partition. Credit and a stop can be undone, so their job
//! carries no verdict. It reads the order again, and may run late, twice or out of order.

pub(crate) mod chargebacks;
pub(crate) mod total_limit;

pub use chargebacks::excuse_chargebacks;

use super::{activities::parcels, balances::risk::SyncBuyerClaim, records::sortable};
use auction::{Currency, Id};
use commerce_core::{
    balance_policy::CurrencyLimits,
    bidders::{
        self, card_links,
        failed_charges::{FailedCharge, FailedCharges},
        history::{OrderKey, PaidOrders, RecordOutcome},
    },
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{
    cards::{Chargeback, DeclineReason},
    error::Result,
    ids::is_registered,
};
use order_model::{Event, EventKind, Fault, Incident, Line, LineIndex, LineState, Money, Order, Party, Payment};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use total_limit::CheckUnpaidWins;

/// The share of the limit for new bidders that an order must be worth to count towards lifting it.
const MIN_CREDIT_BPS: u32 = 200;
/// The share of a buyer's default exposure limit that is worth about as much, for a currency without that limit.
const UNLISTED_MIN_RATED_BPS: u32 = 20;
/// The share of that limit, or of a higher price, up to which shipping is never unusual.
const USUAL_SHIPPING_BPS: u32 = 1_000;
/// How often a stop is compared with its order. A restore of the seller's shard can lose the job that would end it.
const RECHECK_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    chargebacks::register(registry);
    registry.operation::<SyncBuyer>().job::<SyncBuyer>();
    registry.operation::<CheckUnpaidWins>().job::<CheckUnpaidWins>();
}

fn key_of(order: &Order) -> OrderKey {
    OrderKey {
        seller: order.seller.clone(),
        order: order.id,
    }
}

fn new_bidder_limit(cx: &Context, currency: Currency) -> Option<Money> {
    let mut limits = cx.options.new_bidder_limits.iter();
    limits.find_map(|(listed, limit)| (*listed == currency).then_some(Money::new(*limit)))
}

fn awaits_buyer(line: &Line) -> bool {
    line.is_binding() && line.state().is_unpaid() && line.limit_hold.is_none()
}

/// Any further win of this buyer would wait too, and cost its seller a sale.
fn awaits_buyers_limit(line: &Line) -> bool {
    line.offer == 1 && line.awaits_limit() == Some(Party::Buyer) && is_registered(&line.buyer)
}

/// Whether a win counts against the limit for new bidders. The buyer's own report of a payment does not end that.
fn is_outstanding(line: &Line) -> bool {
    let state = line.undisputed_state();
    line.is_binding() && (state.is_unpaid() || state == LineState::PaymentReported)
}

fn was_declined(line: &Line) -> bool {
    line.decline_reason
        .is_some_and(|reason| matches!(reason, DeclineReason::Declined | DeclineReason::AuthenticationRequired))
}

fn is_charged_back(payment: &Payment) -> bool {
    payment.chargeback == Some(Chargeback::Lost)
}

fn strike(order: &Order, line: &Line, at_ms: u64) -> RecordOutcome {
    RecordOutcome {
        bidder: line.buyer.clone(),
        order: key_of(order),
        unpaid: Some(line.auction.clone()),
        at_ms,
        won_ms: (!order.is_v1()).then_some(line.created_ms),
        is_chargeback: false,
    }
}

/// The strikes for the wins that an event has ended unpaid through their buyer's fault.
#[must_use]
pub fn outcomes(order: &Order, event: &Event) -> Vec<RecordOutcome> {
    let incident = Incident::Canceled {
        has_failed_charge: false,
    };
    let is_struck = |at: &&LineIndex| event.kind == EventKind::Canceled && order.fault(**at, incident) == Fault::Buyer;
    let struck = event.lines.iter().filter(is_struck);
    struck.map(|at| strike(order, &order.lines[*at], event.at_ms)).collect()
}

/// The credit for an order that was paid at `at_ms`.
fn credit(order: &Order, buyer: &Id, at_ms: u64) -> RecordOutcome {
    RecordOutcome {
        bidder: buyer.clone(),
        order: key_of(order),
        unpaid: None,
        at_ms,
        won_ms: None,
        is_chargeback: false,
    }
}

/// The prices that the buyer has paid and not got back. A lost chargeback voids the whole order.
pub(super) fn kept_amount(order: &Order) -> Money {
    if order.payments.iter().any(is_charged_back) {
        return Money::ZERO;
    }
    let paid = order.lines.iter().filter(|line| line.undisputed_state().is_paid());
    let kept: Money = paid.map(|line| line.price.excess_over(line.refunded())).sum();
    kept.excess_over(order.payments.iter().map(Payment::refunded_outside).sum())
}

/// A currency without a limit has no known value, so it cannot lift the limits of the others.
fn is_large_enough(cx: &Context, order: &Order) -> bool {
    let kept = kept_amount(order);
    let reaches = |limit: Money| kept >= limit.share(MIN_CREDIT_BPS);
    let limit = new_bidder_limit(cx, order.currency);
    !kept.is_zero() && limit.map_or(cx.options.new_bidder_limits.is_empty(), reaches)
}

/// The prices that an order needs for its rating to count: those that earn its buyer credit.
pub(super) fn min_rated_amount(cx: &Context, currency: Currency) -> Money {
    match new_bidder_limit(cx, currency) {
        Some(limit) => limit.share(MIN_CREDIT_BPS),
        None if cx.options.new_bidder_limits.is_empty() => Money::ZERO,
        None => Money::new(CurrencyLimits::default_for(currency).buyer_base).share(UNLISTED_MIN_RATED_BPS),
    }
}

/// Whether an order counts towards lifting its buyer's limit.
async fn earns_credit(cx: &Context, order: &Order, buyer: &Id) -> Result<bool> {
    Ok(is_large_enough(cx, order) && !card_links::linked_accounts(cx, buyer).await?.contains(&order.seller))
}

/// The credits that the payments in an order's history have earned, and that still stand.
#[erased::boxed]
pub async fn credits(cx: &Context, order: &Order, history: &[Event]) -> Result<Vec<RecordOutcome>> {
    let mut credits: Vec<RecordOutcome> = Vec::new();
    for event in history.iter().filter(|event| event.kind == EventKind::Paid) {
        for buyer in event.lines.iter().map(|at| &order.lines[*at].buyer) {
            if credits.iter().all(|known| known.bidder != *buyer) && earns_credit(cx, order, buyer).await? {
                credits.push(credit(order, buyer, event.at_ms));
            }
        }
    }
    Ok(credits)
}

/// Whether shipping takes an unpaid lot far above what a new bidder may bid. A bid is consent to its price and to usual
/// shipping, so the buyer must start such a payment.
pub(super) fn has_unusual_shipping(cx: &Context, order: &Order) -> bool {
    let Some(limit) = new_bidder_limit(cx, order.currency) else {
        return false;
    };
    order.lines.iter().filter(|line| line.is_payable()).any(|line| {
        let shipping = line.terms.base_fee.max(line.terms.additional_fee);
        line.price + shipping > limit && shipping > limit.max(line.price).share(USUAL_SHIPPING_BPS)
    })
}

/// Stops the bids of a line's buyer until it is paid or has ended.
pub fn stop_bids(tx: &mut Transaction<'_>, order: &Order, at: LineIndex) -> Result<()> {
    let (cx, line) = (tx.context(), &order.lines[at]);
    // A guest's token lasts for weeks, and no guest is charged automatically.
    if cx.ports.payments.charges().is_none() || !is_registered(&line.buyer) {
        return Ok(());
    }
    tx.schedule(&SyncBuyer {
        failed: Some(at),
        ..SyncBuyer::new(order, &line.buyer, tx.now_ms())
    })
}

/// Schedules what the change of an order from `old` to `order` means for its buyer, beyond [`outcomes`].
pub(super) fn track(tx: &mut Transaction<'_>, old: &Order, order: &Order) -> Result<()> {
    let (cx, now_ms) = (tx.context(), tx.now_ms());
    let buyers: BTreeSet<&Id> = order.lines.iter().map(|line| &line.buyer).collect();
    let (kept_before, kept) = (kept_amount(old), kept_amount(order));
    let mut is_changed = kept != kept_before;
    for at in old.line_indexes() {
        let (before, line) = (&old.lines[at], &order.lines[at]);
        is_changed |= awaits_buyer(before) && !awaits_buyer(line) && cx.ports.payments.charges().is_some();
        is_changed |= is_outstanding(before) && !is_outstanding(line) && new_bidder_limit(cx, order.currency).is_some();
        is_changed |= awaits_buyers_limit(before) != awaits_buyers_limit(line);
        let is_released = before.limit_hold.is_some() && awaits_buyer(line);
        if was_declined(line) && (is_released || !was_declined(before)) {
            stop_bids(tx, order, at)?;
        }
    }
    if !is_changed {
        return parcels::track(tx, old, order);
    }
    buyers.into_iter().try_for_each(|buyer| {
        tx.schedule(&SyncBuyer {
            claim: claim_of(cx, order).filter(|claim| claim.exposure.user == *buyer),
            ..SyncBuyer::new(order, buyer, now_ms)
        })
    })
}

fn claim_of(cx: &Context, order: &Order) -> Option<SyncBuyerClaim> {
    (cx.balance_policy().is_some() && !order.payments.is_empty()).then(|| SyncBuyerClaim::of(order))
}

/// Whether [`track`] has scheduled a job that also updates the buyer's exposure.
pub(super) fn syncs_claim(tx: &Transaction<'_>, order: &Order) -> bool {
    claim_of(tx.context(), order).is_some() && tx.has_scheduled(&job_with_claim(order))
}

/// The job that updates a buyer's exposure together with their record, in place of a [`SyncBuyerClaim`].
#[must_use]
pub fn job_with_claim(order: &Order) -> impl Job + use<> {
    let claim = SyncBuyerClaim::of(order);
    SyncBuyer {
        claim: Some(claim.clone()),
        ..SyncBuyer::new(order, &claim.exposure.user, 0)
    }
}

/// Makes a buyer's credit, unpaid wins, failed charges and inbox agree with one order.
#[derive(Clone, Serialize, Deserialize)]
struct SyncBuyer {
    buyer: Id,
    order: OrderKey,
    /// A line whose charge has just failed.
    failed: Option<LineIndex>,
    /// When the order changed.
    at_ms: u64,
    /// The exposure to update in the same commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    claim: Option<SyncBuyerClaim>,
}

impl SyncBuyer {
    fn new(order: &Order, buyer: &Id, at_ms: u64) -> SyncBuyer {
        SyncBuyer {
            buyer: buyer.clone(),
            order: key_of(order),
            failed: None,
            at_ms,
            claim: None,
        }
    }

    /// Returns whether a failed charge of this order still stops the buyer.
    async fn sync_failed_charges(&self, tx: &mut Transaction<'_>, order: Option<&Order>) -> Result<bool> {
        let lines = order.map_or(&[][..], |order| &order.lines);
        let mut wins = FailedCharges::read(tx).await?.wins;
        wins.retain(|win| win.order == self.order);
        wins.extend(self.failed.and_then(|at| lines.get(at.0)).map(|line| FailedCharge {
            order: self.order.clone(),
            auction: line.auction.clone(),
            is_held: false,
        }));
        for line in lines {
            if awaits_buyers_limit(line) && line.buyer == self.buyer {
                wins.push(FailedCharge {
                    order: self.order.clone(),
                    auction: line.auction.clone(),
                    is_held: true,
                });
            }
        }
        let mut is_stopped = false;
        for win in wins {
            let position = lines.iter().rposition(|line| line.auction == win.auction);
            let incident = Incident::Canceled {
                has_failed_charge: true,
            };
            if let Some((order, at)) = order.zip(position)
                && !win.is_held
                && order.fault(LineIndex(at), incident) == Fault::Buyer
            {
                strike(order, &lines[at], lines[at].changed_ms).apply(tx).await?;
            }
            let is_listed = position.is_some_and(|at| match win.is_held {
                true => awaits_buyers_limit(&lines[at]),
                false => awaits_buyer(&lines[at]),
            });
            FailedCharges::read(tx).await?.set(tx, win, is_listed).await?;
            is_stopped |= is_listed;
        }
        Ok(is_stopped)
    }
}

#[erased::boxed]
impl Operation for SyncBuyer {
    const NAME: &'static str = "bidder.sync_order";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.buyer
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        // The order is read after the buyer's head, which is always rewritten, so an older read cannot commit later.
        tx.force_commit();
        let (cx, name) = (tx.context(), sortable(self.order.order));
        let order = cx.records.get::<Order>(&self.order.seller, &name).await?;
        let order = order.map(|stored| stored.value);
        let counts = match &order {
            Some(order) => earns_credit(cx, order, &self.buyer).await?,
            None => false,
        };
        PaidOrders::set(tx, &self.order, counts, self.at_ms).await?;
        total_limit::sync_order(tx, &self.order, order.as_ref()).await?;
        if let Some(claim) = &self.claim {
            claim.apply(tx).await?;
        }
        if let Some(order) = &order {
            Box::pin(parcels::sync(tx, order, None)).await?;
        }
        let was_stopped = !FailedCharges::read(tx).await?.wins.is_empty();
        let recheck = SyncBuyer {
            failed: None,
            claim: None,
            ..self.clone()
        };
        if self.sync_failed_charges(tx, order.as_ref()).await? {
            tx.schedule_at(&recheck, tx.now_ms() + RECHECK_MS)?;
        } else if was_stopped {
            tx.unschedule(&recheck);
        }
        Ok(())
    }
}

impl Job for SyncBuyer {
    const TYPE: &'static str = "bidder.sync_order";

    fn queue(&self) -> String {
        bidders::QUEUE.into()
    }

    fn key(&self) -> String {
        let failed = self.failed.map(|at| at.0.to_string()).unwrap_or_default();
        // A job without a claim must not replace one that has it.
        let claim = if self.claim.is_some() { "claim" } else { "" };
        format!(
            "{}.{}.{}.{failed}{claim}",
            self.order.seller, self.order.order, self.buyer
        )
    }
}

#[erased::boxed]
impl RunJob for SyncBuyer {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}
