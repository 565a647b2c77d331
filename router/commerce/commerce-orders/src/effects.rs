//! The jobs that follow from a change of an order. Each reads the current state, so running one twice is harmless.

use super::{
    aftersale,
    migration::privacy::erase_checkouts,
    provider,
    records::{LineRef, Purchase, RetainedOrder},
    store,
};
use async_trait::async_trait;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome},
    ports::Notification,
    records::{Page, Stored},
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::{
    BALANCES_VERSION,
    error::{Error, Result},
    ids::is_registered,
};
use futures_util::future::try_join_all;
use marketplace::account::AccountOp;
use order_model::{Action, Order};
use serde::{Deserialize, Serialize};

const ORDER_QUEUE: &str = "orders";
/// Orders whose personal data one transaction erases.
const ERASURE_BATCH: usize = 50;
/// The longest wait of the retention job, after which it notices a shorter `orders.address_days`.
const RETENTION_RECHECK_MS: u64 = 86_400_000;
/// Longer than any request takes to commit or time out.
const IN_FLIGHT_MAX_MS: u64 = 60_000;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ApplyAsSystem>().operation::<LoadOrder>();
    registry
        .operation::<ErasePersonalDataBatch>()
        .operation::<IndexPurchase>();
    registry.job::<ExpireOrder>().job::<ExpirePersonalData>();
    registry
        .job::<IndexPurchase>()
        .job::<NotifyBuyer>()
        .job::<ErasePurchases>();
    registry.operation::<RepeatOrderErasure>().job::<RepeatOrderErasure>();
}

/// Applies an action of a job to a whole order.
#[derive(Serialize, Deserialize)]
pub(super) struct ApplyAsSystem {
    pub(super) seller: Id,
    pub(super) order: u64,
    pub(super) action: Action,
}

#[async_trait]
impl Operation for ApplyAsSystem {
    const NAME: &'static str = "order.apply_as_system";
    type Output = Order;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Order> {
        let (order, action) = (self.order, self.action.clone());
        if action == Action::Expire {
            excuse_unchargeable(tx, order).await?;
        }
        let ends_payment = matches!(action, Action::FinishAuthorization { .. } | Action::FinishCharge { .. });
        let changed = store::apply_as_system(tx, LineRef::first_of(order), action).await?;
        if ends_payment && changed.pending_authorizations().is_empty() {
            tx.unschedule(&provider::CollectPayments { order });
        }
        Ok(changed)
    }
}

/// A buyer earns no strike for an amount that the card processor does not take.
async fn excuse_unchargeable(tx: &mut Transaction<'_>, id: u64) -> Result<()> {
    let order = store::load(tx, id).await?;
    for line in order.lines_where(|line| line.is_payable()) {
        if !provider::is_chargeable(tx.context(), &order, line) {
            store::apply_as_system(tx, LineRef { order: id, line }, Action::Excuse).await?;
        }
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
pub(crate) struct LoadOrder {
    pub(crate) seller: Id,
    pub(crate) order: u64,
}

#[async_trait]
impl Operation for LoadOrder {
    const NAME: &'static str = "order.load";
    const IS_READ_ONLY: bool = true;
    type Output = Order;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Order> {
        store::load(tx, self.order).await
    }
}

/// Advances the lines of an order whose deadlines have passed.
#[derive(Serialize, Deserialize)]
pub(super) struct ExpireOrder {
    pub(super) order: u64,
}

#[async_trait]
impl Job for ExpireOrder {
    const TYPE: &'static str = "order.expire";

    fn queue(&self) -> String {
        ORDER_QUEUE.into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }

    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if let Some(resumed_ms) = cx.resumed_after_restore_ms(attempt.partition).await? {
            // The restore may have lost a payment, and nobody could pay while the shard was down or paused.
            let grace_end_ms = resumed_ms + cx.options.payment_period_ms;
            if cx.now_ms() < grace_end_ms {
                return Ok(JobOutcome::RunAt(grace_end_ms));
            }
            if cx.ports.payments.cards().is_some() {
                provider::scanned_epoch(cx, attempt.partition).await?;
            }
        }
        let (seller, order, action) = (attempt.partition.clone(), self.order, Action::Expire);
        let order = cx.call(&ApplyAsSystem { seller, order, action }).await?;
        Ok(order.next_deadline_ms().map_or(JobOutcome::Done, JobOutcome::RunAt))
    }
}

/// Erases the personal data of a seller's orders as their retention periods end.
#[derive(Serialize, Deserialize)]
pub(super) struct ExpirePersonalData {}

impl ExpirePersonalData {
    pub(super) fn next_run_ms(cx: &Context, oldest_ms: u64) -> u64 {
        let expires_ms = oldest_ms.saturating_add(cx.options.address_retention_ms);
        expires_ms.min(cx.now_ms() + RETENTION_RECHECK_MS)
    }
}

#[async_trait]
impl Job for ExpirePersonalData {
    const TYPE: &'static str = "order.expire_personal_data";

    fn queue(&self) -> String {
        "erasure".into()
    }

    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let seller = attempt.partition.clone();
        cx.call(&ErasePersonalDataBatch { seller }).await?;
        Ok(JobOutcome::Done)
    }
}

