//! The comparison of orders with the card processor's records. It does no I/O.

use super::advice::Advice;
use auction::{Id, Money};
use commerce_orders::{
    order_number,
    provider::{PENDING_REFUND_ADVICE, is_processing_refund, with_hidden_disputes},
};
use commerce_types::{
    activity::DisputeRecord,
    cards::{ChargeRecord, Chargeback},
};
use order_model::{Flow, LineIndex, Order, PaymentIndex, TransferKind, TransferStatus, ledger::Account};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A call that could have been made for this long is a difference.
const OLD_CALL_MS: u64 = 3_600_000;
/// The advice for whatever an order adopts by itself.
const NOT_YET_RECORDED: &str = "Open the order as an operator, which makes it record this. Do not repeat the step in \
    Rushroom, and check the webhook endpoint.";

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
    /// The processor's fees for a charge.
    Fee,
    /// A call that was refused, lacks the money, or has not succeeded for an hour.
    Stuck,
    /// A seller's balances.
    Ledger,
    /// A seller's account at the provider is overdrawn.
    NegativeBalance,
    /// The tax service's records of a payment, or the tax of a lost charge.
    Tax,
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
            FindingKind::Fee => "fee",
            FindingKind::Stuck => "stuck",
            FindingKind::Ledger => "ledger",
            FindingKind::NegativeBalance => "negative_balance",
            FindingKind::Tax => "tax",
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
    /// What to do.
    pub advice: Advice,
}

impl Finding {
    /// A difference that belongs to no order.
    pub(super) fn about_seller(seller: &Id, kind: FindingKind, advice: Advice, text: &str) -> Finding {
        Finding {
            kind,
            is_in_flight: false,
            seller: seller.clone(),
            order: None,
            charge: None,
            explanation: format!("Seller {seller}: {text}"),
            advice,
        }
    }
}

/// A payment that an order has received through the processor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReceivedPayment {
    /// The order that the charge names. `None` if it was adopted after a restore, and may name a lost one.
    order: Option<u64>,
    number: String,
    pub(super) hold: String,
    #[serde(default)]
    provider: Option<String>,
    #[serde(default)]
    is_order_open: bool,
}

impl ReceivedPayment {
    pub(super) fn belongs_to(&self, provider: &str) -> bool {
        self.provider.as_ref().is_none_or(|own| own == provider)
    }

    /// Reports a payment of a provider that is no longer configured, unless its order has finished.
    pub(super) fn stranded(&self, seller: &Id) -> Option<Finding> {
        let provider = self.provider.as_ref().filter(|_| self.is_order_open)?;
        Some(Finding {
            kind: FindingKind::Stuck,
            is_in_flight: false,
            seller: seller.clone(),
            order: Some(self.number.clone()),
            charge: Some(self.hold.clone()),
            explanation: format!(
                "Order {} was paid through {provider}. Its transfers wait until payments.provider is {provider} again.",
                self.number
            ),
            advice: Advice::Investigate,
        })
    }
}

/// Ignores the reason and the state of the evidence, which the older formats of orders lack.
fn have_same_outcomes(actual: &[DisputeRecord], recorded: &[DisputeRecord]) -> bool {
    let outcome = |dispute: &DisputeRecord| DisputeRecord {
        reason: String::new(),
        evidence_due_ms: None,
        has_evidence: false,
        ..dispute.clone()
    };
    actual.iter().map(outcome).eq(recorded.iter().map(outcome))
}

/// The number of the first lot that a payment covers. A failed payment covers none.
pub(super) fn number_of(order: &Order, payment: PaymentIndex) -> Option<String> {
    let covered = order.lines.iter().find(|line| line.payment() == Some(payment));
    let line = covered.or(order.lines.first())?;
    Some(order_number(&line.auction, line.offer))
}

/// The order's payments that the processor received at or after a Unix time.
pub(super) fn received_payments(order: &Order, since_ms: u64) -> Vec<ReceivedPayment> {
    let received = order.payments_where(|own| own.hold().is_some() && own.received_ms.unwrap_or(0) >= since_ms);
    let received = received.into_iter().map(|at| ReceivedPayment {
        order: (!order.payments[at].is_adopted).then_some(order.id),
        number: number_of(order, at).unwrap_or_default(),
        hold: order.payments[at].reference().into(),
        provider: order.payments[at].provider_name().map(String::from),
        is_order_open: order.is_open(),
    });
    received.collect()
}

