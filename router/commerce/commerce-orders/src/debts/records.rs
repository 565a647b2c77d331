//! The records with which a debt is collected. All are in the seller's partition.

use crate::records::{LineRef, sortable};
use auction::Currency;
use commerce_core::records::{Erasure, Export, RecordKind, Retention};
use commerce_types::cards::{Chargeback, PreparedCharge};
use order_model::{DebtPaymentTotals, FINANCIAL_RECORD, Money, TransferIndex};
use serde::{Deserialize, Serialize};

const UNTIL_SETTLED: Erasure = Erasure::Keep("it ends by itself, and the ledger needs its outcome");

/// The seller's one reversal in flight, with an empty name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReversalSlot {
    /// The reversal, from before its call until the account's balance has been read afterwards.
    pub(crate) holder: Option<(LineRef, TransferIndex)>,
    /// The orders that are next.
    pub(crate) waiting: Vec<u64>,
}

impl RecordKind for ReversalSlot {
    const KIND: &'static str = "reversal_slot";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only a lock");
    const ERASURE: Erasure = Erasure::Keep("only a lock");
    const RETENTION: Retention = Retention::Permanent;
}

/// The negative balance that a reversal has left in a seller's account. Named by [`Overdraft::name`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overdraft {
    /// Its part of `SellerTotals::overdrawn`.
    pub amount: Money,
    /// When it was first seen.
    pub since_ms: u64,
}

impl Overdraft {
    /// The record's name for the provider's id of an account.
    #[must_use]
    pub fn name(account: &str, currency: Currency) -> String {
        format!("{}.{account}", currency.as_str())
    }
}

impl RecordKind for Overdraft {
    const KIND: &'static str = "overdraft";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the ledger has its changes");
    const ERASURE: Erasure = UNTIL_SETTLED;
    const RETENTION: Retention = Retention::Until("the account's balance has recovered, or for 170 days");
}

/// The progress of a [`DebtPayment`]. The names are a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DebtPaymentState {
    /// The seller can pay on this page.
    Open(PreparedCharge),
    /// The provider holds the money under this id.
    Paid(String),
}

/// A seller's card payment of their debt. Named by [`DebtPayment::name`], and deleted if its page closes unpaid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DebtPayment {
    /// The provider's name.
    pub provider: String,
    /// The currency.
    pub currency: Currency,
    /// The amount.
    pub amount: Money,
    /// Unix time.
    pub created_ms: u64,
    /// Its progress.
    pub state: DebtPaymentState,
    /// The part that has repaid no debt.
    pub surplus: Money,
    /// The first read at or after this Unix time makes `surplus` final, and clears this. Only then is it refunded.
    pub surplus_final_ms: Option<u64>,
    /// Its part of `SellerTotals::card_payments`.
    pub totals: DebtPaymentTotals,
    /// Whether the provider has determined its fee.
    pub is_fee_known: bool,
    /// The state of its disputes.
    pub chargeback: Option<Chargeback>,
}

impl DebtPayment {
    /// How long its page stays open.
    pub(crate) const PAGE_LIFETIME_MS: u64 = 3_600_000;

    /// The record's name for a `PaymentRef::payment`.
    #[must_use]
    pub fn name(number: usize) -> String {
        sortable(number as u64)
    }
}

impl RecordKind for DebtPayment {
    const KIND: &'static str = "debt_payment";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the ledger has its changes");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// The one payment whose page is open. Named by its currency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenDebtPage {
    pub(crate) number: usize,
}

impl RecordKind for OpenDebtPage {
    const KIND: &'static str = "open_debt_page";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the debt payments");
    const ERASURE: Erasure = UNTIL_SETTLED;
    const RETENTION: Retention = Retention::Until("the page is paid or closed");
}
