//! The records of orders. All but [`Purchase`] are in the seller's partition.

use auction::{AuctionId, Currency, Id};
use commerce_core::{
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::tax::TaxPosting;
use order_model::{Event, EventKind, FINANCIAL_RECORD, Line, LineIndex, LineState, Order, ledger::Balances};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Order>().kind::<Sale>().kind::<Event>();
    registry.kind::<LedgerEntry>().kind::<Balances>();
    registry.kind::<LineRef>().kind::<Purchase>().kind::<ShowOrder>();
    registry.kind::<OpenOrder>().kind::<RetainedOrder>();
}

const INDEX: Export = Export::Omitted("an index of the orders");
/// A number as a record name that sorts like the number.
pub fn sortable(number: u64) -> String {
    format!("{number:016}")
}

/// The name of a line in lists, which sorts by the close of its auction.
pub fn list_name(line: &Line) -> String {
    format!("{}.{}.{:02}", sortable(line.created_ms), line.auction, line.offer)
}

/// A line of an order. As a record, it is an entry of the seller's list of sales, named by `list_name`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LineRef {
    /// The order's id.
    pub order: u64,
    /// The line's index.
    pub line: LineIndex,
}

impl LineRef {
    /// Stands for a whole order, in an action that names no line.
    #[must_use]
    pub fn first_of(order: u64) -> LineRef {
        let line = LineIndex(0);
        LineRef { order, line }
    }
}

impl RecordKind for LineRef {
    const KIND: &'static str = "seller_line";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// One offer of an auction's item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The offer's number.
    pub number: u32,
    /// Its recipient.
    pub buyer: Id,
    /// Its line.
    pub at: LineRef,
}

/// Named after an auction that has sold. Its existence makes the handover idempotent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sale {
    /// The start of the auction's closing hash, in hex. Empty if a repair has withdrawn the close.
    pub closing_hash: String,
    /// The latest restore that rewound the auction before that close, or 0. It orders different closes.
    pub restore_epoch: u64,
    /// Every offer, oldest first.
    pub offers: Vec<Offer>,
    /// The bidders who can still get an offer, highest first.
    pub runners_up: Vec<Id>,
}

impl RecordKind for Sale {
    const KIND: &'static str = "sale";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// An entry of the seller's ledger, named by a sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerEntry {
    /// The order's id, or 0 with a `seller_entry`.
    pub order: u64,
    /// The event that caused it.
    pub cause: Option<EventKind>,
    /// The auctions of that event.
    pub lots: Vec<AuctionId>,
    /// The currency.
    pub currency: Currency,
    /// Unix time.
    pub at_ms: u64,
    /// Debits and credits, which sum to zero.
    pub postings: Balances,
    /// What it adds to a tax report, by jurisdiction and rate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tax: Vec<TaxPosting>,
    /// The provider's ids of what has changed: a charge, and then its refunds, payouts, reversals and disputes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<String>,
    /// The cause of an entry that belongs to no order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seller_entry: Option<SellerEntry>,
}

/// What an entry without an order records. The names are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SellerEntryKind {
    /// Staff have credited or charged the seller.
    Adjustment,
    /// The seller has paid commission on direct payments.
    CommissionPaid,
    /// The seller has paid a debt, or a card payment of one has changed.
    DebtPaid,
    /// The negative balance of the seller's account at the provider has changed.
    Overdraft,
    /// A payout of the seller's credit was requested, made or withdrawn.
    CreditPayout,
}

/// The cause of a ledger entry that belongs to no order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SellerEntry {
    /// What it records.
    pub kind: SellerEntryKind,
    /// The operator who made it.
    pub by: Option<Id>,
    /// The operator's reason.
    pub reason: String,
}

impl RecordKind for LedgerEntry {
    const KIND: &'static str = "ledger_entry";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("served by the ledger's own endpoint, in pages");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// In a buyer's partition, named by `list_name`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purchase {
    /// The seller, whose partition has the order.
    pub seller: Id,
    /// The line.
    pub at: LineRef,
    /// When the line was added, or 0 if it was migrated. An erasure covers the purchases up to its own time.
    pub added_ms: u64,
}

impl RecordKind for Purchase {
    const KIND: &'static str = "purchase";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = Erasure::Custom("deleted once the personal data of its order is erased");
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// The order that a buyer's further wins in a show join. Named by the show, the buyer and the currency.
#[derive(Clone, Serialize, Deserialize)]
pub struct ShowOrder {
    /// The order's id.
    pub order: u64,
}

impl RecordKind for ShowOrder {
    const KIND: &'static str = "show_order";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// Named by the id of an order that is not finished.
#[derive(Clone, Serialize, Deserialize)]
pub struct OpenOrder {
    /// The order's id.
    pub order: u64,
    /// Whether no lot is ready to ship. Earlier releases leave it out, so `false` proves nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_nothing_to_ship: bool,
}

impl OpenOrder {
    pub(crate) fn of(order: &Order) -> OpenOrder {
        OpenOrder {
            order: order.id,
            has_nothing_to_ship: order.lines.iter().all(|line| line.state() != LineState::Paid),
        }
    }
}

impl RecordKind for OpenOrder {
    const KIND: &'static str = "open_order";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = Erasure::Keep("a seller with an open order cannot erase their account");
    const RETENTION: Retention = Retention::Until("the order is finished");
}

/// An order that holds personal data. Named by the start of its retention period and its id, so that one job per seller
/// finds the next to expire. A job per order would keep a timer in memory for months.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct RetainedOrder {
    pub(crate) order: u64,
    pub(crate) since_ms: u64,
}

impl RetainedOrder {
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", sortable(self.since_ms), self.order)
    }
}

impl RecordKind for RetainedOrder {
    const KIND: &'static str = "retained_order";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = Erasure::Keep("it leads to the erasure of a buyer's data");
    const RETENTION: Retention = Retention::Until("the order's personal data is erased");
}

/// What a link to a lot's order needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LotLink {
    /// The lot.
    pub auction: AuctionId,
    /// The offer's number.
    pub offer: u32,
    /// The lot's title.
    pub title: String,
}

impl From<&Line> for LotLink {
    fn from(line: &Line) -> LotLink {
        LotLink {
            auction: line.auction.clone(),
            offer: line.offer,
            title: line.title.clone(),
        }
    }
}
