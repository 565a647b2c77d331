//! A seller's account at the card processor.

use super::{PaymentsState, ProviderPage, check_return_path};
use auction::{Reason, Rights};
use axum::extract::State;
use commerce::{payout_accounts::PayoutAccount, processor::onboarding};
use router_auth::AuthUser;
use router_core::http::{
    Json, Peer,
    problem::{Problem, Problems},
    text::invalid,
};
use router_services::fulfillment::address::parse_country;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// `incomplete`: the provider needs more from the seller, or is still verifying it. Payouts wait until it is `ready`.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PayoutReadiness {
    None,
    Incomplete,
    Ready,
}

/// The account that receives a seller's payouts.
#[derive(Serialize, ToSchema)]
#[schema(as = PayoutAccount)]
pub struct PayoutAccountBody {
    status: PayoutReadiness,
}

impl From<Option<PayoutAccount>> for PayoutAccountBody {
    fn from(account: Option<PayoutAccount>) -> PayoutAccountBody {
        let status = match account {
            None => PayoutReadiness::None,
            Some(account) if account.is_ready => PayoutReadiness::Ready,
            Some(_) => PayoutReadiness::Incomplete,
        };
        PayoutAccountBody { status }
    }
}

/// Get the caller's payout account. While it is incomplete, its status is read from the payment provider.
#[utoipa::path(get, path = "/api/v1/me/payout-account", tag = "payments",
    responses((status = 200, body = PayoutAccountBody), Problems<401, 403>))]
pub(crate) async fn get(
    State(state): State<Arc<PaymentsState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<PayoutAccountBody>, Problem> {
    state.admit(&user)?;
    let account = match PayoutAccount::of(&state.commerce, &user.id).await? {
        Some(account) if !account.is_ready && state.limits.allows_provider_read(&user.id) => {
            Some(Box::pin(onboarding::refresh(&state.commerce, &user.id, account)).await)
        }
        account => account,
    };
    Ok(axum::Json(account.into()))
}

/// A request for the page on which a seller completes their payout account.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OnboardingRequest {
    /// The seller's country, as an ISO 3166-1 alpha-2 code. An existing account keeps its country.
    #[schema(example = "US")]
    country: String,
    /// The path on this site to which the page returns.
    #[schema(pattern = "^/", example = "/studio")]
    return_path: String,
}

/// Create a page of the payment provider on which the caller completes their payout account. For sellers, and for
/// former sellers who have an account.
#[utoipa::path(post, path = "/api/v1/me/payout-account/onboarding", tag = "payments", request_body = OnboardingRequest,
    responses((status = 200, body = ProviderPage), Problems<401, 403, 409, 422, 429, 503>))]
pub(crate) async fn start_onboarding(
    State(state): State<Arc<PaymentsState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    Json(request): Json<OnboardingRequest>,
) -> Result<axum::Json<ProviderPage>, Problem> {
    state.admit(&user)?;
    let cx = &state.commerce;
    if !user.rights.has(Rights::SELLER) && PayoutAccount::of(cx, &user.id).await?.is_none() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the seller role"));
    }
    let country = parse_country(&request.country).map_err(|cause| invalid("country", &cause))?;
    check_return_path(&request.return_path)?;
    state.limits.check_provider_page(&user.id, peer)?;
    let url = Box::pin(onboarding::start(cx, &user.id, &country, &request.return_path)).await?;
    Ok(axum::Json(ProviderPage { url }))
}
