//! An operator's decisions about a seller's balance.

use crate::{
    balance::{self, SellerBalance},
    pending_credits,
    state::BooksState,
};
use auction::{Currency, Id};
use axum::extract::{Path, State};
use commerce::{
    orders::{
        model::ledger::Balances,
        staff::{BalanceChange, ChangeBalance},
    },
    records::RecordKind,
};
use router_audit::note_repeat;
use router_auth::AuthUser;
use router_core::{
    audit_text::Sentence,
    http::{
        IdempotencyKey, IfMatch, Json,
        problem::{Problem, Problems},
        text::{invalid, text_line},
    },
    sentence,
    util::currency::is_iso_4217,
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::ToSchema;

const MAX_REASON_CHARS: usize = 200;

/// What to do with the balance.
///
/// - `hold`: stops all payouts. Charges and refunds continue.
/// - `release`: ends the hold, lets a banned seller be paid, and resumes batches after a failure or a reversal.
/// - `end_delay`: ends the delay for new sellers and the wait for the withdrawal period, for the lots that open
///   afterwards. Repeat it if withdrawals were off at the time.
/// - `refund_unshipped`: refunds in the background every paid lot that is neither shipped nor settled, except the
///   operator's own and those with an open chargeback.
/// - `adjust`: credits or charges the seller.
/// - `commission_paid`, `debt_paid`: record what the seller has paid the operator outside the payment provider.
/// - `paid_by_hand`: records a payout outside the provider, of at most what a batch could send, or the return of
///   overpaid commission. Use `hold` first.
/// - `approve_credit`, `cancel_credit`: post or drop a large credit, which waits in `pending_credits`. A positive
///   `adjust` and `debt_paid` are credits. Its author can approve one only from its `due_ms`.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BalanceActionName {
    Hold,
    Release,
    EndDelay,
    ApproveCredit,
    CancelCredit,
    RefundUnshipped,
    Adjust,
    CommissionPaid,
    DebtPaid,
    PaidByHand,
}

/// A decision about a seller's balance.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BalanceAction {
    action: BalanceActionName,
    /// Why. It goes to the audit log. The seller can read the reason of a hold, and of an action with an amount.
    #[schema(min_length = 1, max_length = 200)]
    reason: String,
    /// Required with `adjust`, `commission_paid`, `debt_paid` and `paid_by_hand`, and refused otherwise.
    #[schema(pattern = "^[A-Z]{3}$", example = "USD")]
    currency: Option<String>,
    /// In minor units, with `currency`. Only `adjust` takes a negative amount, which charges the seller.
    amount: Option<i64>,
    /// The `id` of a pending credit. Required with `approve_credit` and `cancel_credit`, and refused otherwise.
    credit: Option<u64>,
}

impl BalanceAction {
    fn money(&self) -> Result<(Currency, i64), Problem> {
        let code = self.currency.as_deref();
        let code = code.ok_or_else(|| invalid("currency", "is required with this action"))?;
        let currency = Currency::parse(code).ok_or_else(unknown_currency)?;
        let amount = self.amount;
        Ok((
            currency,
            amount.ok_or_else(|| invalid("amount", "is required with this action"))?,
        ))
    }

    fn payment(&self, change: fn(Currency, u64) -> BalanceChange) -> Result<BalanceChange, Problem> {
        let (currency, amount) = self.money()?;
        let amount = u64::try_from(amount).map_err(|_| invalid("amount", "must be above 0").with_minimum(1))?;
        Ok(change(currency, amount))
    }

    fn change(&self) -> Result<BalanceChange, Problem> {
        let without_money = |change| match (&self.currency, self.amount) {
            (None, None) => Ok(change),
            (Some(_), _) => Err(invalid("currency", "does not apply to this action")),
            (_, Some(_)) => Err(invalid("amount", "does not apply to this action")),
        };
        let credit = || {
            self.credit
                .ok_or_else(|| invalid("credit", "is required with this action"))
        };
        match self.action {
            BalanceActionName::ApproveCredit => without_money(BalanceChange::ApproveCredit(credit()?)),
            BalanceActionName::CancelCredit => without_money(BalanceChange::CancelCredit(credit()?)),
            _ if self.credit.is_some() => Err(invalid("credit", "does not apply to this action")),
            BalanceActionName::RefundUnshipped => without_money(BalanceChange::RefundUnshipped),
            BalanceActionName::Hold => without_money(BalanceChange::Hold),
            BalanceActionName::Release => without_money(BalanceChange::Release),
            BalanceActionName::EndDelay => without_money(BalanceChange::Trust),
            BalanceActionName::Adjust => self.money().map(|(currency, sum)| BalanceChange::Adjust(currency, sum)),
            BalanceActionName::CommissionPaid => self.payment(BalanceChange::CommissionPaid),
            BalanceActionName::PaidByHand => self.payment(BalanceChange::PaidByHand),
            BalanceActionName::DebtPaid => self.payment(BalanceChange::DebtPaid),
        }
    }

