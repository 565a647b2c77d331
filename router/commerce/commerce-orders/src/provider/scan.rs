//! After a restore, finds everything that the discarded history left at the card processor.
//!
//! A restored shard prepares no charge and ends no unpaid sale until the scan has covered it. The scan closes the payment
//! pages and intents that no order has committed, and records each successful charge that no order has as a
//! [`LostCharge`](crate::related::lost_charges::LostCharge). From then on, orders need only those records.
//!
//! The processor can list its charges only by time. One scan therefore serves all shards that are waiting when it starts.

use super::{load, lost_charges::RecordLostCharge, processor, recovery::debt_charge, reread, with_timeout};
use crate::{records::sortable, related::lost_charges::scan_pending};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Restore, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{
    cards::{ChargeAttempt, ChargeOutcome, PreparedCharge},
    error::{Error, Result},
    ids::fixed_id,
};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use marketplace::outbox::{RESTORE_QUEUE, SHARD_RESTORED, shard_of_partition, shard_partition};
use serde::{Deserialize, Serialize};

/// How long a charge's idempotency key is used. An order never commits an object that is much older than this.
pub(super) const KEY_PERIOD_MS: u64 = 600_000;
/// How long before a restore point a lost charge can have been prepared, allowing for the processor's clock.
const LOOKBACK_MS: u64 = KEY_PERIOD_MS + 300_000;
/// The partition of the scan.
const PARTITION: &str = "restores";
/// How often a shard repeats its request, which a restore of the scan's own shard can lose.
const REQUEST_INTERVAL_MS: u64 = 10_000;
/// More restores than a shard can have without a scan in between.
const MAX_UNSCANNED: usize = 100;
const MAX_CONCURRENT_ATTEMPTS: usize = 8;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<ChargeScan>().operation::<RequestScan>();
    registry.job::<ShardRestored>().job::<ScanCharges>();
}

/// The epoch of the latest restore of a seller's shard, or 0. Fails until the scan after that restore has finished.
#[erased::boxed]
pub async fn scanned_epoch(cx: &Context, seller: &Id) -> Result<u64> {
    match cx.last_restore(seller).await? {
        None => Ok(0),
        Some(restore) if restore.is_scanned => Ok(restore.epoch),
        Some(_) => {
            // The processor may have been configured only after the restore.
            request_scan(cx, cx.ports.cluster.shard_number(seller)).await?;
            Err(scan_pending())
        }
    }
}

/// Returns whether the shard needs a scan.
async fn request_scan(cx: &Context, shard: u32) -> Result<bool> {
    let Some(own) = shard_partition(shard) else {
        return Ok(false);
    };
    let newest_first = cx.records.list::<Restore>(&own, Page::last(MAX_UNSCANNED)).await?;
    let restores = newest_first.iter().map(|stored| stored.value);
    let unscanned = restores.take_while(|restore| !restore.is_scanned);
    let (Some(epoch), Some(since_ms)) = (
        unscanned.clone().map(|restore| restore.epoch).max(),
        unscanned.map(|restore| restore.since_ms).min(),
    ) else {
        return Ok(false);
    };
    let (partition, shard) = (fixed_id(PARTITION), RestoredShard { shard, epoch, since_ms });
    cx.call(&RequestScan { partition, shard }).await.map(|()| true)
}

/// Written by a restore, and stays scheduled until the shard has been scanned.
#[derive(Serialize, Deserialize)]
struct ShardRestored {}

impl Job for ShardRestored {
    const TYPE: &'static str = SHARD_RESTORED;

