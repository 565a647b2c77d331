//! Finds the sellers whose ledgers have a balance, or an entry since some time. Erased accounts are among them.

use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    order_keys,
    ports::Consistency,
    records::RecordKind,
};
use commerce_orders::sales_totals::index::ledgers_since;
use commerce_types::error::Result;
use marketplace::{
    outbox::shard_partition,
    record::{KeyScan, KeySource},
};
use order_model::ledger::Balances;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// A seller has one ledger for each currency.
const LEDGERS_PER_CALL: usize = 100;
/// Sorts after every currency code.
const AFTER_CURRENCIES: &str = "zzz";

/// Lists a shard's next sellers at its leader.
#[derive(Serialize, Deserialize)]
pub(super) struct ListSellers {
    pub(super) partition: Id,
    pub(super) shard: u32,
    pub(super) since_ms: u64,
    pub(super) after: Option<Id>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ListedSellers {
    pub(super) sellers: Vec<Id>,
    pub(super) is_last_page: bool,
}

#[erased::boxed]
impl Operation for ListSellers {
    const NAME: &'static str = "statement.list_sellers";
    const IS_READ_ONLY: bool = true;
    type Output = ListedSellers;

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<ListedSellers> {
        let cx = tx.context();
        let scan = KeyScan {
            source: KeySource::Records(Balances::KIND.into()),
            after: self.after.clone().map(|seller| (seller, AFTER_CURRENCIES.into())),
            limit: LEDGERS_PER_CALL,
        };
        let records = cx.records.with_consistency(Consistency::Leader);
        let ledgers = if order_keys::is_shard_complete(cx, self.partition.clone()).await? {
            ledgers_since(
                &records,
                &self.partition,
                self.since_ms,
                scan.after.as_ref(),
                scan.limit,
            )
            .await?
        } else {
            cx.ports.cluster.scan_keys(self.shard, scan).await?
        };
        let is_last_page = ledgers.len() < LEDGERS_PER_CALL;
        let mut sellers: Vec<Id> = ledgers.into_iter().map(|(seller, _)| seller).collect();
        sellers.dedup();
        Ok(ListedSellers { sellers, is_last_page })
    }
}

/// A position among all of the site's sellers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SellerCursor {
    finished_shards: u32,
    after: Option<Id>,
    #[serde(skip)]
    listed: VecDeque<Id>,
}

impl SellerCursor {
    /// `None` after the last seller. It fails if a shard is unavailable, instead of leaving its sellers out.
    #[erased::boxed]
    pub async fn advance(&mut self, cx: &Context, since_ms: u64) -> Result<Option<Id>> {
        while self.listed.is_empty() {
            let shard = self.finished_shards.saturating_add(1);
            let Some(partition) = shard_partition(shard).filter(|_| shard <= cx.ports.cluster.shard_count()) else {
                return Ok(None);
            };
            let list = ListSellers {
                partition,
                shard,
                since_ms,
                after: self.after.clone(),
            };
            self.listed = cx.call(&list).await?.sellers.into();
            if self.listed.is_empty() {
                self.finished_shards = shard;
                self.after = None;
            }
        }
        self.after = self.listed.pop_front();
        Ok(self.after.clone())
    }
}
