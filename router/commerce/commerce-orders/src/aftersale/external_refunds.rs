//! Refunds that the operator's own payment system has made, of payments that it reported with `mark-paid`.
//!
//! The caller may be an API token, so nothing here touches a payment that the seller or the card processor holds.

use crate::{
    access::{Access, Caller, OrderRef, OrderView},
    records::sortable,
    store,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use order_model::{Action, LineIndex, LineState, Money, PaymentMethod};
use serde::{Deserialize, Serialize};

/// Partial refunds of one lot. It bounds the record.
const MAX_PARTIAL_REFUNDS: usize = 10;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<ExternalRefunds>().operation::<RecordRefund>();
}

/// A refund as its payment system reports it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExternalRefund {
    /// Its id in that system.
    pub reference: String,
    /// The part of it that is for this lot.
    pub amount: Money,
}

/// Named after an order and a line. It makes a repeated report harmless, however late that comes.
#[derive(Default, Serialize, Deserialize)]
struct ExternalRefunds {
    refunds: Vec<ExternalRefund>,
}

impl RecordKind for ExternalRefunds {
    const KIND: &'static str = "external_refunds";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the order has the amounts, and the ids are the operator's");
    const ERASURE: Erasure = Erasure::Keep("it is a financial record without personal data");
    const RETENTION: Retention = Retention::Permanent;
}

fn record_name(order: u64, line: LineIndex) -> String {
    format!("{}.{}", sortable(order), line.0)
}

/// Records a full or partial refund, and returns the order. For operators. Idempotent by the refund's reference.
#[erased::boxed]
pub async fn record(cx: &Context, target: &OrderRef, caller: &Caller, refund: ExternalRefund) -> Result<OrderView> {
    if !caller.is_operator {
        return Err(Error::Forbidden("requires the operator role".into()));
    }
    let access = Access::new(cx, target, caller).await?;
    let operation = RecordRefund { access, refund };
    operation.access.call(cx, &operation).await
}

/// The actions that record a refund of `amount`.
fn actions_for(view: &OrderView, amount: Money) -> Result<Vec<Action>> {
    let line = &view.order.lines[view.line];
    let mut payments = view.order.payments_for(view.line);
    if line.funding.is_empty() || payments.any(|payment| payment.method != PaymentMethod::External) {
        return Err(Error::WrongState("this lot was not paid through mark-paid".into()));
    }
    let (state, left) = (line.state(), line.total() - line.refunded());
    if line.undisputed_state() == LineState::Refunded {
        return Err(Error::WrongState("the lot has been refunded in full".into()));
    }
    if amount > left || amount < left && state == LineState::RefundDue {
        return Err(Error::Stale(format!("amount: {left} is left to refund")));
    }
    Ok(match state {
        _ if amount < left => vec![Action::RefundPart { amount: amount.get() }],
        LineState::RefundDue => vec![Action::ConfirmRefund],
        LineState::Disputed => vec![Action::ResolveDispute { refund: true }, Action::ConfirmRefund],
        _ => vec![Action::RefundInFull, Action::ConfirmRefund],
    })
}

#[derive(Serialize, Deserialize)]
struct RecordRefund {
    access: Access,
    refund: ExternalRefund,
}

#[erased::boxed]
impl Operation for RecordRefund {
    const NAME: &'static str = "order.record_external_refund";
    type Output = Option<OrderView>;

    fn partition(&self) -> &Id {
        &self.access.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<OrderView>> {
        let Some(mut view) = self.access.view(tx).await? else {
            return Ok(None);
        };
        if self.access.target.offer.is_none() && view.sale.offers.len() > 1 {
            return Err(Error::invalid("offer", "is required, because the lot has several"));
        }
        view.actor.role = self.access.cashier_role(&view.sale)?;
        let (name, ExternalRefund { reference, amount }) = (record_name(view.order.id, view.line), &self.refund);
        let mut known = tx.get::<ExternalRefunds>(&name).await?.unwrap_or_default();
        match known.refunds.iter().find(|other| other.reference == *reference) {
            Some(same) if same.amount == *amount => return Ok(Some(view)),
            Some(other) => {
                let why = format!("amount: this refund was recorded as {}", other.amount);
                return Err(Error::Stale(why));
            }
            None => {}
        }
        for action in actions_for(&view, *amount)? {
            if matches!(action, Action::RefundPart { .. }) && known.refunds.len() >= MAX_PARTIAL_REFUNDS {
                let why = format!("a lot has at most {MAX_PARTIAL_REFUNDS} partial refunds");
                return Err(Error::Limit(why));
            }
            let request = store::request(tx, view.actor.clone(), view.line, action);
            view.order = store::save(tx, order_model::apply(&view.order, &request)?).await?;
        }
        known.refunds.push(self.refund.clone());
        tx.put(&name, &known).await?;
        Ok(Some(view))
    }
}
