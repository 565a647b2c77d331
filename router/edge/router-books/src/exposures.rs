//! What each seller and buyer could cost the operator, and the staff's review of their limits.

use crate::state::BooksState;
use auction::{Currency, Id, Reason, Rights};
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use commerce::orders::{
    balances::waits::{NextStep, StaffWait},
    model::Party,
    reviews::{self, ReadExposures, SetLimit, UserExposure},
    risk::{ExposureBook, ExposureKey, Listing},
};
use router_auth::AuthUser;
use router_core::{
    audit_text::Sentence,
    http::{
        IfMatch, Json,
        pagination::PageQuery,
        problem::{Problem, Problems},
        query,
        text::{invalid, text_line},
    },
    sentence,
    util::currency::is_iso_4217,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const DEFAULT_PAGE_SIZE: u32 = 50;
const MAX_PAGE_SIZE: u32 = 100;
const MAX_REASON_CHARS: usize = 200;

/// A user has separate limits for their sales and for their purchases.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ExposureRole {
    Seller,
    Buyer,
}

/// What one user could cost the operator in one currency. Amounts are in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct Exposure {
    user: String,
    role: ExposureRole,
    currency: String,
    /// The operator's loss, with the provider's fees, if every unsettled charge were taken back.
    amount: u64,
    /// A seller's payouts and a buyer's charges stop at this amount. The fees of a seller's possible chargebacks count
    /// only beyond the allowance for fees.
    limit: u64,
    /// Charges stop at this amount. For a seller it is above `limit`, by the allowance for fees.
    charge_limit: u64,
    /// Staff have set the limit, so it does not grow with `settled_volume`.
    is_staff_limit: bool,
    /// What was paid and can no longer be taken back.
    settled_volume: u64,
    /// Whether a charge or a payout waits for this limit, or a seller's `amount` exceeds `limit` or three quarters of
    /// `charge_limit`. A held or banned seller needs a review only while a charge waits.
    needs_review: bool,
    /// The total of the lots that are not charged because of this limit.
    held_charges: u64,
    /// The part of a seller's available balance that is not paid because of it.
    held_payouts: u64,
    /// When more charges settle, which lowers `amount`.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_settlement_ms: Option<u64>,
    /// The user's money that waits for a person.
    #[schema(required = false)]
    waits: Vec<WaitingAmount>,
    /// Send it as `If-Match` with a limit, to get 412 instead of overwriting a newer one.
    etag: String,
}

/// What a person must do for an amount. Later releases may add values.
///
/// - `approve_credit`: it is a large credit.
/// - `review_limit`: it exceeds an exposure limit.
/// - `add_account`: its seller has no payout account in their own name, or has erased theirs.
/// - `fix_refusal`: the provider refuses its payout.
/// - `release_returned`: it has come back from the provider or the bank.
/// - `pay_by_hand`: it is owed to a seller, and no batch will send it.
/// - `finish_refund`: its refund needs an operator. The seller's balance lists the lots.
/// - `release_hold`: its seller is held or banned.
/// - `decide_dispute`: it is disputed.
/// - `confirm_delivery`: its lot was settled unshipped.
///
/// The last three are not counted in the staff's queue.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WaitingStep {
    ApproveCredit,
    ReviewLimit,
    ReleaseHold,
    AddAccount,
    FixRefusal,
    ReleaseReturned,
    DecideDispute,
    ConfirmDelivery,
    PayByHand,
    FinishRefund,
}

/// An amount that waits for a person.
#[derive(Serialize, ToSchema)]
pub(crate) struct WaitingAmount {
    step: WaitingStep,
    amount: u64,
    /// Since when some amount has waited for this step, in Unix milliseconds. For `release_hold`, the time of the hold
    /// or the ban.
    since_ms: u64,
}

impl From<StaffWait> for WaitingAmount {
    fn from(wait: StaffWait) -> WaitingAmount {
        WaitingAmount {
            step: match wait.step {
                NextStep::ApproveCredit => WaitingStep::ApproveCredit,
                NextStep::ReviewLimit => WaitingStep::ReviewLimit,
                NextStep::ReleaseHold => WaitingStep::ReleaseHold,
                NextStep::AddAccount => WaitingStep::AddAccount,
                NextStep::FixRefusal => WaitingStep::FixRefusal,
                NextStep::ReleaseReturned => WaitingStep::ReleaseReturned,
                NextStep::DecideDispute => WaitingStep::DecideDispute,
                NextStep::ConfirmDelivery => WaitingStep::ConfirmDelivery,
                NextStep::PayByHand => WaitingStep::PayByHand,
                NextStep::FinishRefund => WaitingStep::FinishRefund,
            },
            amount: wait.amount.get(),
            since_ms: wait.since_ms,
        }
    }
}

