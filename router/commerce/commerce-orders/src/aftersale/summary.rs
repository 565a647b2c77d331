//! One read of an order's thread, dispute and rating. It includes no private text, so an open page can poll it.

use super::{ratings::check_can_rate, thread::Thread};
use crate::{
    access::{Access, Caller, OrderRef},
    records::{LineRef, sortable},
    related::{
        disputes::{self, OpenDispute},
        ratings::{self, OrderRating},
    },
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    registry::Registry,
};
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ReadSummary>();
}

/// What has followed a sale, as one caller sees it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Summary {
    /// The number of messages.
    pub messages: u32,
    /// The time of the last one.
    pub last_message_ms: Option<u64>,
    /// The number that the caller has not read.
    pub unread: usize,
    /// The lot's dispute, while it is open.
    pub dispute: Option<OpenDispute>,
    /// The order's rating.
    pub rating: OrderRating,
    /// Whether the caller can give or change the rating.
    pub can_rate: bool,
}

/// Reads the summary for an order's buyer, its seller or an operator.
#[erased::boxed]
pub async fn read(cx: &Context, target: &OrderRef, caller: &Caller) -> Result<Summary> {
    let operation = ReadSummary(Access::new(cx, target, caller).await?);
    operation.0.call(cx, &operation).await
}

#[derive(Serialize, Deserialize)]
struct ReadSummary(Access);

#[erased::boxed]
impl Operation for ReadSummary {
    const NAME: &'static str = "order.read_after_sale";
    const IS_READ_ONLY: bool = true;
    type Output = Option<Summary>;

    fn partition(&self) -> &Id {
        &self.0.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<Summary>> {
        let Some(view) = self.0.view(tx).await? else {
            return Ok(None);
        };
        let (order, line) = (view.order.id, view.line);
        let thread = tx.get::<Thread>(&sortable(order)).await?;
        let reader = thread.as_ref().and_then(|thread| thread.participant(view.actor.role));
        let rating = ratings::read(tx, order).await?;
        Ok(Some(Summary {
            messages: thread.as_ref().map_or(0, |thread| thread.count),
            last_message_ms: thread.as_ref().map(|thread| thread.last_ms),
            unread: reader.map_or(0, |reader| reader.unread.len()),
            dispute: tx.get(&disputes::record_name(LineRef { order, line })).await?,
            can_rate: check_can_rate(tx, &self.0, &view, &rating).is_ok(),
            rating,
        }))
    }
}
