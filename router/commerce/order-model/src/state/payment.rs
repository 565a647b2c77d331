//! A payment: one attempt to pay for some lines.

use super::{
    amount::Money,
    index::{PaymentIndex, indexed_by},
    is_default,
    tax::TaxFiling,
};
use commerce_types::{
    activity::{Chargeback, DisputeRecord},
    bill::CardLabel,
    cards::{ChargeSource, PreparedCharge},
};
use serde::{Deserialize, Serialize};

/// The only card processor of the releases that stored no provider.
const FIRST_CARD_PROCESSOR: &str = "stripe";

/// Where a payment goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentMethod {
    /// To the seller.
    Direct,
    /// To the payment provider, which holds it until delivery.
    Provider,
    /// To the operator's own payment system.
    External,
}

/// A [`PaymentState`] without its details.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentStatus {
    /// An authorization is in flight, or the seller has yet to confirm or reject the buyer's report.
    Pending,
    /// The money has arrived.
    Received,
    /// The provider declined it, or the seller did not receive it.
    Failed,
}

/// A payment through the card processor, while it is pending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Charge {
    /// How it is paid.
    pub source: ChargeSource,
    /// The only object at the processor that may be collected for it. It is set once.
    pub prepared: Option<PreparedCharge>,
    /// When it began. `None` if that was before release 0.4.0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub started_ms: Option<u64>,
}

/// What a pending payment waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The seller's confirmation, or the provider's authorization of the payment method with this id.
    Confirmation(String),
    /// The card processor.
    Charge(Charge),
}

/// A payment's progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "PaymentStateJson", into = "PaymentStateJson")]
pub enum PaymentState {
    /// It has no outcome yet.
    Pending(Attempt),
    /// The money has arrived. The text is its id at the provider or in the operator's system, or empty.
    Received(String),
    /// The provider declined it, or the seller did not receive it.
    Failed,
}

#[derive(Serialize, Deserialize)]
struct PaymentStateJson {
    status: PaymentStatus,
    #[serde(default, skip_serializing_if = "is_default")]
    reference: String,
    #[serde(default, skip_serializing_if = "is_default")]
    charge: Option<Charge>,
}

impl From<PaymentStateJson> for PaymentState {
    fn from(json: PaymentStateJson) -> PaymentState {
        match (json.status, json.charge) {
            (PaymentStatus::Pending, Some(charge)) => PaymentState::Pending(Attempt::Charge(charge)),
            (PaymentStatus::Pending, None) => PaymentState::Pending(Attempt::Confirmation(json.reference)),
            (PaymentStatus::Received, _) => PaymentState::Received(json.reference),
            (PaymentStatus::Failed, _) => PaymentState::Failed,
        }
    }
}

impl From<PaymentState> for PaymentStateJson {
    fn from(state: PaymentState) -> PaymentStateJson {
        let (status, reference, charge) = match state {
            PaymentState::Pending(Attempt::Charge(charge)) => (PaymentStatus::Pending, String::new(), Some(charge)),
            PaymentState::Pending(Attempt::Confirmation(method)) => (PaymentStatus::Pending, method, None),
            PaymentState::Received(reference) => (PaymentStatus::Received, reference, None),
            PaymentState::Failed => (PaymentStatus::Failed, String::new(), None),
        };
        PaymentStateJson {
            status,
            reference,
            charge,
        }
    }
}

/// A refund that the order did not ask for: it was made in the processor's dashboard, or before a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutsideRefund {
    /// The processor's id.
    pub id: String,
    /// The amount.
    pub amount: Money,
}

/// What the card processor has reported about a charge, beyond the order's own transfers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProviderFacts {
    /// The number of reports that have changed these facts.
    pub revision: u32,
    /// The processor's fee for the charge, once it is known.
    #[serde(skip_serializing_if = "is_default")]
    pub fee: Option<Money>,
    /// Its inquiries and chargebacks.
    #[serde(skip_serializing_if = "is_default")]
    pub disputes: Vec<DisputeRecord>,
    /// The refunds that no transfer accounts for.
    #[serde(skip_serializing_if = "is_default")]
    pub outside_refunds: Vec<OutsideRefund>,
    /// The buyer's bank has reported the charge as probably fraudulent.
    #[serde(skip_serializing_if = "is_default")]
    pub has_fraud_warning: bool,
    /// [`Order::card_tag`](crate::Order::card_tag) of the card that paid. Empty if it is unknown.
    #[serde(skip_serializing_if = "is_default")]
    pub card_tag: String,
    /// That card, for the receipt. It is erased with the order's personal data.
    #[serde(skip_serializing_if = "is_default")]
    pub card: Option<CardLabel>,
}

