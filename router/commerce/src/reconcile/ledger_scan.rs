//! Reads a seller's orders in pages, and sums what they contribute to some accounts.
//!
//! Orders change between two pages. Each page therefore first adds the new ledger entries of the orders that are already
//! summed, so the final sum and the balance describe the same moment.

use super::compare::{CurrencyTotals, ReceivedPayment, received_payments};
use super::tax::{FiledPayment, filed_payments};
use auction::Id;
use commerce_core::{
    context::{Operation, Transaction},
    records::Page,
};
use commerce_orders::{
    balances::SellerBook,
    records::{LedgerEntry, sortable},
};
use commerce_types::error::Result;
use order_model::{
    Order,
    ledger::{Account, Balances, position},
};
use serde::{Deserialize, Serialize};

const ORDERS_PER_PAGE: usize = 100;
/// A page ends early after this many payments, because each costs requests to the processor.
const PAYMENTS_PER_PAGE: usize = 8;
const ENTRIES_PER_PAGE: usize = 1_000;
/// More currencies than exist.
pub(super) const MAX_CURRENCIES: usize = 500;

/// The accounts that follow the processor's records.
pub(super) const ACCOUNTS: [Account; 3] = [Account::Escrow, Account::Debt, Account::ProviderBalance];

/// For each of [`ACCOUNTS`].
pub(super) type AccountTotals = [CurrencyTotals; 3];

fn add(totals: &mut AccountTotals, currency: &str, postings: &Balances) {
    for (totals, account) in totals.iter_mut().zip(ACCOUNTS) {
        let total = totals.entry(currency.into()).or_default();
        *total = total.saturating_add(postings.of(account));
    }
}

/// How far the scan of one seller has come.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ScanProgress {
    /// The id of the last order that is summed.
    last_order: Option<u64>,
    /// The name of the last ledger entry that the sum reflects.
    last_entry: Option<String>,
    #[serde(default)]
    pub(super) sums: AccountTotals,
}

impl ScanProgress {
    /// Adds the changes to the summed orders since the last page. Returns whether it has seen all of them.
    async fn catch_up(&mut self, tx: &mut Transaction<'_>) -> Result<bool> {
        let Some(last_order) = self.last_order else {
            self.last_entry = tx
                .list::<LedgerEntry>(Page::last(1))
                .await?
                .pop()
                .map(|entry| entry.name);
            return Ok(true);
        };
        let page = Page {
            after: self.last_entry.as_deref(),
            ..Page::first(ENTRIES_PER_PAGE)
        };
        let entries = tx.list::<LedgerEntry>(page).await?;
        let is_complete = entries.len() < ENTRIES_PER_PAGE;
        for entry in entries {
            if entry.value.order <= last_order && entry.value.seller_entry.is_none() {
                add(&mut self.sums, entry.value.currency.as_str(), &entry.value.postings);
            }
            self.last_entry = Some(entry.name);
        }
        Ok(is_complete)
    }
}

/// Reads the next page of a seller's orders.
#[derive(Serialize, Deserialize)]
pub(super) struct ScanOrders {
    pub(super) seller: Id,
    pub(super) since_ms: u64,
    pub(super) progress: ScanProgress,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ScannedPage {
    pub(super) payments: Vec<ReceivedPayment>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) filed: Vec<FiledPayment>,
    pub(super) progress: ScanProgress,
    /// Only on the last page.
    pub(super) ledger: Option<ScannedLedger>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct ScannedLedger {
    pub(super) balances: AccountTotals,
    pub(super) credit_paid: CurrencyTotals,
    pub(super) is_paying_credit: bool,
}

#[erased::boxed]
impl Operation for ScanOrders {
    const NAME: &'static str = "reconcile.scan_ledger";
    const IS_READ_ONLY: bool = true;
    type Output = ScannedPage;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<ScannedPage> {
        let mut page = ScannedPage {
            payments: Vec::new(),
            filed: Vec::new(),
            progress: self.progress.clone(),
            ledger: None,
        };
        if !page.progress.catch_up(tx).await? {
            return Ok(page);
        }
        let after = page.progress.last_order.map(sortable);
        let range = Page {
            after: after.as_deref(),
            ..Page::first(ORDERS_PER_PAGE)
        };
        let orders = tx.list::<Order>(range).await?;
        for order in orders.iter().map(|stored| &stored.value) {
            if page.payments.len() + page.filed.len() >= PAYMENTS_PER_PAGE {
                return Ok(page);
            }
            page.payments.extend(received_payments(order, self.since_ms));
            page.filed.extend(filed_payments(order, self.since_ms));
            add(&mut page.progress.sums, order.currency.as_str(), &position(order));
            page.progress.last_order = Some(order.id);
        }
        if orders.len() < ORDERS_PER_PAGE {
            let mut ledger = ScannedLedger::default();
            for stored in tx.list::<Balances>(Page::first(MAX_CURRENCIES)).await? {
                add(&mut ledger.balances, &stored.name, &stored.value);
            }
            for book in tx.list::<SellerBook>(Page::first(MAX_CURRENCIES)).await? {
                add(&mut page.progress.sums, &book.name, &book.value.totals.position());
                ledger.is_paying_credit |= !book.value.totals.credit_paying.is_zero();
                ledger
                    .credit_paid
                    .insert(book.name, book.value.totals.credit_paid.into());
            }
            page.ledger = Some(ledger);
        }
        Ok(page)
    }
}
