//! The staff's credits that wait for an approval.

use auction::Id;
use commerce::{
    Context,
    orders::staff::{BalanceChange, ChangeBalance, StaffCredits},
};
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

/// Whether a change that was accepted is a credit that waits. A failed read counts as no.
pub(crate) async fn is_waiting(cx: &Context, request: &ChangeBalance) -> bool {
    let requested = match request.change {
        BalanceChange::Adjust(currency, amount) if amount > 0 => (currency, amount.unsigned_abs()),
        BalanceChange::DebtPaid(currency, amount) => (currency, amount),
        _ => return false,
    };
    let Ok(Some(stored)) = cx.records.get::<StaffCredits>(&request.seller, "").await else {
        return false;
    };
    stored.value.pending.iter().any(|own| {
        let credit = &own.credit;
        credit.by == request.by
            && credit.reason == request.reason
            && (credit.currency, credit.amount.get()) == requested
    })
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
