//! Gives a show's unpaid wins the deadline of the latest, and reminds their buyer before it.

use super::is_usual;
use crate::{activities, jobs::payments::HOUR_MS, store};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{Deadline, Order};
use serde::{Deserialize, Serialize};

/// The most time that later wins add, so that a buyer cannot put a payment off for days by winning cheap lots.
const MAX_EXTENSION_MS: u64 = 12 * HOUR_MS;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<RemindBuyer>().operation::<RemindBuyer>();
}

/// Prepares an order for the line that this transaction adds to it.
pub(crate) fn extend_for_new_line(tx: &mut Transaction<'_>, order: &mut Order) -> Result<()> {
    let cx = tx.context();
    if !is_usual(cx) {
        return Ok(());
    }
    let now_ms = tx.now_ms();
    let period_ms = cx.options.payment_period_ms;
    for at in order.lines_where(|line| line.state().is_unpaid() && !line.is_overdue(now_ms)) {
        let line = &mut order.lines[at];
        let extended_ms = now_ms.min(line.created_ms + MAX_EXTENSION_MS) + period_ms;
        if let Deadline::Expires(due_ms) = &mut line.deadline {
            *due_ms = extended_ms.max(*due_ms);
        }
    }
    let reminder = RemindBuyer {
        seller: order.seller.clone(),
        order: order.id,
    };
    let due_ms = unpaid_deadlines(order).fold(now_ms + period_ms, u64::min);
    tx.schedule_at(&reminder, reminder_ms(cx, due_ms))
}

fn unpaid_deadlines(order: &Order) -> impl Iterator<Item = u64> {
    let unpaid = order.lines.iter().filter(|line| line.state().is_unpaid());
    unpaid.filter_map(|line| line.deadline.expires_ms())
}

/// A reminder leaves a quarter of the payment period.
fn reminder_ms(cx: &Context, due_ms: u64) -> u64 {
    due_ms.saturating_sub(cx.options.payment_period_ms / 4)
}

/// A job, and the operation that it runs. The notice has the time at which it was due, so a repeat adds none.
#[derive(Serialize, Deserialize)]
struct RemindBuyer {
    seller: Id,
    order: u64,
}

impl Job for RemindBuyer {
    const TYPE: &'static str = "order.remind_buyer";

    fn queue(&self) -> String {
        "orders".into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }
}

#[erased::boxed]
impl RunJob for RemindBuyer {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        Ok(cx.call(self).await?.map_or(JobOutcome::Done, JobOutcome::RunAt))
    }
}

#[erased::boxed]
impl Operation for RemindBuyer {
    const NAME: &'static str = "order.remind_buyer";
    /// When to run again, if the deadline has moved.
    type Output = Option<u64>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let order = store::load(tx, self.order).await?;
        let now_ms = tx.now_ms();
        let Some(due_ms) = unpaid_deadlines(&order).filter(|due_ms| *due_ms > now_ms).min() else {
            return Ok(None);
        };
        let at_ms = reminder_ms(tx.context(), due_ms);
        if at_ms > now_ms {
            return Ok(Some(at_ms));
        }
        activities::remind_to_pay(tx, &order, at_ms).map(|()| None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_stable() {
        let stored = r#"{"seller":"sue","order":7}"#;
        let job: RemindBuyer = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&job).unwrap(), stored);
    }
}
