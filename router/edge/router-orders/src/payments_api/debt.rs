//! A seller pays their debt by card.

use super::{PaymentsState, check_return_path};
use auction::Currency;
use axum::extract::State;
use commerce::orders::provider::open_debt_page;
use router_auth::AuthUser;
use router_core::http::{
    Json, Peer,
    problem::{Problem, Problems},
    text::invalid,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// A request for a page on which the caller pays their debt.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DebtPaymentRequest {
    /// The ISO 4217 code of the debt's currency.
    #[schema(example = "USD")]
    currency: String,
    /// The path on this site to which the page returns, whether or not it was paid.
    #[schema(pattern = "^/", example = "/studio")]
    return_path: String,
}

/// A page of the payment provider that takes the payment of a debt.
#[derive(Serialize, ToSchema)]
pub(crate) struct DebtPaymentPage {
    /// Where to send the browser.
    url: String,
    /// What the page charges, in minor units.
    amount: u64,
}

/// Create a page on which the caller pays their whole debt in one currency. A repeat returns the page that is open.
///
/// The page closes after an hour, or when the debt changes. Anything beyond the debt is refunded to the card. The
/// request fails with 409 if there is no debt, the provider cannot charge that amount, the fees would exceed the
/// seller's limit, or an earlier such payment was charged back. The seller then pays the staff, who record `debt_paid`.
#[utoipa::path(post, path = "/api/v1/me/debt-payment", tag = "payments", request_body = DebtPaymentRequest,
    responses((status = 200, body = DebtPaymentPage), Problems<401, 403, 409, 422, 429, 503>))]
pub(crate) async fn start(
    State(state): State<Arc<PaymentsState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    Json(request): Json<DebtPaymentRequest>,
) -> Result<axum::Json<DebtPaymentPage>, Problem> {
    state.admit(&user)?;
    check_return_path(&request.return_path)?;
    let unknown = || invalid("currency", "must be an ISO 4217 code, such as USD");
    let currency = Currency::parse(&request.currency).ok_or_else(unknown)?;
    state.limits.check_provider_page(&user.id, peer)?;
    let page = open_debt_page(&state.commerce, &user.id, currency, &request.return_path).await?;
    Ok(axum::Json(DebtPaymentPage {
        url: page.url,
        amount: page.amount.get(),
    }))
}
