//! What an order could still cost the operator, and the running sums of that over one user's orders.
//!
//! Like a ledger position, a [`Claim`] is derived from the order's state, so no rule has to maintain it.

use super::flow::Flow;
use crate::state::{Line, LineIndex, LineState, Money, Order, Party, Payment, PaymentIndex, PayoutState, is_default};
use commerce_types::activity::Chargeback;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Claims settle in this many steps per window, which bounds the size of [`ClaimSums`].
const BUCKETS_PER_WINDOW: u64 = 120;

/// What the site assumes about charges in one currency.
#[derive(Clone, Copy, Debug, Default)]
pub struct RiskTerms {
    /// How long after a charge its buyer can take it back.
    pub window_ms: u64,
    /// The provider's fee as a share of a charge, in hundredths of a percent.
    pub fee_bps: u32,
    /// The fixed part of that fee.
    pub fixed_fee: Money,
    /// The provider's fee for a chargeback.
    pub dispute_fee: Money,
}

impl RiskTerms {
    /// When a charge that was paid at this Unix time settles.
    #[must_use]
    pub fn settles_ms(&self, paid_ms: u64) -> u64 {
        let bucket_ms = (self.window_ms / BUCKETS_PER_WINDOW).max(1);
        (paid_ms + self.window_ms).next_multiple_of(bucket_ms)
    }

    /// The estimate of the provider's fee for a charge.
    #[must_use]
    pub fn charge_fee(&self, amount: Money) -> Money {
        amount.share(self.fee_bps) + self.fixed_fee
    }

    /// What a new charge adds to a party's exposure. The operator holds the seller's money until a payout, so the
    /// seller's part is only the fees.
    #[must_use]
    pub fn cost_of_charge(&self, party: Party, amount: Money) -> Money {
        let fees = self.charge_fee(amount) + self.dispute_fee;
        match party {
            Party::Seller => fees,
            Party::Buyer => amount + fees,
        }
    }
}

/// One order's part of a user's exposure. Its JSON is a stored format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Claim {
    /// What counts until the order changes.
    #[serde(skip_serializing_if = "is_default")]
    pub lasting: Money,
    /// What counts until `settles_ms`.
    #[serde(skip_serializing_if = "is_default")]
    pub expiring: Money,
    /// For a seller: the part of those two that is the fees of chargebacks which have not happened.
    #[serde(skip_serializing_if = "is_default")]
    pub dispute_fees: Money,
    /// What the buyer has paid and not got back. It is settled volume from `settles_ms` on.
    #[serde(skip_serializing_if = "is_default")]
    pub volume: Money,
    /// `None` while nothing is paid, or a paid lot is undelivered or disputed.
    #[serde(skip_serializing_if = "is_default")]
    pub settles_ms: Option<u64>,
    /// The total of the lots whose charge waits for this user's limit.
    #[serde(skip_serializing_if = "is_default")]
    pub held: Money,
}

impl Claim {
    /// Whether the order's charges can no longer be taken back.
    #[must_use]
    pub fn is_settled(&self, now_ms: u64) -> bool {
        self.settles_ms.is_some_and(|settles_ms| settles_ms <= now_ms)
    }

    fn note_dispute_fee(&mut self, party: Party, terms: &RiskTerms) {
        if party == Party::Seller {
            self.dispute_fees += terms.dispute_fee;
        }
    }

    fn add_received(&mut self, order: &Order, at: PaymentIndex, party: Party, terms: &RiskTerms) {
        let payment = &order.payments[at];
        let flows = order.flows_of_payment(at);
        let sum = |part: fn(&Flow) -> Money| flows.iter().map(part).sum::<Money>();
        let contested = payment.withdrawn(Chargeback::Open) + payment.withdrawn(Chargeback::Won);
        let returned = sum(|flow| flow.refunded + flow.refunded_by_hand) + payment.returned_outside();
        let unreturned = payment.amount.excess_over(returned + contested);
        let refunding = sum(|flow| flow.refunding).min(unreturned);
        let kept = unreturned - refunding;
        self.volume += kept;
        let withdrawn = contested + payment.withdrawn(Chargeback::Lost);
        // A bank can also take back a charge that was refunded. The buyer gets that money, so it counts for them.
        let disputable = match party {
            Party::Seller => unreturned,
            Party::Buyer => payment.amount.excess_over(withdrawn),
        };
        if !disputable.is_zero() && payment.dispute_fees().is_zero() {
            self.expiring += terms.dispute_fee;
            self.note_dispute_fee(party, terms);
        } else if !withdrawn.is_zero() && payment.dispute_fees().is_zero() && payment.facts.fee.is_none() {
            // The provider reports no fees, so nothing has replaced the estimate.
            self.expiring += terms.dispute_fee;
        }
        // A buyer keeps the estimate, so that reading the real fee costs no commit in their partition.
        if party == Party::Buyer || payment.facts.fee.is_none() {
            self.expiring += terms.charge_fee(payment.amount);
        }
        match party {
            // The provider's balance already shows what has left through the provider.
            Party::Seller => {
                // Tax is no cover for a loss, and is no longer owed after one.
                self.expiring += kept.excess_over(sum(|flow| flow.tax));
                self.lasting += refunding + sum(|flow| flow.paying + flow.paid_by_hand + flow.refunded_by_hand);
            }
            Party::Buyer => {
                self.expiring += disputable;
                self.lasting += withdrawn + payment.dispute_fees();
            }
        }
    }
}

/// A payout from the balance is no reason to stay unsettled, because it may be waiting for this very claim to settle.
fn is_unfinished(line: &Line) -> bool {
    matches!(line.state(), LineState::Paid | LineState::Shipped | LineState::Disputed)
        || line.open_return().is_some()
        || line.payout == PayoutState::AwaitsConfirmation
        || (line.terms.earnings.is_none() && line.payout.is_waiting())
}