/// Erases the data of some expired orders, and schedules the job again if any order is left.
#[derive(Serialize, Deserialize)]
struct ErasePersonalDataBatch {
    seller: Id,
}

#[async_trait]
impl Operation for ErasePersonalDataBatch {
    const NAME: &'static str = "order.erase_expired";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let cutoff_ms = tx.now_ms().saturating_sub(tx.context().options.address_retention_ms);
        let oldest = tx.list::<RetainedOrder>(Page::first(ERASURE_BATCH + 1)).await?;
        for (position, retained) in oldest.into_iter().enumerate() {
            let RetainedOrder { order, since_ms } = retained.value;
            if since_ms > cutoff_ms || position == ERASURE_BATCH {
                let due_ms = ExpirePersonalData::next_run_ms(tx.context(), since_ms);
                return tx.schedule_at(&ExpirePersonalData {}, due_ms);
            }
            let erase = Action::ErasePersonalData { is_deferrable: false };
            store::apply_as_system(tx, LineRef::first_of(order), erase).await?;
        }
        Ok(())
    }
}

/// Lists a line among its buyer's purchases: a job in the seller's partition, and an operation in the buyer's.
#[derive(Serialize, Deserialize)]
pub struct IndexPurchase {
    /// The buyer, whose partition gets the entry.
    pub buyer: Id,
    /// The entry's record name.
    pub name: String,
    /// The entry.
    pub purchase: Purchase,
    /// The win or the offer, for the buyer's inbox. Since cluster version 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activity: Option<commerce_core::inbox::Activity>,
}

#[async_trait]
impl Job for IndexPurchase {
    const TYPE: &'static str = "order.index_purchase";

    fn queue(&self) -> String {
        "indexes".into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.purchase.at.order, self.purchase.at.line)
    }

    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}

#[async_trait]
impl Operation for IndexPurchase {
    const NAME: &'static str = "order.index_purchase";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.buyer
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let erased_ms = SellerStatus::read(tx).await?.erased_ms;
        if erased_ms.is_some_and(|erased_ms| self.purchase.added_ms <= erased_ms) {
            // The account's erasure has overtaken this job.
            tx.schedule(&ErasePurchases {})?;
        }
        if let Some(activity) = &self.activity {
            commerce_core::inbox::require_enabled(tx.context())?;
            commerce_core::inbox::add(tx, activity).await?;
            crate::outcomes::total_limit::add_win(tx, activity).await?;
        }
        tx.put(&self.name, &self.purchase).await
    }
}

/// Erases an erased user's personal data from their orders, and the orders from their list.
#[derive(Serialize, Deserialize)]
pub struct ErasePurchases {}