/// One attempt to pay. Its amount never rises.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    /// Where it goes.
    pub method: PaymentMethod,
    /// Its progress.
    #[serde(flatten)]
    pub state: PaymentState,
    /// The sum of the totals of its lines.
    pub amount: Money,
    /// The buyer's note to the seller.
    #[serde(default, skip_serializing_if = "is_default")]
    pub note: String,
    /// When the buyer reported it.
    pub reported_ms: Option<u64>,
    /// When it was confirmed or authorized.
    pub received_ms: Option<u64>,
    /// It came through [`crate::Action::PayWithoutCheckout`], so refunding or settling a lot also confirms its share.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_pay_step: bool,
    /// An exposure limit kept it from reaching the provider, so it does not count as a failed attempt.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_withheld: bool,
    /// The state of the buyer's disputes with their bank.
    #[serde(default, skip_serializing_if = "is_default")]
    pub chargeback: Option<Chargeback>,
    /// It was made before a restore, possibly for an order with another id.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_adopted: bool,
    /// What the card processor has reported. Empty in the first format.
    #[serde(default, skip_serializing_if = "is_default")]
    pub facts: ProviderFacts,
    /// `Payments::name` of the provider that takes it. Empty if it began before release 0.5.0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub provider: String,
    /// Its records at the tax service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tax: TaxFiling,
}

indexed_by!(Payment, PaymentIndex);

impl Payment {
    /// A payment that has just begun.
    #[must_use]
    pub fn pending(method: PaymentMethod, amount: Money) -> Payment {
        Payment {
            method,
            state: PaymentState::Pending(Attempt::Confirmation(String::new())),
            amount,
            note: String::new(),
            reported_ms: None,
            received_ms: None,
            is_pay_step: false,
            is_withheld: false,
            chargeback: None,
            is_adopted: false,
            facts: ProviderFacts::default(),
            provider: String::new(),
            tax: TaxFiling::default(),
        }
    }

    /// The only provider that may be called about it, if that is known.
    #[must_use]
    pub fn provider_name(&self) -> Option<&str> {
        if !self.provider.is_empty() {
            return Some(&self.provider);
        }
        let is_by_card = self.charge().is_some() || self.facts.revision > 0;
        is_by_card.then_some(FIRST_CARD_PROCESSOR)
    }

    /// Its progress, without details.
    #[must_use]
    pub fn status(&self) -> PaymentStatus {
        match self.state {
            PaymentState::Pending(_) => PaymentStatus::Pending,
            PaymentState::Received(_) => PaymentStatus::Received,
            PaymentState::Failed => PaymentStatus::Failed,
        }
    }

    /// The id under which the money has arrived, or empty.
    #[must_use]
    pub fn reference(&self) -> &str {
        match &self.state {
            PaymentState::Received(reference) => reference,
            _ => "",
        }
    }

    /// The provider's id of the money, if the provider has received it.
    #[must_use]
    pub fn hold(&self) -> Option<&str> {
        match &self.state {
            PaymentState::Received(hold) if self.method == PaymentMethod::Provider => Some(hold),
            _ => None,
        }
    }

    /// Its card charge, while that is pending.
    #[must_use]
    pub fn charge(&self) -> Option<&Charge> {
        match &self.state {
            PaymentState::Pending(Attempt::Charge(charge)) => Some(charge),
            _ => None,
        }
    }

    /// Whether it is waiting for the buyer on a payment page.
    #[must_use]
    pub fn is_on_page(&self) -> bool {
        self.charge()
            .is_some_and(|charge| charge.source == ChargeSource::PaymentPage)
    }

    /// Whether a bank has opened a chargeback that rules out a refund. An inquiry does not.
    #[must_use]
    pub fn has_blocking_chargeback(&self) -> bool {
        let mut disputes = self.facts.disputes.iter();
        let blocks = |dispute: &DisputeRecord| dispute.status == Chargeback::Open && !dispute.is_refundable;
        self.chargeback == Some(Chargeback::Open) && (self.facts.disputes.is_empty() || disputes.any(blocks))
    }

    /// What the disputes in one state have taken from the operator. Release 0.3.0 stored no amounts, so its lost
    /// chargeback counts as a whole one until the processor is read.
    #[must_use]
    pub fn withdrawn(&self, state: Chargeback) -> Money {
        if self.facts.disputes.is_empty() && state == Chargeback::Lost && self.chargeback == Some(state) {
            return self.amount;
        }
        let disputes = self.facts.disputes.iter().filter(|dispute| dispute.status == state);
        disputes.map(|dispute| Money::new(dispute.withdrawn)).sum()
    }

    /// The sum of the refunds that no transfer accounts for.
    #[must_use]
    pub fn refunded_outside(&self) -> Money {
        self.facts.outside_refunds.iter().map(|refund| refund.amount).sum()
    }

    /// What the buyer has got back for good, other than by the order's own refunds.
    #[must_use]
    pub fn returned_outside(&self) -> Money {
        self.withdrawn(Chargeback::Lost) + self.refunded_outside()
    }

    /// The processor's fees for its disputes.
    #[must_use]
    pub fn dispute_fees(&self) -> Money {
        self.facts.disputes.iter().map(|dispute| Money::new(dispute.fee)).sum()
    }
}
