//! Allows each seller one reversal in flight, and checks their account's balance after it.
//!
//! A provider may let a reversal overdraw the account at the operator's cost. Its client reads the balance first, which
//! proves nothing if another reversal is in flight. A bank payout can still come in between, hence the second read.
//!
//! The slot has no timeout, because its call may still succeed. The holder's `MakeTransfers` job stays scheduled until
//! it has released the slot, and the refunds behind it have their deadlines.

use super::overdrafts::{self, AccountReading};
use crate::{debts::ReversalSlot, jobs::payments::MakeTransfers, records::LineRef, store};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    payout_accounts::PayoutAccount,
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use order_model::{Action, FundingAction, LineIndex, Order, TransferIndex, TransferKind, TransferStatus};
use serde::{Deserialize, Serialize};

/// Further orders are not woken, and poll instead.
const MAX_WAITING: usize = 200;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<BeginReversal>().operation::<EndReversal>();
}

/// Returns whether the provider may be called for a reversal now.
pub(crate) async fn begin(cx: &Context, order: &mut Order, transfer: TransferIndex) -> Result<bool> {
    if cx.balance_policy().is_none() {
        return Ok(true);
    }
    let operation = BeginReversal {
        seller: order.seller.clone(),
        order: order.id,
        transfer,
    };
    let Some(changed) = cx.call(&operation).await? else {
        return Ok(false);
    };
    *order = changed;
    Ok(true)
}

/// Releases the slot if one of the order's reversals holds it and has ended, by its own call or by a webhook.
pub(crate) async fn end(cx: &Context, order: &mut Order) -> Result<()> {
    if cx.balance_policy().is_none() || order.transfers.iter().all(|made| made.kind != TransferKind::Reversal) {
        return Ok(());
    }
    let slot = cx.records.get::<ReversalSlot>(&order.seller, "").await?;
    let holder = slot.and_then(|stored| stored.value.holder);
    let Some((at, transfer)) = holder.filter(|(at, _)| at.order == order.id) else {
        return Ok(());
    };
    let status = order.transfers.get(transfer.0).map(|made| made.status);
    let Some(status) = status.filter(|status| !status.is_active()) else {
        return Ok(());
    };
    let reading = match status {
        TransferStatus::Failed => None,
        _ => read_account(cx, order, at.line).await?,
    };
    let operation = EndReversal {
        seller: order.seller.clone(),
        at,
        transfer,
        status,
        reading,
    };
    *order = cx.call(&operation).await?;
    Ok(())
}

/// A payout that the order has adopted names no account, and then the current one stands in.
async fn read_account(cx: &Context, order: &Order, line: LineIndex) -> Result<Option<AccountReading>> {
    let payouts = order.transfers_of(line, TransferKind::Payout, |status| status == TransferStatus::Done);
    let named = payouts.last().map(|at| order.transfers[*at].destination.clone());
    let account = match named.filter(|account| !account.is_empty()) {
        None => PayoutAccount::of(cx, &order.seller).await?.map(|own| own.id),
        known => known,
    };
    match account {
        Some(account) => overdrafts::read(cx, &account, order.currency).await,
        None => Ok(None),
    }
}

#[derive(Serialize, Deserialize)]
struct BeginReversal {
    seller: Id,
    order: u64,
    transfer: TransferIndex,
}

#[erased::boxed]
impl Operation for BeginReversal {
    const NAME: &'static str = "order.begin_reversal";
    /// `None` if the reversal must wait, or has ended.
    type Output = Option<Order>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<Order>> {
        let order = store::load(tx, self.order).await?;
        if !order.ready_transfers().contains(&self.transfer) {
            return Ok(None);
        }
        let at = LineRef {
            order: self.order,
            line: order.transfers[self.transfer].line,
        };
        let mut slot = tx.get::<ReversalSlot>("").await?.unwrap_or_default();
        if slot.holder.is_some_and(|holder| holder != (at, self.transfer)) {
            if !slot.waiting.contains(&self.order) && slot.waiting.len() < MAX_WAITING {
                slot.waiting.push(self.order);
            }
            return tx.put("", &slot).await.map(|()| None);
        }
        slot.holder = Some((at, self.transfer));
        slot.waiting.retain(|other| *other != self.order);
        tx.put("", &slot).await?;
        let withhold = Action::Funding(FundingAction::Withhold);
        store::apply_as_system(tx, at, withhold).await.map(Some)
    }
}

#[derive(Serialize, Deserialize)]
struct EndReversal {
    seller: Id,
    at: LineRef,
    transfer: TransferIndex,
    /// The reversal's status before the account was read.
    status: TransferStatus,
    reading: Option<AccountReading>,
}

#[erased::boxed]
impl Operation for EndReversal {
    const NAME: &'static str = "order.end_reversal";
    type Output = Order;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Order> {
        let order = store::load(tx, self.at.order).await?;
        let mut slot = tx.get::<ReversalSlot>("").await?.unwrap_or_default();
        if slot.holder.take() != Some((self.at, self.transfer)) {
            return Ok(order);
        }
        if order.transfers[self.transfer].status != self.status {
            return Err(Error::Unavailable("the reversal was retried during its check".into()));
        }
        if !slot.waiting.is_empty() {
            let next = slot.waiting.remove(0);
            tx.schedule(&MakeTransfers { order: next })?;
        }
        tx.put("", &slot).await?;
        if let Some(reading) = &self.reading {
            overdrafts::record(tx, reading).await?;
            if !reading.overdrawn.is_zero() {
                return store::advance_money(tx, order).await;
            }
        }
        store::apply_as_system(tx, self.at, Action::Funding(FundingAction::Release)).await
    }
}