impl Order {
    /// Whether limits apply to its charges. An order from before the site had limits keeps its terms.
    #[must_use]
    pub fn has_limits(&self) -> bool {
        self.lines.iter().any(|line| line.terms.earnings.is_some())
    }

    /// The end of an inquiry may never be reported, so one stops counting once staff release or refund the lot.
    fn awaits_bank(&self, at: LineIndex) -> bool {
        let line = &self.lines[at];
        if line.is_inquiry_waived || line.state().is_ended() {
            self.payments_for(at).any(Payment::has_blocking_chargeback)
        } else {
            self.has_open_chargeback(at)
        }
    }

    /// Its claim on one party. Of the pending charges, those in `admitted` count.
    ///
    /// An order that `was_settled` stays so, or an accomplice could reopen old sales to have them refunded. An order
    /// without limits settles as soon as it is finished, which gives an upgraded site's users credit for their history.
    #[must_use]
    pub fn claim(&self, party: Party, terms: RiskTerms, admitted: &[PaymentIndex], was_settled: bool) -> Claim {
        let terms = if self.has_limits() { terms } else { RiskTerms::default() };
        let mut claim = Claim::default();
        let received = self.payments_where(|payment| payment.hold().is_some());
        for at in &received {
            claim.add_received(self, *at, party, &terms);
        }
        let pending = self.pending_authorizations();
        for at in pending.iter().filter(|at| admitted.contains(at)) {
            claim.lasting += terms.cost_of_charge(party, self.payments[*at].amount);
            claim.note_dispute_fee(party, &terms);
        }
        let held = self.lines.iter().filter(|line| line.awaits_limit() == Some(party));
        claim.held = held.map(Line::total).sum();
        let is_open = |at: LineIndex| is_unfinished(&self.lines[at]) || self.awaits_bank(at);
        if !was_settled && self.line_indexes().any(is_open) {
            claim.lasting += std::mem::take(&mut claim.expiring);
            claim.volume = Money::ZERO;
            return claim;
        }
        let paid_ms = received.iter().map(|at| self.payments[*at].received_ms.unwrap_or(0));
        claim.settles_ms = paid_ms.max().map(|last_ms| terms.settles_ms(last_ms));
        claim
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Bucket {
    expiring: Money,
    dispute_fees: Money,
    volume: Money,
}

/// The sums of one user's claims in one currency. Its JSON is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClaimSums {
    lasting: Money,
    held: Money,
    /// Of the claims that are in no bucket.
    dispute_fees: Money,
    /// By the time at which they settle, which is after `folded_ms`.
    buckets: BTreeMap<u64, Bucket>,
    /// The volume of the claims that settled up to `folded_ms`.
    folded: Money,
    /// It never falls, so a leader whose clock is behind still finds each claim.
    folded_ms: u64,
}

impl ClaimSums {
    /// Replaces the claim that was last counted for an order.
    pub fn replace(&mut self, old: &Claim, new: &Claim, now_ms: u64) {
        self.lasting = self.lasting.excess_over(old.lasting) + new.lasting;
        self.held = self.held.excess_over(old.held) + new.held;
        self.change_bucket(old, Money::excess_over);
        self.change_bucket(new, std::ops::Add::add);
        self.buckets.retain(|_, bucket| *bucket != Bucket::default());
        while let Some(first) = self.buckets.first_entry().filter(|first| *first.key() <= now_ms) {
            self.folded_ms = *first.key();
            self.folded += first.remove().volume;
        }
    }

    fn change_bucket(&mut self, claim: &Claim, change: fn(Money, Money) -> Money) {
        match claim.settles_ms {
            None => self.dispute_fees = change(self.dispute_fees, claim.dispute_fees),
            Some(settles_ms) if settles_ms <= self.folded_ms => self.folded = change(self.folded, claim.volume),
            Some(settles_ms) => {
                let bucket = self.buckets.entry(settles_ms).or_default();
                bucket.expiring = change(bucket.expiring, claim.expiring);
                bucket.dispute_fees = change(bucket.dispute_fees, claim.dispute_fees);
                bucket.volume = change(bucket.volume, claim.volume);
            }
        }
    }

    /// The sum of the claims that still count.
    #[must_use]
    pub fn unsettled(&self, now_ms: u64) -> Money {
        let later = self.buckets.range(now_ms + 1..);
        self.lasting + later.map(|(_, bucket)| bucket.expiring).sum::<Money>()
    }

    /// The part of [`ClaimSums::unsettled`] that is [`Claim::dispute_fees`].
    #[must_use]
    pub fn dispute_fees(&self, now_ms: u64) -> Money {
        let later = self.buckets.range(now_ms + 1..);
        self.dispute_fees + later.map(|(_, bucket)| bucket.dispute_fees).sum::<Money>()
    }

    /// What buyers have paid and can no longer take back.
    #[must_use]
    pub fn settled_volume(&self, now_ms: u64) -> Money {
        let earlier = self.buckets.range(..=now_ms);
        self.folded + earlier.map(|(_, bucket)| bucket.volume).sum::<Money>()
    }

    /// The total of the lots whose charge waits for the user's limit.
    #[must_use]
    pub fn held(&self) -> Money {
        self.held
    }

    /// When more claims settle.
    #[must_use]
    pub fn next_settlement_ms(&self, now_ms: u64) -> Option<u64> {
        self.buckets
            .range(now_ms + 1..)
            .next()
            .map(|(settles_ms, _)| *settles_ms)
    }
}
