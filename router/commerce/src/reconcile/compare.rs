//! The comparison of orders with the card processor's records. It does no I/O.

use auction::{Id, Money};
use commerce_orders::order_number;
use commerce_types::cards::{ChargeRecord, Chargeback};
use order_model::{Order, PaymentMethod, PaymentStatus, TransferKind};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// An amount for each currency.
pub(super) type CurrencyTotals = BTreeMap<String, i128>;

/// What a finding is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingKind {
    /// The processor has a charge that no order records.
    UnrecordedCharge,
    /// An order records a charge that the processor does not have.
    MissingCharge,
    /// The amount or the currency of a charge.
    Amount,
    /// The sum of a charge's refunds.
    Refund,
    /// What the seller has received from a charge.
    Payout,
    /// The state of a charge's chargeback.
    Chargeback,
    /// A seller's escrow balance.
    Ledger,
}

impl FindingKind {
    /// The kind's name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            FindingKind::UnrecordedCharge => "unrecorded_charge",
            FindingKind::MissingCharge => "missing_charge",
            FindingKind::Amount => "amount",
            FindingKind::Refund => "refund",
            FindingKind::Payout => "payout",
            FindingKind::Chargeback => "chargeback",
            FindingKind::Ledger => "ledger",
        }
    }
}

/// A difference, or a call to the processor that has not finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What it is about.
    pub kind: FindingKind,
    /// Whether a job will resolve it, so that it is no difference.
    pub is_in_flight: bool,
    /// The seller.
    pub seller: Id,
    /// The order number.
    pub order: Option<String>,
    /// The processor's id of the charge.
    pub charge: Option<String>,
    /// What differs, and what to do.
    pub explanation: String,
}

/// A payment that an order has received through the processor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReceivedPayment {
    /// The order that the charge names. `None` if it was adopted after a restore, and may name a lost one.
    order: Option<u64>,
    number: String,
    pub(super) hold: String,
}

/// The number of the first lot that a payment covers. A failed payment covers none.
fn number_of(order: &Order, payment: usize) -> Option<String> {
    let covered = order.lines.iter().find(|line| line.payment() == Some(payment));
    let line = covered.or(order.lines.first())?;
    Some(order_number(&line.auction, line.offer))
}

/// The order's payments that the processor received at or after a Unix time.
pub(super) fn received_payments(order: &Order, since_ms: u64) -> Vec<ReceivedPayment> {
    let received = order.payments.iter().enumerate().filter(|(_, payment)| {
        (payment.method, payment.status) == (PaymentMethod::Provider, PaymentStatus::Received)
            && payment.received_ms.unwrap_or(0) >= since_ms
    });
    let received = received.map(|(at, payment)| ReceivedPayment {
        order: (!payment.is_adopted).then_some(order.id),
        number: number_of(order, at).unwrap_or_default(),
        hold: payment.reference.clone(),
    });
    received.collect()
}

/// Checks that a payment's charge exists. [`compare_charge`] compares the details.
pub(super) fn compare_payment(
    seller: &Id,
    payment: &ReceivedPayment,
    charge: Option<&ChargeRecord>,
) -> Option<Finding> {
    let ReceivedPayment { order, number, hold } = payment;
    let is_found = charge.is_some_and(|charge| {
        charge.payment.seller == *seller && order.is_none_or(|order| order == charge.payment.order)
    });
    (!is_found).then(|| Finding {
        kind: FindingKind::MissingCharge,
        is_in_flight: false,
        seller: seller.clone(),
        order: Some(number.clone()),
        charge: Some(hold.clone()),
        explanation: format!(
            "Order {number} is recorded as paid by {hold}, but the processor has no such charge for it. Check that the \
             secret key belongs to the account that took the payment, and have the seller hold the parcel until then."
        ),
    })
}

/// Compares a charge with the order that it names, which may not exist.
pub(super) fn compare_charge(charge: &ChargeRecord, order: Option<&Order>) -> Vec<Finding> {
    let payment = order.and_then(|order| order.payment_with_hold(&charge.hold));
    let mut findings = ChargeFindings {
        charge,
        number: order.and_then(|order| number_of(order, payment.unwrap_or(charge.payment.payment))),
        list: Vec::new(),
    };
    match order.zip(payment) {
        Some((order, payment)) => findings.compare_recorded(order, payment),
        None => findings.explain_unrecorded(order),
    }
    findings.list
}

/// Collects the findings about one charge.
struct ChargeFindings<'a> {
    charge: &'a ChargeRecord,
    number: Option<String>,
    list: Vec<Finding>,
}