/// Checks that a payment's charge exists. [`compare_charge`] compares the details.
pub(super) fn compare_payment(
    seller: &Id,
    payment: &ReceivedPayment,
    charge: Option<&ChargeRecord>,
) -> Option<Finding> {
    let ReceivedPayment {
        order, number, hold, ..
    } = payment;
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
        advice: Advice::Investigate,
    })
}

/// Compares a charge with the order that it names, which may not exist.
pub(super) fn compare_charge(charge: &ChargeRecord, order: Option<&Order>, now_ms: u64) -> Vec<Finding> {
    let payment = order.and_then(|order| order.payment_with_hold(&charge.hold));
    let mut findings = ChargeFindings {
        charge,
        number: order.and_then(|order| number_of(order, payment.unwrap_or(PaymentIndex(charge.payment.payment)))),
        list: Vec::new(),
    };
    match order.zip(payment) {
        Some((order, payment)) => {
            findings.compare_recorded(order, payment);
            findings.list_unfinished(order, now_ms);
            findings.list_unconfirmed(order, payment, now_ms);
        }
        None => findings.explain_unrecorded(order),
    }
    findings.list
}

/// Advice with its wording.
struct Remedy {
    advice: Advice,
    text: &'static str,
}

impl Remedy {
    fn for_unrecorded_change(order: &Order, payment: PaymentIndex) -> Remedy {
        let covered = order.lines.iter().find(|line| line.payment() == Some(payment));
        Remedy {
            advice: covered.map_or(Advice::Wait, |line| Advice::OpenOrder(line.into())),
            text: NOT_YET_RECORDED,
        }
    }
}

/// Collects the findings about one charge.
struct ChargeFindings<'a> {
    charge: &'a ChargeRecord,
    number: Option<String>,
    list: Vec<Finding>,
}

