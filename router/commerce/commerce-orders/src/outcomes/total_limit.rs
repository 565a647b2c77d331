//! Keeps a new bidder's unpaid wins in step with their orders, and stops the bidder while those reach the limit.

use super::{is_outstanding, new_bidder_limit};
use crate::records::sortable;
use auction::Id;
use commerce_core::{
    bidders::{
        self,
        history::OrderKey,
        unpaid_wins::{CHECK_JOB, MAX_WINS, RECHECK_MS, UnpaidWin, UnpaidWins},
    },
    context::{Context, Operation, Transaction},
    inbox::Activity,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
};
use commerce_types::error::Result;
use order_model::Order;
use serde::{Deserialize, Serialize};

/// Counts the win that an activity announces, in its buyer's partition.
pub(crate) async fn add_win(tx: &mut Transaction<'_>, activity: &Activity) -> Result<()> {
    let (Some(link), Some((amount, currency))) = (&activity.order, activity.amount) else {
        return Ok(());
    };
    if link.offer > 1 || new_bidder_limit(tx.context(), currency).is_none() {
        return Ok(());
    }
    bidders::reservations::release(tx, &link.auction).await?;
    if UnpaidWins::is_exempt(tx).await? {
        return Ok(());
    }
    let key = OrderKey {
        seller: link.seller.clone(),
        order: link.id,
    };
    let mut unpaid = UnpaidWins::read(tx).await?;
    unpaid.wins.retain(|win| win.auction != link.auction);
    unpaid.wins.push(UnpaidWin {
        order: key.clone(),
        auction: link.auction.clone(),
        amount,
        currency,
    });
    // A reservation trusts this list, so it must not gain a win whose payment has overtaken this job.
    let order = tx
        .context()
        .records
        .get::<Order>(&key.seller, &sortable(key.order))
        .await?;
    remove_settled(
        &mut unpaid,
        tx.partition(),
        &key,
        order.as_ref().map(|stored| &stored.value),
    );
    unpaid.wins.truncate(MAX_WINS);
    store(tx, &unpaid).await
}

/// Stops counting the wins of one order that are paid or have ended.
pub(super) async fn sync_order(tx: &mut Transaction<'_>, key: &OrderKey, order: Option<&Order>) -> Result<()> {
    let mut unpaid = UnpaidWins::read(tx).await?;
    remove_settled(&mut unpaid, tx.partition(), key, order);
    store(tx, &unpaid).await
}

fn remove_settled(unpaid: &mut UnpaidWins, buyer: &Id, key: &OrderKey, order: Option<&Order>) {
    unpaid.wins.retain(|win| {
        let mut lines = order.into_iter().flat_map(|order| &order.lines);
        win.order != *key
            || lines.any(|line| line.auction == win.auction && line.buyer == *buyer && is_outstanding(line))
    });
}

async fn store(tx: &mut Transaction<'_>, unpaid: &UnpaidWins) -> Result<()> {
    if unpaid.is_at_limit || unpaid.reaches(&tx.context().options.new_bidder_limits) {
        let buyer = tx.partition().clone();
        tx.schedule(&CheckUnpaidWins { buyer })?;
    }
    unpaid.write(tx).await
}

/// Compares a bidder's unpaid wins with their orders, and returns whether they reach the limit.
#[derive(Serialize, Deserialize)]
pub(super) struct CheckUnpaidWins {
    buyer: Id,
}

#[erased::boxed]
impl Operation for CheckUnpaidWins {
    const NAME: &'static str = "bidder.check_unpaid_wins";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.buyer
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let (cx, mut unpaid) = (tx.context(), UnpaidWins::read(tx).await?);
        let mut keys: Vec<OrderKey> = unpaid.wins.iter().map(|win| win.order.clone()).collect();
        keys.dedup();
        let mut reads = Vec::new();
        for key in &keys {
            reads.push(async move { cx.records.get::<Order>(&key.seller, &sortable(key.order)).await });
        }
        let orders = futures_util::future::try_join_all(reads).await?;
        for (key, order) in keys.iter().zip(orders) {
            remove_settled(
                &mut unpaid,
                &self.buyer,
                key,
                order.as_ref().map(|stored| &stored.value),
            );
        }
        unpaid.enforce(tx).await
    }
}

impl Job for CheckUnpaidWins {
    const TYPE: &'static str = CHECK_JOB;

    fn queue(&self) -> String {
        bidders::QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for CheckUnpaidWins {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        if cx.call(self).await? {
            return Ok(JobOutcome::RunAt(cx.now_ms() + RECHECK_MS));
        }
        Ok(JobOutcome::Done)
    }
}
