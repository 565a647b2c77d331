//! Finds the charge behind a payment form on this site. A form works only while its payment has it as the committed
//! page, so closing the page stops it even if the processor has nothing to close.

use crate::{
    debts::{DebtPayment, DebtPaymentState},
    records::{LineRef, sortable},
    store,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    guest_owner::party_ids,
    registry::Registry,
};
use commerce_types::{
    cards::{PaymentRef, PreparedCharge},
    error::{Error, Result},
};
use order_model::{Action, Order, PaymentIndex};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ExcusePayer>();
}

/// A form that can be paid.
pub struct OpenForm {
    /// The user, or the guest that they have claimed.
    pub payer: Id,
    /// The committed charge.
    pub charge: PreparedCharge,
}

/// Fails with `Error::NotFound` unless the form is open and the user's.
#[erased::boxed]
pub async fn find_open(cx: &Context, payment: &PaymentRef, user: &Id, form: &str) -> Result<OpenForm> {
    let found = if payment.is_for_debt() {
        of_debt(cx, payment).await?.filter(|open| open.payer == *user)
    } else {
        let order = cx
            .records
            .get::<Order>(&payment.seller, &sortable(payment.order))
            .await?;
        let own_ids = party_ids(cx, user).await?;
        order.and_then(|stored| of_order(&stored.value, PaymentIndex(payment.payment), &own_ids))
    };
    let suffix = format!("/{form}");
    let is_committed = |open: &OpenForm| open.charge.url.as_ref().is_some_and(|url| url.ends_with(&suffix));
    let closed = || Error::NotFound("this payment page has been paid or closed, or is not yours".into());
    found.filter(is_committed).ok_or_else(closed)
}

fn of_order(order: &Order, payment: PaymentIndex, own_ids: &[Id]) -> Option<OpenForm> {
    let mut lines = order.lines.iter();
    let own = lines.find(|line| line.payment() == Some(payment) && own_ids.contains(&line.buyer))?;
    Some(OpenForm {
        payer: own.buyer.clone(),
        charge: order.payments[payment].charge()?.prepared.clone()?,
    })
}

async fn of_debt(cx: &Context, payment: &PaymentRef) -> Result<Option<OpenForm>> {
    let name = DebtPayment::name(payment.payment);
    let stored = cx.records.get::<DebtPayment>(&payment.seller, &name).await?;
    let Some(DebtPaymentState::Open(charge)) = stored.map(|stored| stored.value.state) else {
        return Ok(None);
    };
    let payer = payment.seller.clone();
    Ok(Some(OpenForm { payer, charge }))
}

/// Spares a buyer the strike for a payment's lots, because they have tried to pay while the processor was failing.
#[erased::boxed]
pub async fn excuse_payer(cx: &Context, payment: &PaymentRef) -> Result<()> {
    if payment.is_for_debt() {
        return Ok(());
    }
    cx.call(&ExcusePayer(payment.clone())).await
}

#[derive(Serialize, Deserialize)]
struct ExcusePayer(PaymentRef);

#[erased::boxed]
impl Operation for ExcusePayer {
    const NAME: &'static str = "order.excuse_payer";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let order = store::load(tx, self.0.order).await?;
        let payment = Some(PaymentIndex(self.0.payment));
        for line in order.lines_where(|line| line.payment() == payment && !line.is_excused) {
            store::apply_as_system(tx, LineRef { order: order.id, line }, Action::Excuse).await?;
        }
        Ok(())
    }
}
