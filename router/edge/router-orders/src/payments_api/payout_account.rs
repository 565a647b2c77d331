//! A seller's account at the card processor.

use super::{PaymentsState, ProviderPage, check_return_path};
use crate::address::parse_country;
use auction::{Id, Reason, Rights};
use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use commerce::{
    payout_accounts::PayoutAccount,
    processor::onboarding::{self, NewAccount},
};
use router_auth::AuthUser;
use router_core::{
    http::{
        Json, Peer,
        problem::{EdgeCode, Problem, Problems},
        text::{invalid, text_line},
    },
    sentence,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const MAX_EMAIL_CHARS: usize = 254;
const MAX_REASON_CHARS: usize = 200;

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
    let account = match PayoutAccount::in_use(&state.commerce, &user.id).await? {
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
    /// The seller's email address, which some providers need for a new account. It is passed on, and not stored.
    #[schema(example = "sam@example.com", max_length = 254)]
    email: Option<String>,
    /// The path on this site to which the page returns.
    #[schema(pattern = "^/", example = "/studio")]
    return_path: String,
}

/// Create a page of the payment provider on which the caller completes their payout account. For sellers, and for
/// former sellers who have an account.
///
/// A country that cannot be paid, or a missing `email` that the provider requires, gets 422. If the provider refuses
/// because of the site's own account, the response is 503, and the node logs the reason. The rate limits are those of a
/// card setup.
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
    let email = request.email.as_deref().map(parse_email).transpose()?;
    check_return_path(&request.return_path)?;
    state.limits.check_provider_page(&user.id, peer)?;
    let new = NewAccount { country, email };
    let url = Box::pin(onboarding::start(cx, &user.id, &new, &request.return_path)).await?;
    Ok(axum::Json(ProviderPage { url }))
}

/// Checks only the shape. The provider's pages let the seller correct the address.
fn parse_email(text: &str) -> Result<String, Problem> {
    let email = text.trim();
    let is_plain = email.len() <= MAX_EMAIL_CHARS && email.bytes().all(|byte| byte.is_ascii_graphic());
    let is_domain = |domain: &str| !domain.contains('@') && domain.trim_matches('.').contains('.');
    match email.split_once('@') {
        Some((name, domain)) if is_plain && !name.is_empty() && is_domain(domain) => Ok(email.into()),
        _ => Err(invalid("email", "must be an email address, such as sam@example.com")),
    }
}

/// Create a link that signs the caller in to the payment provider's dashboard, where they see their balance and change
/// their bank account. The link works once. It needs a payout account that is ready.
#[utoipa::path(post, path = "/api/v1/me/payout-account/dashboard", tag = "payments",
    responses((status = 200, body = ProviderPage), Problems<401, 403, 409, 429, 503>))]
pub(crate) async fn open_dashboard(
    State(state): State<Arc<PaymentsState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<ProviderPage>, Problem> {
    state.admit(&user)?;
    state.limits.check_provider_page(&user.id, peer)?;
    let url = onboarding::dashboard_url(&state.commerce, &user.id).await?;
    Ok(axum::Json(ProviderPage { url }))
}

/// A seller's payout account, as staff see it.
#[derive(Serialize, ToSchema)]
pub(crate) struct StaffPayoutAccount {
    status: PayoutReadiness,
    /// The provider's id of the account.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
}

fn seller_id(id: &str) -> Result<Id, Problem> {
    Id::parse(id).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))
}

/// Get a seller's payout account, and read its status from the payment provider. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/users/{id}/payout-account", tag = "payments", params(("id" = String, Path)),
    responses((status = 200, body = StaffPayoutAccount), Problems<401, 403, 404, 503>))]
pub(crate) async fn get_any(
    State(state): State<Arc<PaymentsState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<StaffPayoutAccount>, Problem> {
    state.limits.check_command(&user)?;
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    let seller = seller_id(&id)?;
    let stored = match PayoutAccount::in_use(&state.commerce, &seller).await? {
        Some(account) if state.limits.allows_provider_read(&user.id) => {
            Some(onboarding::refresh(&state.commerce, &seller, account).await)
        }
        stored => stored,
    };
    Ok(axum::Json(StaffPayoutAccount {
        account: stored.as_ref().map(|account| account.id.clone()),
        status: PayoutAccountBody::from(stored).status,
    }))
}

/// An operator's reset of a payout account.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PayoutAccountReset {
    /// The provider's id of the account, so that a repeated request cannot remove its successor.
    account: String,
    /// Why, for the audit log.
    #[schema(min_length = 1, max_length = 200)]
    reason: String,
}

/// Make the site forget a seller's payout account, so that they can create another, as in another country. Their
/// payouts wait for the new one. For operators. Idempotent, and recorded in the audit log.
///
/// It fails with 409 if the seller has another account by then. They need the seller role to create a new one. The old
/// account stays at the provider with its balance, from which earlier payouts can still be reversed.
#[utoipa::path(post, path = "/api/v1/admin/users/{id}/payout-account/reset", tag = "payments",
    params(("id" = String, Path)), request_body = PayoutAccountReset,
    responses((status = 204), Problems<401, 403, 404, 409, 422, 503>))]
pub(crate) async fn reset(
    State(state): State<Arc<PaymentsState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    Json(request): Json<PayoutAccountReset>,
) -> Result<StatusCode, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    let (seller, account) = (seller_id(&id)?, text_line("account", &request.account, 255, true)?);
    let reason = text_line("reason", &request.reason, MAX_REASON_CHARS, true)?;
    let what = sentence!("Reset payout account {} of seller {}", account, seller);
    let entry = state.audit.begin(&user, what, Some(&reason)).await?;
    let result = onboarding::reset(&state.commerce, &seller, &account).await;
    entry.finish(result).await?;
    Ok(StatusCode::NO_CONTENT)
}
