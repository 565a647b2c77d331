//! The staff's credits that wait for an approval.

use auction::Id;
use commerce::{Context, orders::staff::StaffCredits};
use router_auth::User;
use router_core::http::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

/// A credit that is not in the balance yet.
#[derive(Serialize, ToSchema)]
pub(crate) struct PendingCredit {
    /// The `credit` of `approve_credit` and `cancel_credit`.
    pub(crate) id: u64,
    /// `adjust` or `debt_paid`.
    action: &'static str,
    pub(crate) currency: String,
    /// In minor units.
    pub(crate) amount: u64,
    /// The operator's id.
    by: String,
    reason: String,
    /// From when its author may approve it, in Unix milliseconds.
    due_ms: u64,
}

/// `None` if none is waiting, or the reader is not staff.
pub(crate) async fn read(cx: &Context, reader: &User, seller: &Id) -> Result<Option<Vec<PendingCredit>>, Problem> {
    if !reader.can_audit() {
        return Ok(None);
    }
    let stored = cx.records.get::<StaffCredits>(seller, "").await?;
    let pending = stored.into_iter().flat_map(|stored| stored.value.pending);
    let credits: Vec<_> = pending
        .map(|own| PendingCredit {
            id: own.id,
            action: if own.credit.is_debt_payment {
                "debt_paid"
            } else {
                "adjust"
            },
            currency: own.credit.currency.as_str().into(),
            amount: own.credit.amount.get(),
            by: String::from(&own.credit.by),
            reason: own.credit.reason,
            due_ms: own.due_ms,
        })
        .collect();
    Ok((!credits.is_empty()).then_some(credits))
}
