//! How the model's types are stored as records, exported and erased.

use crate::{
    action::Event,
    money::{batches::PayoutBatch, ledger::Balances, outlook::Outlook},
    state::{Order, OrderFormat, SaleTerms},
};
use commerce_types::record_kind::{Erasure, Export, RecordKind, Retention};

/// The erasure rule of records that both parties need for their books.
pub const FINANCIAL_RECORD: Erasure =
    Erasure::Keep("a financial record of both parties, with ids but no personal data");

/// Named by the order's id.
impl RecordKind for Order {
    const KIND: &'static str = "order";
    const FORMAT: u32 = 3;
    const EXPORT: Export = Export::Section("checkouts");
    const ERASURE: Erasure =
        Erasure::Custom("the buyer's address, notes and tracking numbers, once paid lots have shipped");
    const RETENTION: Retention = Retention::Until("`orders.address_days` for personal data; the rest is permanent");

    fn format(&self) -> u32 {
        match self.format {
            OrderFormat::V1 => 1,
            OrderFormat::V2 => 2,
            OrderFormat::V3 => 3,
        }
    }
}

/// Named by the order's id and a sequence number.
impl RecordKind for Event {
    const KIND: &'static str = "order_event";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served with each order");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// The sum of the ledger's entries, named by their currency.
impl RecordKind for Balances {
    const KIND: &'static str = "ledger_balance";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// Named after the lot, and written once.
impl RecordKind for SaleTerms {
    const KIND: &'static str = "sale_terms";
    const FORMAT: u32 = 3;
    const EXPORT: Export = Export::Omitted("public, and served with each lot");
    const ERASURE: Erasure = Erasure::Keep("part of a public auction");
    const RETENTION: Retention = Retention::Permanent;

    fn format(&self) -> u32 {
        match self.earnings {
            Some(_) => 3,
            None if self.identity.is_some() || self.returns.is_some() => 3,
            None if self.tax.is_some() || self.has_rate_table => 3,
            None if self.needs_format_2() => 2,
            None => 1,
        }
    }
}

/// Named by a sequence number.
impl RecordKind for PayoutBatch {
    const KIND: &'static str = "payout_batch";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// The sum over a seller's orders, named by their currency.
impl RecordKind for Outlook {
    const KIND: &'static str = "payout_outlook";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served with the seller's balance");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}