impl ChargeFindings<'_> {
    fn add(&mut self, kind: FindingKind, is_in_flight: bool, text: &str) {
        let (hold, seller) = (&self.charge.hold, &self.charge.payment.seller);
        let subject = match &self.number {
            Some(number) => format!("Order {number}, charge {hold}"),
            None => format!("Seller {seller}, charge {hold}"),
        };
        self.list.push(Finding {
            kind,
            is_in_flight,
            seller: seller.clone(),
            order: self.number.clone(),
            charge: Some(hold.clone()),
            explanation: format!("{subject}: {text}"),
        });
    }

    fn money(&self, amount: Money) -> String {
        minor_units(amount.into(), self.charge.currency.as_str())
    }

    fn explain_unrecorded(&mut self, order: Option<&Order>) {
        let (charge, kind) = (self.charge, FindingKind::UnrecordedCharge);
        let amount = self.money(charge.amount);
        if order.is_some_and(|order| order.pending_authorizations().contains(&charge.payment.payment)) {
            return self.add(
                kind,
                true,
                &format!("{amount} were charged, which the order has yet to record."),
            );
        }
        if charge.is_returned() && charge.paid_out == 0 {
            return;
        }
        let cause = match order {
            Some(_) => "the order does not record that, so the buyer may pay twice",
            None => "the order does not exist",
        };
        let advice = match charge.paid_out {
            0 => "Refund the charge in the processor's dashboard.",
            _ => "The seller was paid from it. If the sale did not complete, refund it and reverse its transfers.",
        };
        let text = format!("{amount} were charged, but {cause}. {advice}");
        self.add(kind, false, &text);
    }

    fn compare_recorded(&mut self, order: &Order, payment: usize) {
        let (charge, expected) = (self.charge, order.expected_at_provider(payment));
        if (charge.amount, charge.currency) != (expected.amount, order.currency) {
            let (actual, recorded) = (self.money(charge.amount), expected.amount.into());
            let recorded = minor_units(recorded, order.currency.as_str());
            let text = format!(
                "the processor charged {actual}, but the order records {recorded}. Settle the difference with the \
                 buyer, and report this as a bug."
            );
            self.add(FindingKind::Amount, false, &text);
        }
        self.compare_refunds(expected.refunded, self.pending(order, TransferKind::Refund));
        let [payouts, reversals] = [TransferKind::Payout, TransferKind::Reversal].map(|kind| self.pending(order, kind));
        self.compare_payouts(expected.paid_out, payouts, reversals);
        if charge.chargeback != expected.chargeback {
            let [actual, recorded] = [charge.chargeback, expected.chargeback].map(describe_chargeback);
            let text = format!(
                "the processor has {actual}, but the order records {recorded}. Check the webhook endpoint, and resend \
                 the dispute's last event from the processor's dashboard."
            );
            self.add(FindingKind::Chargeback, false, &text);
        }
    }

    /// What the unfinished transfers of one kind will move.
    fn pending(&self, order: &Order, kind: TransferKind) -> Money {
        let own = order.transfers.iter().filter(|made| made.hold == self.charge.hold);
        let pending = own.filter(|made| made.kind == kind && !made.is_done);
        match kind {
            TransferKind::Refund => pending.map(|made| made.amount).sum(),
            _ => pending.map(|made| made.amount - made.commission).sum(),
        }
    }

    fn compare_refunds(&mut self, recorded: Money, pending: Money) {
        let actual = self.charge.refunded;
        let advice = if actual < recorded {
            "A refund has failed at the bank. Return the rest to the buyer in another way."
        } else if actual > recorded + pending {
            "It was refunded outside Rushroom, or before a restore. Settle the order so that the seller is not paid \
             that part."
        } else {
            if pending > 0 {
                let text = format!("a refund of {} has not finished.", self.money(pending));
                self.add(FindingKind::Refund, true, &text);
            }
            return;
        };
        let (actual, recorded) = (self.money(actual), self.money(recorded));
        let text = format!("the processor has refunded {actual}, but the order records {recorded}. {advice}");
        self.add(FindingKind::Refund, false, &text);
    }

    fn compare_payouts(&mut self, recorded: Money, payouts: Money, reversals: Money) {
        let actual = self.charge.paid_out;
        let advice = if actual + reversals < recorded {
            "A transfer was reversed outside Rushroom, or before a restore. If that was a mistake, transfer it again."
        } else if actual > recorded + payouts {
            "A transfer was made outside Rushroom, or before a restore. Reverse it unless the lot was delivered."
        } else {
            for (name, amount) in [("payout", payouts), ("payout reversal", reversals)] {
                if amount > 0 {
                    let text = format!("a {name} of {} has not finished.", self.money(amount));
                    self.add(FindingKind::Payout, true, &text);
                }
            }
            return;
        };
        let (actual, recorded) = (self.money(actual), self.money(recorded));
        let text = format!("the processor has paid the seller {actual}, but the order records {recorded}. {advice}");
        self.add(FindingKind::Payout, false, &text);
    }
}

pub(super) fn minor_units(amount: i128, currency: &str) -> String {
    format!("{amount} {currency} minor units")
}

fn describe_chargeback(chargeback: Option<Chargeback>) -> &'static str {
    match chargeback {
        None => "no chargeback",
        Some(Chargeback::Open) => "an open chargeback",
        Some(Chargeback::Won) => "a won chargeback",
        Some(Chargeback::Lost) => "a lost chargeback",
    }
}

/// Compares a seller's escrow balances with what their orders hold.
pub(super) fn compare_escrow(seller: &Id, ledger: &CurrencyTotals, orders: &CurrencyTotals) -> Vec<Finding> {
    let currencies: BTreeSet<&String> = ledger.keys().chain(orders.keys()).collect();
    let compare = |currency: &String| {
        let amounts = [ledger, orders].map(|totals| totals.get(currency).copied().unwrap_or(0));
        let [balance, held] = amounts.map(|amount| minor_units(amount, currency));
        (balance != held).then(|| Finding {
            kind: FindingKind::Ledger,
            is_in_flight: false,
            seller: seller.clone(),
            order: None,
            charge: None,
            explanation: format!(
                "Seller {seller}: the ledger's escrow balance is {balance}, but the orders hold {held}. Payouts follow \
                 the orders. Keep a backup of the seller's shard, and report this as a bug."
            ),
        })
    };
    currencies.into_iter().filter_map(compare).collect()
}
