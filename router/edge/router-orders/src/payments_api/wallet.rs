//! A buyer's saved address and card.

use super::{PaymentsState, ProviderPage, check_return_path};
use crate::address::ShippingAddress;
use axum::extract::State;
use commerce::{processor::wallets, wallet::Wallet};
use router_auth::AuthUser;
use router_core::http::{
    IfMatch, Json, Peer,
    problem::{Problem, Problems},
    text::invalid,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

type WalletResponse = Result<axum::Json<WalletBody>, Problem>;

/// A card that the payment provider keeps.
#[derive(Serialize, ToSchema)]
#[schema(as = SavedCard)]
pub(crate) struct CardBody {
    /// The card network, such as `visa`.
    brand: String,
    /// The last four digits of its number.
    last4: String,
}

/// The address that a buyer's wins are shipped to, and the card that they are charged to.
#[derive(Serialize, ToSchema)]
#[schema(as = Wallet)]
pub struct WalletBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    address: Option<ShippingAddress>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    card: Option<CardBody>,
    /// Send it as `If-Match` with a change of the address, to get 412 instead of overwriting a newer one.
    etag: String,
}

impl From<Wallet> for WalletBody {
    fn from(wallet: Wallet) -> WalletBody {
        WalletBody {
            etag: wallets::address_etag(&wallet).into(),
            address: wallet.address.map(Into::into),
            card: wallet.card.map(|card| CardBody {
                brand: card.brand,
                last4: card.last4,
            }),
        }
    }
}

/// Get the caller's wallet. It includes a card that was just saved on the provider's page.
///
/// If the provider takes more than four seconds to return that card, the response has the wallet as it was.
///
/// Deleting the account deletes the wallet at once, and the provider's record of the buyer ten minutes later.
#[utoipa::path(get, path = "/api/v1/me/wallet", tag = "payments",
    responses((status = 200, body = WalletBody), Problems<401, 403>))]
pub(crate) async fn get(State(state): State<Arc<PaymentsState>>, AuthUser(user): AuthUser) -> WalletResponse {
    state.admit(&user)?;
    let mut wallet = Wallet::of(&state.commerce, &user.id).await?;
    if !wallet.setups.is_empty() && state.limits.allows_provider_read(&user.id) {
        wallet = Box::pin(wallets::finish_setups(&state.commerce, &user.id, &wallet)).await?;
    }
    Ok(axum::Json(wallet.into()))
}

/// Save the address that the caller's wins are shipped to. Existing orders keep theirs.
#[utoipa::path(put, path = "/api/v1/me/wallet/address", tag = "payments", request_body = ShippingAddress,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = WalletBody), Problems<401, 403, 412, 422, 503>))]
pub(crate) async fn put_address(
    State(state): State<Arc<PaymentsState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(address): Json<ShippingAddress>,
) -> WalletResponse {
    state.admit(&user)?;
    let address = match erased::spawn_blocking(move || address.validated()).await {
        Ok(validated) => validated?,
        Err(_) => return Err(invalid("address", "cannot be parsed")),
    };
    let wallet = wallets::set_address_if(&state.commerce, &user.id, Some(address.into()), &precondition).await?;
    Ok(axum::Json(wallet.into()))
}

/// Remove the caller's saved address.
#[utoipa::path(delete, path = "/api/v1/me/wallet/address", tag = "payments",
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = WalletBody), Problems<401, 403, 412, 503>))]
pub(crate) async fn delete_address(
    State(state): State<Arc<PaymentsState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
) -> WalletResponse {
    state.admit(&user)?;
    let wallet = wallets::set_address_if(&state.commerce, &user.id, None, &precondition).await?;
    Ok(axum::Json(wallet.into()))
}

/// Remove the caller's saved card. A charge that has started still uses it.
///
/// The card is detached at the provider after ten minutes, or once the buyer has no such charge left.
#[utoipa::path(delete, path = "/api/v1/me/wallet/card", tag = "payments",
    responses((status = 200, body = WalletBody), Problems<401, 403, 503>))]
pub(crate) async fn delete_card(State(state): State<Arc<PaymentsState>>, AuthUser(user): AuthUser) -> WalletResponse {
    state.admit(&user)?;
    let wallet = wallets::remove_card(&state.commerce, &user.id).await?;
    Ok(axum::Json(wallet.into()))
}

/// A request for a page that saves a card.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CardSetupRequest {
    /// The path on this site to which the page returns, whether or not a card was saved.
    #[schema(pattern = "^/", example = "/wallet")]
    return_path: String,
}

/// Create a page of the payment provider on which the caller saves a card. It replaces the saved one.
///
/// A page saves its card only if it is one of the last three, no later page has saved one, and the card has not been
/// removed since. `return_path` is percent-encoded, has at most 512 bytes, and may have a query but no fragment. A site
/// whose `saves_cards` is false returns 409.
///
/// A setup page lets its holder test stolen cards, so the rate limits are fixed. Card setups and onboarding links are
/// limited to 10 at once and then one a minute for an account, and to 30 a minute for an IP address.
#[utoipa::path(post, path = "/api/v1/me/wallet/card-setup", tag = "payments", request_body = CardSetupRequest,
    responses((status = 200, body = ProviderPage), Problems<401, 403, 409, 422, 429, 503>))]
pub(crate) async fn start_card_setup(
    State(state): State<Arc<PaymentsState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    Json(request): Json<CardSetupRequest>,
) -> Result<axum::Json<ProviderPage>, Problem> {
    state.admit(&user)?;
    check_return_path(&request.return_path)?;
    state.limits.check_provider_page(&user.id, peer)?;
    let setup = wallets::start_card_setup(&state.commerce, &user.id, &request.return_path);
    let url = Box::pin(setup).await?;
    Ok(axum::Json(ProviderPage { url }))
}
