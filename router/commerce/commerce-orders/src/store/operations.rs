//! The operations with which a job reads and changes an order from outside a transaction.

use crate::{jobs::payments::CollectPayments, records::LineRef, store};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{Action, LineIndex, Order};
use serde::{Deserialize, Serialize};

pub(crate) fn register(registry: &mut Registry) {
    registry.operation::<ApplyAsSystem>().operation::<LoadOrder>();
}

/// Applies an action of a job to a whole order.
#[derive(Serialize, Deserialize)]
pub(crate) struct ApplyAsSystem {
    /// The seller.
    pub seller: Id,
    /// The order's id.
    pub order: u64,
    /// The action.
    pub action: Action,
}

#[erased::boxed]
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
            tx.unschedule(&CollectPayments { order });
        }
        Ok(changed)
    }
}

/// A buyer earns no strike for an amount that the card processor does not take.
async fn excuse_unchargeable(tx: &mut Transaction<'_>, id: u64) -> Result<()> {
    let order = store::load(tx, id).await?;
    for line in order.lines_where(|line| line.is_payable()) {
        if !is_chargeable(tx.context(), &order, line) {
            store::apply_as_system(tx, LineRef { order: id, line }, Action::Excuse).await?;
        }
    }
    Ok(())
}

/// Whether the card processor can take the amount due for a line.
pub(crate) fn is_chargeable(cx: &Context, order: &Order, line: LineIndex) -> bool {
    let cards = cx.ports.payments.charges();
    cards.is_none_or(|cards| cards.check_amount(order.currency, order.amount_due(line).get()).is_ok())
}

/// Reads an order on its shard's leader.
#[derive(Serialize, Deserialize)]
pub(crate) struct LoadOrder {
    /// The seller.
    pub seller: Id,
    /// The order's id.
    pub order: u64,
}

#[erased::boxed]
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
