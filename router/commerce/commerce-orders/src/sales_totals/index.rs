//! The ledgers that a report or the site's statement must read: a local secondary index, in each shard's own partition.
//!
//! A ledger is listed under each week in which it has sales, and under `open` while it has an outstanding balance.
//! For statements, it is under `carried` while it has a closing balance, and under each four-week period in which an
//! entry has left it without one.
//! Its keys commit with its entries and have no conditions, so sellers do not contend for them.

use crate::records::sortable;
use auction::Id;
use commerce_core::{
    context::Transaction,
    records::{Erasure, Export, Page, RecordKind, RecordStore, Retention, kind, write},
};
use commerce_types::error::{Error, Result};
use marketplace::record::{Change, ScanKey};
use order_model::ledger::{Account, Balances};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, ops::Range};

pub(super) const WEEK_MS: u64 = 7 * 86_400_000;
const OPEN: &str = "open";
const CARRIED: &str = "carried";
const SETTLED_PREFIX: &str = "settled.";
const SETTLED_PERIOD_MS: u64 = 4 * WEEK_MS;
/// The accounts that make up a statement's closing balances.
const CLOSING: [Account; 5] = [
    Account::Escrow,
    Account::RefundsOwed,
    Account::CommissionOwed,
    Account::Debt,
    Account::ProviderBalance,
];
const CURRENCIES: &str = "currency";
/// More currencies than exist.
const MAX_CURRENCIES: usize = 500;
/// A read can run into the next list, so the first one is short.
const FIRST_READ: usize = 4;
const OUTSTANDING: [Account; 5] = [
    Account::Receivable,
    Account::Escrow,
    Account::RefundsOwed,
    Account::CommissionOwed,
    Account::Debt,
];

/// Named `LIST,SELLER,CURRENCY` or `currency,CURRENCY`. A comma sorts before every character of an id, so a list has
/// the order of a key scan.
#[derive(Serialize, Deserialize)]
pub(super) struct LedgerKey {}

impl RecordKind for LedgerKey {
    const KIND: &'static str = "ledger_key";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the ledgers");
    const ERASURE: Erasure = Erasure::Keep("an index of financial records");
    const RETENTION: Retention = Retention::Permanent;
}

fn set_key(tx: &mut Transaction<'_>, index: &Id, name: &str, is_listed: bool) -> Result<()> {
    let change = match is_listed {
        true => Change::Put(kind::encode(&LedgerKey {})?),
        false => Change::Delete,
    };
    tx.buffer_in(index, write(LedgerKey::KIND, name, None, change));
    Ok(())
}

/// Lists one of the transaction's ledgers under the week that contains `at_ms`.
pub(super) fn add_week(tx: &mut Transaction<'_>, index: &Id, currency: &str, at_ms: u64) -> Result<()> {
    let name = format!("{},{},{currency}", sortable(at_ms / WEEK_MS), tx.partition());
    set_key(tx, index, &name, true)
}

/// Follows a change of the balances of one of the transaction's ledgers, by an entry dated `at_ms`.
pub(crate) fn track_balances(
    tx: &mut Transaction<'_>,
    index: &Id,
    currency: &str,
    old: &Balances,
    new: &Balances,
    at_ms: u64,
) -> Result<()> {
    if old.is_empty() {
        set_key(tx, index, &format!("{CURRENCIES},{currency}"), true)?;
    }
    let ledger = format!("{},{currency}", tx.partition());
    let is_carried = |balances: &Balances| CLOSING.iter().any(|account| balances.of(*account) != 0);
    if is_carried(old) != is_carried(new) {
        set_key(tx, index, &format!("{CARRIED},{ledger}"), is_carried(new))?;
    }
    if !is_carried(new) {
        set_key(tx, index, &format!("{},{ledger}", settled_list(at_ms)), true)?;
    }
    let is_open = |balances: &Balances| OUTSTANDING.iter().any(|account| balances.of(*account) != 0);
    if is_open(old) == is_open(new) {
        return Ok(());
    }
    set_key(tx, index, &format!("{OPEN},{ledger}"), is_open(new))
}

fn settled_list(at_ms: u64) -> String {
    format!("{SETTLED_PREFIX}{}", sortable(at_ms / SETTLED_PERIOD_MS))
}

async fn read_list(records: &RecordStore, index: &Id, list: &str, after: &str, most: usize) -> Result<Vec<String>> {
    let prefix = format!("{list},");
    let after = format!("{prefix}{after}");
    let mut names = Vec::new();
    for limit in [FIRST_READ, most] {
        let page = Page {
            after: Some(&after),
            ..Page::first(limit)
        };
        names.clear();
        for key in records.list::<LedgerKey>(index, page).await? {
            names.extend(key.name.strip_prefix(&prefix).map(String::from));
        }
        if names.len() < limit {
            break;
        }
    }
    Ok(names)
}

/// The currencies of all of a shard's ledgers.
pub async fn currencies(records: &RecordStore, index: &Id) -> Result<Vec<String>> {
    read_list(records, index, CURRENCIES, "", MAX_CURRENCIES).await
}

/// The next ledgers that are open, or have sales in a week that overlaps the period.
pub async fn ledgers(
    records: &RecordStore,
    index: &Id,
    period_ms: Range<u64>,
    after: Option<&ScanKey>,
    limit: usize,
) -> Result<Vec<ScanKey>> {
    let after = after.map_or_else(String::new, |(seller, currency)| format!("{seller},{currency}"));
    let mut names = BTreeSet::from_iter(read_list(records, index, OPEN, &after, limit).await?);
    for week in period_ms.start / WEEK_MS..period_ms.end.div_ceil(WEEK_MS) {
        names.extend(read_list(records, index, &sortable(week), &after, limit).await?);
    }
    first_keys(&names, limit)
}

/// The next ledgers that may have had a balance or an entry since `start_ms`, in the order of a key scan.
#[erased::boxed]
pub async fn ledgers_since(
    records: &RecordStore,
    index: &Id,
    start_ms: u64,
    after: Option<&ScanKey>,
    limit: usize,
) -> Result<Vec<ScanKey>> {
    let after = after.map_or_else(String::new, |(seller, currency)| format!("{seller},{currency}"));
    // This list is read first, because a ledger that leaves it enters one of the others for good.
    let mut names = BTreeSet::from_iter(read_list(records, index, CARRIED, &after, limit).await?);
    let mut position = settled_list(start_ms);
    loop {
        let page = Page {
            after: Some(&position),
            ..Page::first(1)
        };
        let next = records.list::<LedgerKey>(index, page).await?.pop();
        let list = next.as_ref().and_then(|key| key.name.split(',').next());
        let Some(list) = list.filter(|list| list.starts_with(SETTLED_PREFIX)) else {
            return first_keys(&names, limit);
        };
        names.extend(read_list(records, index, list, &after, limit).await?);
        position = format!("{list}~");
    }
}

fn first_keys(names: &BTreeSet<String>, limit: usize) -> Result<Vec<ScanKey>> {
    let parse = |name: &String| {
        let (seller, currency) = name.split_once(',')?;
        Some((Id::parse(seller)?, currency.to_owned()))
    };
    let keys: Option<Vec<ScanKey>> = names.iter().take(limit).map(parse).collect();
    keys.ok_or_else(|| Error::Corrupt(LedgerKey::KIND.into()))
}