impl ChargeFindings<'_> {
    fn add_in_flight(&mut self, kind: FindingKind, text: &str) {
        self.list.push(Finding {
            is_in_flight: true,
            ..self.difference(kind, Advice::Wait, text)
        });
    }

    fn add(&mut self, kind: FindingKind, advice: Advice, text: &str) {
        self.list.push(self.difference(kind, advice, text));
    }

    fn difference(&self, kind: FindingKind, advice: Advice, text: &str) -> Finding {
        let hold = &self.charge.hold;
        let seller = &self.charge.payment.seller;
        let subject = match &self.number {
            Some(number) => format!("Order {number}, charge {hold}"),
            None => format!("Seller {seller}, charge {hold}"),
        };
        Finding {
            kind,
            is_in_flight: false,
            seller: seller.clone(),
            order: self.number.clone(),
            charge: Some(hold.clone()),
            explanation: format!("{subject}: {text}"),
            advice,
        }
    }

    fn money(&self, amount: Money) -> String {
        minor_units(amount.into(), self.charge.currency.as_str())
    }

    fn explain_unrecorded(&mut self, order: Option<&Order>) {
        let (charge, kind) = (self.charge, FindingKind::UnrecordedCharge);
        let amount = self.money(charge.amount);
        if order.is_some_and(|order| {
            order
                .pending_authorizations()
                .contains(&PaymentIndex(charge.payment.payment))
        }) {
            return self.add_in_flight(
                kind,
                &format!("{amount} were charged, which the order has yet to record."),
            );
        }
        if charge.is_returned() && charge.activity.paid_out() == 0 {
            return;
        }
        let cause = match order {
            Some(_) => "the order does not record that, so the buyer may pay twice",
            None => "the order does not exist",
        };
        let paid_out = charge.activity.paid_out();
        let steps = match paid_out {
            // A batch names no charge, so only the order could show that the seller was not paid.
            0 if order.is_none() => "Ask the seller about the sale. Refund the charge only if nothing has shipped.",
            0 => "Refund the charge in the processor's dashboard.",
            _ => "The seller was paid from it. If the sale did not complete, refund it and reverse its transfers.",
        };
        let advice = match paid_out {
            0 if order.is_some() => Advice::RefundCharge,
            _ => Advice::Investigate,
        };
        let text = format!("{amount} were charged, but {cause}. {steps}");
        self.add(kind, advice, &text);
    }

    fn compare_recorded(&mut self, order: &Order, at: PaymentIndex) {
        let (charge, payment, flows) = (self.charge, &order.payments[at], order.flows_of_payment(at));
        if (charge.amount, charge.currency) != (payment.amount.get(), order.currency) {
            let actual = self.money(charge.amount);
            let recorded = minor_units(payment.amount.into(), order.currency.as_str());
            let text = format!(
                "the processor charged {actual}, but the order records {recorded}. Settle the difference with the \
                 buyer, and report this as a bug."
            );
            self.add(FindingKind::Amount, Advice::Investigate, &text);
        }
        let remedy = &Remedy::for_unrecorded_change(order, at);
        let sum = |part: fn(&Flow) -> order_model::Money| flows.iter().map(|flow| part(flow).get()).sum::<Money>();
        let refunded = sum(|flow| flow.refunded) + payment.refunded_outside().get();
        let actual = with_hidden_disputes(charge.activity.clone(), payment);
        if !(refunded..=refunded + sum(|flow| flow.refunding)).contains(&actual.refunded()) {
            self.add_mismatch(FindingKind::Refund, "refunded", actual.refunded(), refunded, remedy);
        }
        let paid = sum(|flow| flow.paid).saturating_sub(sum(|flow| flow.reversed));
        let possible = paid.saturating_sub(sum(|flow| flow.reversing))..=paid + sum(|flow| flow.paying);
        if !possible.contains(&actual.paid_out()) {
            self.add_mismatch(FindingKind::Payout, "paid the seller", actual.paid_out(), paid, remedy);
        }
        let has_other_amounts = !order.is_v1() && !have_same_outcomes(&actual.disputes, &payment.facts.disputes);
        if actual.chargeback() != payment.chargeback || has_other_amounts {
            let [now, recorded] = [actual.chargeback(), payment.chargeback].map(describe_chargeback);
            let withdrawn = self.money(actual.withdrawn());
            let text = format!(
                "the processor has {now} and has withdrawn {withdrawn}, but the order records {recorded} with other \
                 details. {}",
                remedy.text
            );
            self.add(FindingKind::Chargeback, remedy.advice.clone(), &text);
        }
        match (actual.fee, payment.facts.fee) {
            _ if order.is_v1() => {}
            (_, None) => self.add_in_flight(FindingKind::Fee, "the order has yet to read the processor's fee."),
            (Some(fee), Some(recorded)) if recorded != fee => {
                self.add_mismatch(FindingKind::Fee, "taken a fee of", fee, recorded.get(), remedy);
            }
            _ => {}
        }
    }

    fn add_mismatch(&mut self, kind: FindingKind, verb: &str, actual: Money, recorded: Money, remedy: &Remedy) {
        let (actual, recorded) = (self.money(actual), self.money(recorded));
        let text = format!(
            "the processor has {verb} {actual}, but the order records {recorded}. {}",
            remedy.text
        );
        self.add(kind, remedy.advice.clone(), &text);
    }

    fn list_unconfirmed(&mut self, order: &Order, payment: PaymentIndex, now_ms: u64) {
        let lines = order.lines_where(|line| line.payment() == Some(payment));
        for at in lines
            .into_iter()
            .filter(|at| order.is_confirmation_overdue(*at, now_ms))
        {
            let text = format!(
                "the seller settled lot {} without shipping it, and the buyer has not confirmed it. Ask them, and take \
                 `confirm_delivery` or `refund`.",
                order.lines[at].auction
            );
            self.add(FindingKind::Stuck, Advice::Investigate, &text);
        }
    }

    /// Lists each unfinished transfer as in flight, or as a difference if it needs an operator.
    fn list_unfinished(&mut self, order: &Order, now_ms: u64) {
        let hold = &self.charge.hold;
        let ready = order.ready_transfers();
        for at in order.transfers_where(|made| made.hold == *hold && made.status.is_unfinished()) {
            let transfer = &order.transfers[at];
            let (kind, name) = match transfer.kind {
                TransferKind::Refund => (FindingKind::Refund, "refund"),
                TransferKind::Reversal => (FindingKind::Payout, "payout reversal"),
                _ => (FindingKind::Payout, "payout"),
            };
            let subject = format!("a {name} of {}", self.money(transfer.net().get()));
            if is_processing_refund(transfer, now_ms) {
                self.add_in_flight(kind, &format!("{subject} is being processed."));
                continue;
            }
            let is_old = ready.contains(&at) && transfer.requested_ms.is_some_and(|ms| ms + OLD_CALL_MS < now_ms);
            let is_unfunded = order.needs_funds(transfer.line) && order.refund_by_ms(transfer.line).is_none();
            let is_doubtful = transfer.status != TransferStatus::Pending && may_follow_late_win(order, transfer.line);
            let reason = transfer.refusal_reason.escape_debug();
            let problem = match (transfer.kind, transfer.status) {
                // The ledger shows it as the seller's debt.
                (TransferKind::Reversal, TransferStatus::Failed) => continue,
                _ if transfer.is_accepted() => format!("is pending at the provider. {PENDING_REFUND_ADVICE}"),
                _ if is_doubtful => {
                    "has not been made, and the lot's refund may only stand for a lost chargeback that \
                    was won later. Retry nothing unless the seller or the staff have granted that refund."
                        .into()
                }
                (TransferKind::Refund, TransferStatus::Refused | TransferStatus::Failed) => format!(
                    "was refused ({reason}). Take `retry_transfers` once the cause is gone, or take \
                     `confirm_refund`, which ends the retries, and then pay the buyer in another way."
                ),
                (TransferKind::Refund, _) if is_unfunded => {
                    "waits for money that the seller has withdrawn. It is made \
                    once their later payouts have repaid it. To pay it from your own money now, take `advance_refund`."
                        .into()
                }
                (_, TransferStatus::Refused) => format!(
                    "was refused ({reason}). Take `retry_transfers` once the cause is gone, reset the seller's payout \
                     account, or take `confirm_payout`, which ends the retries, and then pay them in another way."
                ),
                _ if is_old => "has failed for over an hour, and is still retried. The log has the cause. Do not make \
                    it by hand."
                    .into(),
                _ => {
                    self.add_in_flight(kind, &format!("{subject} has not finished."));
                    continue;
                }
            };
            let advice = match transfer.status {
                _ if transfer.is_accepted() => Advice::AddFunds,
                _ if is_doubtful => Advice::Investigate,
                TransferStatus::Pending => Advice::Wait,
                _ => Advice::RetryTransfers((&order.lines[transfer.line]).into()),
            };
            self.add(FindingKind::Stuck, advice, &format!("{subject} {problem}"));
        }
    }
}