    /// The action as the audit log names it.
    fn describe(&self, seller: &auction::Id) -> Sentence {
        let (amount, currency) = (
            self.amount.unwrap_or_default(),
            self.currency.as_deref().unwrap_or_default(),
        );
        let sum = format!("{amount} minor units of {currency}");
        let credit = self.credit.unwrap_or_default();
        match self.action {
            BalanceActionName::Hold => sentence!("Held the payouts of seller {}", seller),
            BalanceActionName::Release => sentence!("Released the payouts of seller {}", seller),
            BalanceActionName::EndDelay => sentence!("Ended the payout delay of seller {}", seller),
            BalanceActionName::ApproveCredit => sentence!("Approved credit {} for seller {}", credit, seller),
            BalanceActionName::CancelCredit => sentence!("Canceled credit {} for seller {}", credit, seller),
            BalanceActionName::RefundUnshipped => sentence!("Refunded the unshipped lots of seller {}", seller),
            BalanceActionName::Adjust => sentence!("Adjusted the balance of seller {} by {}", seller, sum),
            BalanceActionName::CommissionPaid => {
                sentence!("Recorded that seller {} paid {} in commission", seller, sum)
            }
            BalanceActionName::PaidByHand => sentence!("Recorded that seller {} was paid {} by hand", seller, sum),
            BalanceActionName::DebtPaid => sentence!("Recorded that seller {} repaid a debt of {}", seller, sum),
        }
    }
}

fn unknown_currency() -> Problem {
    invalid("currency", "must be an ISO 4217 code, such as USD")
}

/// A withdrawn currency is still accepted for a seller who has a ledger in it.
async fn check_currency(state: &BooksState, seller: &Id, code: &str) -> Result<(), Problem> {
    let records = &state.commerce.records;
    let is_known = is_iso_4217(code) || records.get_raw(Balances::KIND, seller, code).await?.is_some();
    is_known.then_some(()).ok_or_else(unknown_currency)
}

/// Hold or release a seller's payouts, end their delay as a new seller, adjust their balance, or record what they have
/// paid. For operators, except on their own balance. An action with an amount needs an `Idempotency-Key`. Recorded in
/// the audit log.
///
/// A balance remembers the keys of its last 64 actions, and the same key with another change fails with 422. API tokens
/// cannot take these actions.
#[utoipa::path(post, path = "/api/v1/admin/users/{id}/balance/actions", tag = "balances", request_body = BalanceAction,
    params(("id" = String, Path), ("Idempotency-Key" = Option<String>, Header), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SellerBalance), Problems<401, 403, 404, 412, 422, 503>))]
pub(crate) async fn act(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    IdempotencyKey(key): IdempotencyKey,
    Json(request): Json<BalanceAction>,
) -> Result<axum::Json<SellerBalance>, Problem> {
    state.admit_operator(&user)?;
    let (change, reason) = (
        request.change()?,
        text_line("reason", &request.reason, MAX_REASON_CHARS, true)?,
    );
    if request.amount.is_some() && key.is_none() {
        let cause = "is required, so that a retry cannot change the balance twice";
        return Err(invalid("Idempotency-Key", cause));
    }
    let seller = state.find_seller(&id).await?;
    if let Some(code) = &request.currency {
        check_currency(&state, &seller, code).await?;
    }
    let operation = ChangeBalance {
        seller: seller.clone(),
        by: user.id.clone(),
        change,
        reason: reason.clone(),
        key: key.map_or_else(|| rand::random::<u128>().to_string(), |key| String::from(&key)),
    };
    let mut what = request.describe(&seller);
    if let Some(id) = request.credit {
        let credits = pending_credits::read(&state.commerce, &user, &seller).await?;
        if let Some(credit) = credits.into_iter().flatten().find(|credit| credit.id == id) {
            what = what.with_amount(credit.amount, &credit.currency);
        }
    }
    let is_repeat = operation.is_repeat(&state.commerce).await?;
    let what = note_repeat(what, is_repeat);
    let mut entry = state.audit.begin(&user, what, Some(&reason)).await?;
    let result = state.commerce.call_if(&operation, &precondition).await;
    if result.is_ok() && pending_credits::is_waiting(&state.commerce, &operation).await {
        entry.amend(|what| what.with("outcome", "awaits_approval"));
    }
    entry.finish(result).await?;
    Ok(axum::Json(balance::read(&state, &user, seller).await?))
}
