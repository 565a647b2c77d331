//! Follows the events that every charge causes, without reading again what its order already knows.

use super::{activity, charges::refresh_payment, lost_charges};
use crate::{
    jobs::payments::{CollectPayments, ReadFee},
    store,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    registry::Registry,
};
use commerce_types::{
    cards::PaymentRef,
    error::{Error, Result},
};
use order_model::PaymentIndex;
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<FollowCharge>();
}

/// Makes sure that a charge's outcome and its fee are read soon, unless they are known.
#[erased::boxed]
pub async fn follow_charge(cx: &Context, payment: &PaymentRef) -> Result<()> {
    if cx.balance_policy().is_some() && cx.call(&FollowCharge(payment.clone())).await? {
        return Ok(());
    }
    refresh_payment(cx, payment).await
}

#[derive(Serialize, Deserialize)]
struct FollowCharge(PaymentRef);

#[erased::boxed]
impl Operation for FollowCharge {
    const NAME: &'static str = "order.follow_charge";
    /// Whether it has dealt with the event.
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.0.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        if lost_charges::refresh(tx, &self.0).await? {
            return Ok(true);
        }
        let order = match store::load(tx, self.0.order).await {
            Err(Error::NotFound(_)) => return Ok(false),
            order => order?,
        };
        let payment = PaymentIndex(self.0.payment);
        let Some(own) = order
            .payments
            .get(payment.0)
            .filter(|_| activity::pays_to_balance(&order))
        else {
            return Ok(false);
        };
        if order.pending_authorizations().contains(&payment) {
            tx.schedule(&CollectPayments { order: order.id })?;
        } else if own.hold().is_some() && own.facts.fee.is_none() {
            tx.schedule(&ReadFee {
                order: order.id,
                payment,
            })?;
        }
        Ok(true)
    }
}
