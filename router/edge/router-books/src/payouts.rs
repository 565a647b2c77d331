//! The batches in which a seller's balance has been paid out.

use crate::state::BooksState;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{balances::ListBatches, model::batches::PayoutBatch};
use router_auth::AuthUser;
use router_core::http::{
    problem::{EdgeCode, Problem, Problems},
    query,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

const PAGE_DEFAULT: usize = 50;
const PAGE_MAX: usize = 100;

/// Filter and pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PayoutQuery {
    /// A seller's id, for operators and auditors. The default is the caller.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    seller: Option<String>,
    /// At most 100. Requested payouts, at most one per currency, come on top of the first page.
    limit: Option<u32>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// One payout of a seller's balance. Amounts are in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct BalancePayout {
    id: String,
    currency: String,
    /// The amount, before reversals.
    amount: u64,
    /// The part of it that has been reversed at the provider.
    reversed: u64,
    /// `requested` (it leaves the list if it is refused or withdrawn), `accepted` (the provider will finish it later),
    /// `paid`, `failed` (also after `paid`; its money is back in the balance) or `by_hand` (paid outside the provider).
    /// Later releases may add values.
    status: &'static str,
    /// Unix milliseconds.
    created_ms: u64,
    /// The provider's id of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    reference: Option<String>,
    /// The provider's reason for its failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<String>,
}

impl From<PayoutBatch> for BalancePayout {
    fn from(batch: PayoutBatch) -> BalancePayout {
        BalancePayout {
            id: batch.id(),
            currency: batch.currency.as_str().into(),
            amount: batch.amount.get(),
            reversed: batch.reversed.get(),
            status: batch.status.as_str(),
            created_ms: batch.created_ms,
            reference: Some(batch.reference).filter(|text| !text.is_empty()),
            failure: Some(batch.failure).filter(|text| !text.is_empty()),
        }
    }
}

/// A page of a seller's payouts.
#[derive(Serialize, ToSchema)]
pub(crate) struct BalancePayoutPage {
    /// Newest first.
    items: Vec<BalancePayout>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List the payouts of a seller's balance.
#[utoipa::path(get, path = "/api/v1/payouts", tag = "balances", params(PayoutQuery),
    responses((status = 200, body = BalancePayoutPage), Problems<400, 401, 403, 404, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PayoutQuery>, QueryRejection>,
) -> Result<axum::Json<BalancePayoutPage>, Problem> {
    let request = query(params)?;
    let seller = state.admit_reader(&user, request.seller.as_deref()).await?;
    let bad_cursor =
        |_| Problem::edge(EdgeCode::BadRequest).with_field("cursor", "must be the next of a previous page");
    let cursor = request.cursor.as_deref().filter(|text| !text.is_empty());
    let before = cursor.map(str::parse::<u64>).transpose().map_err(bad_cursor)?;
    let limit = request
        .limit
        .map_or(PAGE_DEFAULT, |limit| limit as usize)
        .clamp(1, PAGE_MAX);
    let page = state.commerce.call(&ListBatches { seller, before, limit }).await?;
    Ok(axum::Json(BalancePayoutPage {
        items: page.batches.into_iter().map(Into::into).collect(),
        next: page.next.map(|next| next.to_string()),
    }))
}