    fn queue(&self) -> String {
        RESTORE_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for ShardRestored {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.resumed_after_restore_ms(attempt.partition).await?;
        let shard = shard_of_partition(attempt.partition).filter(|_| cx.ports.payments.charges().is_some());
        Ok(match shard {
            Some(shard) if request_scan(cx, shard).await? => JobOutcome::RunAt(cx.now_ms() + REQUEST_INTERVAL_MS),
            _ => JobOutcome::Done,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct RestoredShard {
    shard: u32,
    epoch: u64,
    since_ms: u64,
}

/// The progress of the scan.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct ChargeScan {
    /// The shards for the next scan.
    waiting: Vec<RestoredShard>,
    /// The shards of the current one.
    running: Vec<RestoredShard>,
    /// The processor's cursor.
    cursor: Option<String>,
}

impl RecordKind for ChargeScan {
    const KIND: &'static str = "charge_scan";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("belongs to the site");
    const ERASURE: Erasure = Erasure::Keep("holds no personal data");
    const RETENTION: Retention = Retention::Permanent;
}

#[derive(Serialize, Deserialize)]
struct RequestScan {
    partition: Id,
    shard: RestoredShard,
}

#[erased::boxed]
impl Operation for RequestScan {
    const NAME: &'static str = "restore.request_scan";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut scan = tx.get::<ChargeScan>("").await?.unwrap_or_default();
        let is_same_shard = |other: &RestoredShard| other.shard == self.shard.shard;
        let mut known = scan.waiting.iter().chain(&scan.running);
        if known.any(|other| is_same_shard(other) && other.epoch >= self.shard.epoch) {
            return Ok(());
        }
        scan.waiting.retain(|other| !is_same_shard(other));
        scan.waiting.push(self.shard);
        tx.put("", &scan).await?;
        tx.schedule(&ScanCharges {})
    }
}

/// Takes one step of the scan: starts it, or examines one page.
#[derive(Serialize, Deserialize)]
struct ScanCharges {}

impl Job for ScanCharges {
    const TYPE: &'static str = "restore.scan_charges";

    fn queue(&self) -> String {
        RESTORE_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for ScanCharges {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let stored = cx.records.get::<ChargeScan>(attempt.partition, "").await?;
        let before = stored.map(|stored| stored.value).unwrap_or_default();
        if before.running.is_empty() && before.waiting.is_empty() {
            return Ok(JobOutcome::Done);
        }
        let next = scan_page(cx, &before).await?;
        let advance = |scan: Option<ChargeScan>| {
            let mut scan = scan.unwrap_or_default();
            // Otherwise another node has taken this step.
            if (&scan.running, &scan.cursor) == (&before.running, &before.cursor) {
                scan.cursor.clone_from(&next);
                if next.is_none() {
                    scan.running = std::mem::take(&mut scan.waiting);
                }
            }
            Ok(scan)
        };
        cx.records.update(attempt.partition, "", advance).await?;
        Ok(JobOutcome::RunAt(cx.now_ms()))
    }
}

/// Returns the cursor of the next page. After the last one, the running shards are marked as scanned.
async fn scan_page(cx: &Context, scan: &ChargeScan) -> Result<Option<String>> {
    let Some(since_ms) = scan.running.iter().map(|restored| restored.since_ms).min() else {
        return Ok(None);
    };
    let listing = processor(cx)?.attempts(since_ms.saturating_sub(LOOKBACK_MS), scan.cursor.as_deref());
    let page = with_timeout(cx, listing).await?;
    let predates_restore = |attempt: &ChargeAttempt| {
        let shard = cx.ports.cluster.shard_number(&attempt.payment.seller);
        let mut running = scan.running.iter();
        running.any(|restored| restored.shard == shard && attempt.payment.restore_epoch < restored.epoch)
    };
    let attempts = page.attempts.into_iter().filter(predates_restore);
    let checks: Vec<_> = attempts.map(|attempt| examine(cx, attempt)).collect();
    stream::iter(checks)
        .buffered(MAX_CONCURRENT_ATTEMPTS)
        .try_collect::<()>()
        .await?;
    if page.next.is_none() {
        for restored in &scan.running {
            mark_scanned(cx, restored).await?;
        }
    }
    Ok(page.next)
}

async fn examine(cx: &Context, attempt: ChargeAttempt) -> Result<()> {
    if let Some(site) = &attempt.other_site {
        if !covers_an_own_lot(cx, &attempt).await? {
            return Ok(());
        }
        tracing::error!(
            site,
            charge = attempt.id,
            "a restored lot was charged under another site name; set payments.stripe_site to that name"
        );
    }
    let hold = match attempt.is_paid {
        true => attempt.id,
        false if is_committed(cx, &attempt).await? => return Ok(()),
        // The buyer may still have the page open, and a node may be confirming the intent.
        false => {
            let (id, url) = (attempt.id, None);
            match with_timeout(cx, processor(cx)?.close_page(&PreparedCharge { id, url })).await? {
                ChargeOutcome::Paid(hold) => hold,
                ChargeOutcome::Failed(_) => return Ok(()),
                ChargeOutcome::Pending => {
                    return Err(Error::Unavailable(
                        "the processor is still working on a charge from before the restore".into(),
                    ));
                }
            }
        }
    };
    if attempt.payment.is_for_debt() && cx.balance_policy().is_some() {
        return debt_charge::adopt(cx, &hold).await;
    }
    let (payment, lots) = (attempt.payment, attempt.lots);
    cx.call(&RecordLostCharge { payment, hold, lots }).await
}

/// Recognizes the source's charges in a cluster that was restored under another name, such as a promoted drill.
async fn covers_an_own_lot(cx: &Context, attempt: &ChargeAttempt) -> Result<bool> {
    for lot in &attempt.lots {
        if cx.ports.cluster.seller_of(&lot.auction).await?.as_ref() == Some(&attempt.payment.seller) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether the attempt's order has it as a pending payment, and so collects it itself.
async fn is_committed(cx: &Context, attempt: &ChargeAttempt) -> Result<bool> {
    let order = match load(cx, &attempt.payment.seller, attempt.payment.order).await {
        Err(Error::NotFound(_)) => return Ok(false),
        order => order?,
    };
    let mut charges = order.payments.iter().filter_map(|payment| payment.charge());
    Ok(charges.any(|charge| charge.prepared.as_ref().is_some_and(|own| own.id == attempt.id)))
}

async fn mark_scanned(cx: &Context, restored: &RestoredShard) -> Result<()> {
    let (Some(partition), name) = (shard_partition(restored.shard), sortable(restored.epoch)) else {
        return Ok(());
    };
    // A later restore may have discarded this one.
    if let Some(stored) = cx.records.get::<Restore>(&partition, &name).await? {
        reread::start(
            cx,
            &partition,
            restored.epoch,
            restored.since_ms.saturating_sub(LOOKBACK_MS),
        )
        .await?;
        let scanned = Restore {
            is_scanned: true,
            ..stored.value
        };
        cx.records.put_if(&partition, &name, &scanned, stored.version).await?;
    }
    Ok(())
}
