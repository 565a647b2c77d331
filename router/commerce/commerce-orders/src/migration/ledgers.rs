//! Raises every order to the format of cluster version 7, which moves its ledger to that version's accounts.
//!
//! Any change of an order does the same, so this only completes the books. Each shard's leader walks its sellers.
//!
//! The order's position then follows the new rules, so the difference that is posted reveals earlier losses as debts.
//! Each charge is read once for its fee, after the site has opened. Earlier lots keep their terms.

use crate::{guests::RescanClaims, records::sortable, restores::outages::AwaitsShards, store};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::Result;
use marketplace::{
    outbox::shard_of_partition,
    record::{KeyScan, KeySource, ScanKey},
};
use order_model::{Order, ledger::Balances};
use serde::{Deserialize, Serialize};

const ORDERS_PER_COMMIT: usize = 20;
const LEDGERS_PER_RUN: usize = 20;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<LedgerMigration>().operation::<UpgradeOrders>();
    registry
        .operation::<UpgradeLedgers>()
        .job::<AwaitsShards<UpgradeLedgers>>();
}

/// In a shard's own partition, with an empty name. Its job was scheduled with it, so a restore to before the migration
/// removes both.
#[derive(Serialize, Deserialize)]
struct LedgerMigration {}

impl RecordKind for LedgerMigration {
    const KIND: &'static str = "ledger_migration";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it belongs to no user");
    const ERASURE: Erasure = Erasure::Keep("it belongs to no user");
    const RETENTION: Retention = Retention::Permanent;
}

/// Starts the migration of one shard, unless that has been done.
pub(super) async fn start(cx: &Context, partition: &Id) -> Result<()> {
    if cx.records.get::<LedgerMigration>(partition, "").await?.is_some() {
        return Ok(());
    }
    let partition = partition.clone();
    cx.call(&UpgradeLedgers { partition, after: None }).await
}

/// The job that upgrades the next sellers of a shard, and the operation that schedules it.
#[derive(Serialize, Deserialize)]
pub(super) struct UpgradeLedgers {
    partition: Id,
    after: Option<ScanKey>,
}

#[erased::boxed]
impl Operation for UpgradeLedgers {
    const NAME: &'static str = "ledger.upgrade_shard";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        if self.after.is_none() {
            if tx.get::<LedgerMigration>("").await?.is_some() {
                return Ok(());
            }
            // The marker stands for all of the version's work in this shard.
            tx.schedule(&RescanClaims::first_page(&self.partition))?;
        }
        tx.put("", &LedgerMigration {}).await?;
        tx.schedule(self)
    }
}

impl Job for UpgradeLedgers {
    const TYPE: &'static str = "ledger.upgrade_shard";

    fn queue(&self) -> String {
        "ledgers".into()
    }
}

#[erased::boxed]
impl RunJob for UpgradeLedgers {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(shard) = shard_of_partition(&self.partition) else {
            return Ok(JobOutcome::Done);
        };
        let scan = KeyScan {
            source: KeySource::Records(Balances::KIND.into()),
            after: self.after.clone(),
            limit: LEDGERS_PER_RUN,
        };
        let ledgers = cx.ports.cluster.scan_keys(shard, scan).await?;
        for (seller, _) in &ledgers {
            let (seller, after) = (seller.clone(), None);
            let mut upgrade = UpgradeOrders { seller, after };
            while let Some(last) = cx.call(&upgrade).await? {
                upgrade.after = Some(last);
            }
        }
        if let Some(last) = ledgers.get(LEDGERS_PER_RUN - 1) {
            let (partition, after) = (self.partition.clone(), Some(last.clone()));
            cx.call(&UpgradeLedgers { partition, after }).await?;
        }
        Ok(JobOutcome::Done)
    }
}

/// Upgrades a page of a seller's orders. Returns the last one's id if more may follow.
#[derive(Serialize, Deserialize)]
struct UpgradeOrders {
    seller: Id,
    after: Option<u64>,
}

#[erased::boxed]
impl Operation for UpgradeOrders {
    const NAME: &'static str = "ledger.upgrade_orders";
    type Output = Option<u64>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let after = self.after.map(sortable);
        let page = Page {
            after: after.as_deref(),
            ..Page::first(ORDERS_PER_COMMIT)
        };
        let orders = tx.list::<Order>(page).await?;
        // The accounts of the other orders stay the same.
        let has_hold = |order: &Order| order.payments.iter().any(|payment| payment.hold().is_some());
        let listed = orders.iter().map(|stored| &stored.value);
        let outdated = listed.filter(|order| order.is_v1() && has_hold(order));
        let ids = Vec::from_iter(outdated.map(|order| order.id));
        store::upgrade_orders(tx, &ids).await?;
        Ok(orders.get(ORDERS_PER_COMMIT - 1).map(|stored| stored.value.id))
    }
}
