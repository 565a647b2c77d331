//! A line: one lot of an order.

use super::{
    amount::Money,
    index::{LineIndex, ParcelIndex, PaymentIndex, indexed_by},
    is_default,
    limit_hold::{LimitHold, Party},
    progress::{CancelReason, Deadline, EarlierCharge, LineState, PayoutState, Progress, Stage},
    tax::LineTax,
    terms::SaleTerms,
    withdrawal::Withdrawal,
};
use auction::{AuctionId, Id};
use commerce_types::{cards::DeclineReason, error::Error};
use serde::{Deserialize, Serialize};

/// The crediting of a line's entitlement to its seller's balance. Its amount is that of the line's repayments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Earning {
    /// Unix time.
    pub credited_ms: u64,
    /// The part that repaid a debt then.
    #[serde(default, skip_serializing_if = "is_default")]
    pub debt_repaid: Money,
}

/// An amount that one payment contributes to a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Funding {
    /// The payment.
    pub payment: PaymentIndex,
    /// The amount.
    pub amount: Money,
    /// The part of it that is tax.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tax: Money,
    /// The part of it that partial refunds return.
    #[serde(default, skip_serializing_if = "is_default")]
    pub refunded: Money,
    /// How much of its refunds need not be recovered from the seller first: an operator has agreed to advance it, or
    /// the seller's later payouts have repaid it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub advance: Money,
    /// The part that the buyer was granted only because of a lost chargeback. It lasts as long as that decision.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bank_granted: Money,
    /// When the site advances the line's unfinished refunds at the latest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub refund_by_ms: Option<u64>,
    /// A reversal has overdrawn the seller's account, or may have, and so does not pay for the refunds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_withheld: bool,
    /// The line's unfinished refunds exceed the seller's limit, so they have no deadline and only staff advance them.
    /// Only for a lot with the per-order terms.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_beyond_limit: bool,
}

impl Funding {
    /// An amount of which nothing has been refunded.
    #[must_use]
    pub fn new(payment: PaymentIndex, amount: Money) -> Funding {
        Funding {
            payment,
            amount,
            tax: Money::ZERO,
            refunded: Money::ZERO,
            advance: Money::ZERO,
            bank_granted: Money::ZERO,
            refund_by_ms: None,
            is_withheld: false,
            is_beyond_limit: false,
        }
    }

    /// What is left after partial refunds.
    #[must_use]
    pub fn remainder(&self) -> Money {
        self.amount - self.refunded
    }
}

/// One lot of an order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The lot.
    pub auction: AuctionId,
    /// 1 for the winner, and one more for each further offer of this auction.
    pub offer: u32,
    /// The start of the auction's closing hash, in hex.
    pub closing_hash: String,
    /// The lot's title.
    pub title: String,
    /// The lot's number in its show.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lot_number: Option<u32>,
    /// The seller's own lot number, which people see instead of `lot_number`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lot_label: Option<String>,
    /// The bidder. The lines of one order belong to one account, or to guests that it has claimed.
    pub buyer: Id,
    /// The price.
    pub price: Money,
    /// The frozen terms.
    pub terms: SaleTerms,
    /// An index into the order's rate tables. `None` if its shipping fees are the same everywhere.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rate_table: Option<usize>,
    /// When the auction closed.
    pub created_ms: u64,
    /// Its stage and its dispute.
    #[serde(flatten)]
    pub progress: Progress,
    /// Its share of the shipping fee. 0 before checkout or payment.
    pub shipping_fee: Money,
    /// Whether that share is its parcel's base fee.
    pub has_base_fee: bool,
    /// The tax on its sale.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tax: LineTax,
    /// Its parcel, from checkout on.
    pub parcel: Option<ParcelIndex>,
    /// The payments that cover its total, which may be only reported or in progress. The first is its own. Any other
    /// brings the base fee of a refunded lot.
    pub funding: Vec<Funding>,
    /// The payment deadline.
    #[serde(flatten)]
    pub deadline: Deadline,
    /// When a checkout last raised the amount due for this lot.
    #[serde(default, skip_serializing_if = "is_default")]
    pub amount_raised_ms: Option<u64>,
    /// When the buyer had the lot.
    #[serde(default, skip_serializing_if = "is_default")]
    pub delivered_ms: Option<u64>,
    /// When the withdrawal period begins. It can follow a delivery that only the seller has confirmed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub withdrawal_from_ms: Option<u64>,
    /// The buyer's latest withdrawal.
    #[serde(default, skip_serializing_if = "is_default")]
    pub withdrawal: Option<Withdrawal>,
    /// The progress of its payout.
    #[serde(flatten)]
    pub payout: PayoutState,
    /// Set once it is credited to the seller's balance. `payout` is then `Idle` until a batch covers it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earning: Option<Earning>,
    /// Why its last card payment failed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub decline_reason: Option<DeclineReason>,
    /// While it is unpaid: the buyer was charged for this lot before a restore.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earlier_charge: Option<EarlierCharge>,
    /// Its last charge was withdrawn because of an exposure limit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub limit_hold: Option<LimitHold>,
    /// Whether the lot has since been offered to another bidder.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_replaced: bool,
    /// The time of its last event after its creation, or 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub changed_ms: u64,
    /// The seller's fee for its payment. A refund does not return it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub processing_fee: Money,
    /// The platform or the seller has kept the buyer from paying, so the buyer earns no strike.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_excused: bool,
    /// The buyer is not charged until the seller can receive payouts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub awaits_payout_account: bool,
    /// A chargeback ended its sale before it shipped.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_ended_unshipped: bool,
    /// The partial refund that the seller offers, to settle its dispute.
    #[serde(default, skip_serializing_if = "is_default")]
    pub refund_offer: Option<Money>,
    /// An operator lets its payout go ahead during the open inquiry.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_inquiry_waived: bool,
}

