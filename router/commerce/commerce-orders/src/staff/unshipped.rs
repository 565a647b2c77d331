//! An operator's refund of all the lots that a seller has been paid for and has not shipped.

use crate::{jobs::orders::ORDER_QUEUE, store};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    guest_owner::{check_impartial, same_person},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{Action, Actor, Role};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<RefundOrder>().job::<RefundUnshipped>();
}

/// In the seller's partition.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct RefundUnshipped {
    /// The operator.
    pub(super) by: Id,
    /// When they decided. A lot that is paid later stays, however late the job runs.
    pub(super) at_ms: u64,
}

impl Job for RefundUnshipped {
    const TYPE: &'static str = "seller.refund_unshipped";

    fn queue(&self) -> String {
        ORDER_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for RefundUnshipped {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let seller = attempt.partition;
        store::for_each_open_order(cx, seller, |order| async move {
            let operation = RefundOrder {
                seller: seller.clone(),
                order,
                decision: self.clone(),
            };
            cx.call(&operation).await
        })
        .await?;
        Ok(JobOutcome::Done)
    }
}

#[derive(Serialize, Deserialize)]
struct RefundOrder {
    seller: Id,
    order: u64,
    decision: RefundUnshipped,
}

#[erased::boxed]
impl Operation for RefundOrder {
    const NAME: &'static str = "order.refund_unshipped";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let staff_ids = same_person(tx.context(), &self.decision.by).await?;
        let mut order = store::load(tx, self.order).await?;
        for at in order.line_indexes() {
            let paid_ms = order.payment_of(at).and_then(|payment| payment.received_ms);
            let is_covered = paid_ms.is_none_or(|paid_ms| paid_ms <= self.decision.at_ms);
            let is_impartial = check_impartial(&staff_ids, std::slice::from_ref(&order.lines[at].buyer)).is_ok();
            if is_covered && is_impartial && order.can_abandon(at, Role::Operator) {
                let actor = Actor {
                    id: self.decision.by.clone(),
                    role: Role::Operator,
                };
                let request = store::request(tx, actor, at, Action::Abandon);
                order = store::save(tx, order_model::apply(&order, &request)?).await?;
            }
        }
        Ok(())
    }
}