/// Whether a line has a failed refund that the provider was never asked for, beside a chargeback that was won. An order
/// that did not record who granted a refund ends up like that after a late win.
fn may_follow_late_win(order: &Order, line: LineIndex) -> bool {
    let failed = order.transfers_of(line, TransferKind::Refund, |status| status == TransferStatus::Failed);
    let mut disputes = order.payments_for(line).flat_map(|payment| &payment.facts.disputes);
    failed.iter().any(|at| order.transfers[*at].refusal_reason.is_empty())
        && disputes.any(|dispute| dispute.status == Chargeback::Won)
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

/// The currencies in which two totals differ, with both amounts.
fn differences<'a>(a: &'a CurrencyTotals, b: &'a CurrencyTotals) -> impl Iterator<Item = [String; 2]> + 'a {
    let currencies: BTreeSet<&String> = a.keys().chain(b.keys()).collect();
    let amounts = move |code: &String| [a, b].map(|totals| minor_units(totals.get(code).copied().unwrap_or(0), code));
    currencies.into_iter().map(amounts).filter(|[a, b]| a != b)
}

/// Compares one of a seller's accounts with what their orders add up to.
pub(super) fn compare_account(
    seller: &Id,
    account: Account,
    ledger: &CurrencyTotals,
    orders: &CurrencyTotals,
) -> Vec<Finding> {
    let name = serde_json::to_string(&account).unwrap_or_default();
    let describe = |[balance, held]: [String; 2]| {
        let text = format!(
            "the ledger's account {name} is {balance}, but the orders hold {held}. Payouts follow the orders. Keep a \
             backup of the seller's shard, and report this as a bug."
        );
        Finding::about_seller(seller, FindingKind::Ledger, Advice::Investigate, &text)
    };
    differences(ledger, orders).map(describe).collect()
}