impl ErasePurchases {
    /// Erases a buyer's personal data from their checkouts and orders.
    #[erased::boxed]
    pub async fn erase(cx: &Context, buyer: &Id) -> Result<()> {
        erase_checkouts(cx, buyer).await?;
        let status = cx.records.get::<SellerStatus>(buyer, "").await?;
        let Some(erased_ms) = status.and_then(|status| status.value.erased_ms) else {
            return Ok(());
        };
        let mut after = None::<String>;
        loop {
            let page = Page {
                after: after.as_deref(),
                ..Page::first(ERASURE_BATCH)
            };
            let entries = cx.records.list::<Purchase>(buyer, page).await?;
            let covered = entries.iter().filter(|entry| entry.value.added_ms <= erased_ms);
            let erasures: Vec<_> = covered.map(|entry| erase_purchase(cx, entry)).collect();
            try_join_all(erasures).await?;
            if entries.len() < ERASURE_BATCH {
                return Ok(());
            }
            after = entries.last().map(|entry| entry.name.clone());
        }
    }
}

async fn erase_purchase(cx: &Context, entry: &Stored<Purchase>) -> Result<()> {
    let erasure = RepeatOrderErasure {
        seller: entry.value.seller.clone(),
        buyer: entry.partition.clone(),
        at: entry.value.at,
    };
    if erasure.erase(cx).await? && cx.ports.cluster.version() >= BALANCES_VERSION {
        cx.call(&erasure).await?;
    }
    cx.records.delete_unchanged(entry).await.map(drop)
}

#[async_trait]
impl Job for ErasePurchases {
    const TYPE: &'static str = "order.erase_purchases";

    fn queue(&self) -> String {
        "erasure".into()
    }

    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let erased = ErasePurchases::erase(cx, attempt.partition).await;
        erased.map(|()| JobOutcome::Done)
    }
}

/// Erases an order again, because a checkout, a message or a rating that was in flight may have committed since. The
/// operation schedules the job.
#[derive(Serialize, Deserialize)]
struct RepeatOrderErasure {
    seller: Id,
    buyer: Id,
    at: LineRef,
}

impl RepeatOrderErasure {
    /// Returns whether the order is the buyer's. A restore may have lost it, and given its id to another buyer's.
    async fn erase(&self, cx: &Context) -> Result<bool> {
        let (seller, LineRef { order, line }) = (self.seller.clone(), self.at);
        let load = LoadOrder { seller, order };
        let is_own = match cx.call(&load).await {
            Err(Error::NotFound(_)) => false,
            found => found?.lines.get(line.0).is_some_and(|line| line.buyer == self.buyer),
        };
        if is_own {
            aftersale::privacy::erase_buyer(cx, &load.seller, order).await?;
            let (seller, action) = (load.seller, Action::ErasePersonalData { is_deferrable: true });
            cx.call(&ApplyAsSystem { seller, order, action }).await?;
        }
        Ok(is_own)
    }
}

#[async_trait]
impl Operation for RepeatOrderErasure {
    const NAME: &'static str = "order.repeat_erasure";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule_at(self, tx.now_ms() + IN_FLIGHT_MAX_MS)
    }
}

#[async_trait]
impl Job for RepeatOrderErasure {
    const TYPE: &'static str = "order.repeat_erasure";

    fn queue(&self) -> String {
        "erasure".into()
    }

    fn key(&self) -> String {
        self.at.order.to_string()
    }

    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        // A buyer who has signed in again may have entered the data on purpose. A claimed guest cannot return.
        let has_returned = is_registered(&self.buyer) && {
            let account = cx.ports.cluster.account(&self.buyer, AccountOp::Read).await?;
            account.is_ok_and(|account| !account.issuer.is_empty())
        };
        if !has_returned {
            self.erase(cx).await?;
        }
        Ok(JobOutcome::Done)
    }
}

/// Sends a push notification about a line.
#[derive(Serialize, Deserialize)]
pub(super) struct NotifyBuyer {
    pub(super) line: String,
    pub(super) buyer: Id,
    pub(super) notification: Notification,
}

#[async_trait]
impl Job for NotifyBuyer {
    const TYPE: &'static str = "order.notify";

    fn queue(&self) -> String {
        "notifications".into()
    }

    fn key(&self) -> String {
        self.line.clone()
    }

    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let sent = cx.ports.notifier.notify(&self.buyer, &self.notification).await;
        sent.map(|()| JobOutcome::Done)
    }
}