impl From<UserExposure> for Exposure {
    fn from(found: UserExposure) -> Exposure {
        let (etag, figures) = (found.etag().into(), found.exposure);
        Exposure {
            etag,
            user: String::from(&found.key.user),
            role: match found.key.party {
                Party::Seller => ExposureRole::Seller,
                Party::Buyer => ExposureRole::Buyer,
            },
            currency: found.key.currency.as_str().into(),
            amount: figures.amount.get(),
            limit: figures.limit.get(),
            charge_limit: figures.charge_limit.get(),
            is_staff_limit: figures.is_staff_limit,
            settled_volume: figures.settled_volume.get(),
            needs_review: figures.listing(found.key.party) == Listing::Waiting,
            held_charges: figures.held_charges.get(),
            held_payouts: figures.held_payouts.get(),
            next_settlement_ms: figures.next_settlement_ms,
            waits: found.waits.into_iter().map(WaitingAmount::from).collect(),
        }
    }
}

/// A page of exposures.
#[derive(Serialize, ToSchema)]
pub(crate) struct ExposureList {
    /// A page may be short, or empty, and still have a `next`.
    items: Vec<Exposure>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// List the exposures of sellers and buyers.
///
/// Limits that need a review come first, then other money that waits for a person, and then the rest. Each group is
/// sorted by the share of the limit. Buyers within a tenth of their limit are left out. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/exposures", tag = "balances", params(PageQuery),
    responses((status = 200, body = ExposureList), Problems<400, 401, 403, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<ExposureList>, Problem> {
    state.admit_staff(&user)?;
    let PageQuery { limit, cursor } = query(params)?;
    let page_size = limit.unwrap_or(DEFAULT_PAGE_SIZE).clamp(1, MAX_PAGE_SIZE);
    let page = reviews::index::list(&state.commerce, cursor.as_deref(), page_size as usize).await?;
    Ok(axum::Json(ExposureList {
        items: page.exposures.into_iter().map(Exposure::from).collect(),
        next: page.next,
    }))
}

/// Refuses a mistyped id. A guest who has only bought is known by their exposure.
async fn find_user(state: &BooksState, id: &str) -> Result<Id, Problem> {
    if let Some(user) = Id::parse(id)
        && state.commerce.records.count::<ExposureBook>(&user).await? > 0
    {
        return Ok(user);
    }
    state.find_seller(id).await
}

/// Read a user's exposures as a seller and as a buyer, in each currency. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/users/{id}/exposures", tag = "balances", params(("id" = String, Path)),
    responses((status = 200, body = ExposureList), Problems<401, 403, 404, 503>))]
pub(crate) async fn of_user(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<ExposureList>, Problem> {
    state.admit_staff(&user)?;
    let read = ReadExposures(find_user(&state, &id).await?);
    let found = state.commerce.call(&read).await?;
    Ok(axum::Json(ExposureList {
        items: found.into_iter().map(Exposure::from).collect(),
        next: None,
    }))
}

/// The result of a review.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExposureLimitInput {
    role: ExposureRole,
    #[schema(pattern = "^[A-Z]{3}$", example = "USD")]
    currency: String,
    /// In minor units, at most 10^15. Without it, the automatic limit applies again.
    limit: Option<u64>,
    /// Why. It goes to the audit log.
    #[schema(min_length = 1, max_length = 200)]
    reason: String,
}

fn describe(SetLimit { key, limit, .. }: &SetLimit) -> Sentence {
    let role = key.party.as_str();
    let code = key.currency.as_str();
    match limit {
        Some(amount) => sentence!(
            "Set the limit of {} {} to {} minor units of {}",
            role,
            key.user,
            amount,
            code
        ),
        None => sentence!("Restored the automatic limit of {} {} in {}", role, key.user, code),
    }
}

/// Set a user's exposure limit, or return to the automatic one. The charges and payouts that then fit resume. For
/// operators, except on their own limits. Recorded in the audit log.
#[utoipa::path(put, path = "/api/v1/admin/users/{id}/exposure-limit", tag = "balances",
    request_body = ExposureLimitInput, params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = Exposure), Problems<401, 403, 404, 409, 412, 422, 503>))]
pub(crate) async fn set_limit(
    State(state): State<Arc<BooksState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<ExposureLimitInput>,
) -> Result<axum::Json<Exposure>, Problem> {
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    state.limits.check_command(&user)?;
    let reason = text_line("reason", &request.reason, MAX_REASON_CHARS, true)?;
    let parsed = Currency::parse(&request.currency).filter(|_| is_iso_4217(&request.currency));
    let currency = parsed.ok_or_else(|| invalid("currency", "must be an ISO 4217 code, such as USD"))?;
    let party = match request.role {
        ExposureRole::Seller => Party::Seller,
        ExposureRole::Buyer => Party::Buyer,
    };
    let operation = SetLimit {
        key: ExposureKey::new(&find_user(&state, &id).await?, party, currency),
        limit: request.limit,
        by: user.id.clone(),
    };
    let exposures = state.commerce.call(&ReadExposures(operation.key.user.clone())).await?;
    let mut what = describe(&operation);
    if let Some(before) = exposures.iter().find(|before| before.key == operation.key) {
        let (amount, code) = (before.exposure.limit.get(), currency.as_str());
        what = what.with("previous_limit", format!("{amount} minor units of {code}"));
    }
    let entry = state.audit.begin(&user, what, Some(&reason)).await?;
    let result = state.commerce.call_if(&operation, &precondition).await;
    let changed = entry.finish(result).await?;
    Ok(axum::Json(changed.into()))
}