indexed_by!(Line, LineIndex);

impl Line {
    /// A lot that has just been won or offered, without a deadline.
    #[must_use]
    pub fn new(auction: AuctionId, offer: u32, buyer: Id, price: Money, terms: SaleTerms) -> Line {
        Line {
            auction,
            offer,
            closing_hash: String::new(),
            title: String::new(),
            lot_number: None,
            lot_label: None,
            buyer,
            price,
            terms,
            rate_table: None,
            created_ms: 0,
            progress: Progress {
                stage: Stage::AwaitingCheckout,
                dispute: None,
            },
            shipping_fee: Money::ZERO,
            has_base_fee: false,
            tax: LineTax::default(),
            parcel: None,
            funding: Vec::new(),
            deadline: Deadline::None,
            amount_raised_ms: None,
            delivered_ms: None,
            withdrawal_from_ms: None,
            withdrawal: None,
            payout: PayoutState::Idle,
            earning: None,
            decline_reason: None,
            earlier_charge: None,
            limit_hold: None,
            is_replaced: false,
            changed_ms: 0,
            processing_fee: Money::ZERO,
            is_excused: false,
            awaits_payout_account: false,
            has_ended_unshipped: false,
            refund_offer: None,
            is_inquiry_waived: false,
        }
    }

    /// The state.
    #[must_use]
    pub fn state(&self) -> LineState {
        match self.progress.dispute {
            Some(_) => LineState::Disputed,
            None => self.undisputed_state(),
        }
    }

    /// The state, looking through a dispute.
    #[must_use]
    pub fn undisputed_state(&self) -> LineState {
        self.progress.stage.parts().0
    }

    /// The state for summaries: it looks through a dispute, and any sale that has ended is `Canceled`.
    #[must_use]
    pub fn coarse_state(&self) -> LineState {
        match self.undisputed_state() {
            state if state.is_ended() => LineState::Canceled,
            state => state,
        }
    }

    /// Why the sale ended, if that is known.
    #[must_use]
    pub fn cancel_reason(&self) -> Option<CancelReason> {
        self.progress.stage.parts().1
    }

    /// Whether the seller has been paid what the payment provider held.
    #[must_use]
    pub fn is_paid_out(&self) -> bool {
        self.payout == PayoutState::Made
    }

    /// Whether its money has gone to the seller or to their balance, and its fees to the operator.
    #[must_use]
    pub fn has_left_escrow(&self) -> bool {
        self.is_paid_out() || self.earning.is_some()
    }

    /// Whether it is credited to the seller's balance, and no batch has covered it yet.
    #[must_use]
    pub fn awaits_batch(&self) -> bool {
        self.earning.is_some() && !self.is_paid_out() && !self.undisputed_state().is_ended()
    }

    /// The price, the shipping fee and any tax that is added to them.
    #[must_use]
    pub fn total(&self) -> Money {
        self.price + self.shipping_fee + self.added_tax()
    }

    /// The sum of its partial refunds.
    #[must_use]
    pub fn refunded(&self) -> Money {
        self.funding.iter().map(|funding| funding.refunded).sum()
    }

    /// The operator's share, rounded down. A partial refund counts as a lower price.
    #[must_use]
    pub fn commission(&self) -> Money {
        let without_added_tax = |own: &Funding| own.refunded - self.if_added(own.refunded_tax());
        let refunded = self.funding.first().map_or(Money::ZERO, without_added_tax);
        let price = self.price.excess_over(refunded);
        let share = price.share(self.terms.commission_bps);
        share
            .max(self.terms.min_commission)
            .min(price)
            .min(self.max_commission().unwrap_or(price))
    }

    /// The line's own payment.
    #[must_use]
    pub fn payment(&self) -> Option<PaymentIndex> {
        self.funding.first().map(|funding| funding.payment)
    }

    /// Whether a payment can be started. It cannot while an authorization is in flight.
    #[must_use]
    pub fn is_payable(&self) -> bool {
        self.state().is_unpaid() && self.funding.is_empty()
    }

    /// The party whose exposure limit keeps it from being paid.
    #[must_use]
    pub fn awaits_limit(&self) -> Option<Party> {
        self.limit_hold.filter(|_| self.is_payable()).map(|hold| hold.party)
    }

    /// Fails with the cause while it waits for a limit.
    pub fn check_within_limits(&self) -> commerce_types::error::Result<()> {
        let Some(party) = self.awaits_limit() else {
            return Ok(());
        };
        Err(Error::WrongState(format!(
            "the payment exceeds the {}'s limit, and waits for the site's review; nothing has been charged",
            party.as_str()
        )))
    }

    /// Whether it is unpaid after its deadline.
    #[must_use]
    pub fn is_overdue(&self, now_ms: u64) -> bool {
        self.is_payable() && self.deadline.due_ms().is_some_and(|due_ms| due_ms <= now_ms)
    }

    /// Names this offer of this close. It differs if a restore makes the auction close again.
    #[must_use]
    pub fn key(&self) -> String {
        format!("{}.{}.{}", self.auction, self.offer, self.closing_hash)
    }

    /// Names this offer among the lots of one hold. It stays the same if a restore makes the auction close again, so
    /// the transfers of an adopted charge are found and not repeated.
    #[must_use]
    pub fn transfer_name(&self) -> String {
        format!("{}.{}", self.auction, self.offer)
    }
}
