//! Sellers at Stripe: connected accounts with the Express Dashboard. Stripe verifies the seller, and the platform bears
//! fees and losses.
//!
//! Stripe does not say in advance which kind of account a platform may create. A new platform has only API v2, an older
//! one may have only v1, and either may need approval for an account that only receives transfers. Creating an account
//! moves no money, so the kinds are tried in turn. API v1 can read the accounts of both.

use crate::{
    api::{
        Endpoint, Error, Result,
        objects::{Account, Link, Object},
    },
    client::Client,
    profile,
};
use auction::Id;
use serde_json::json;
use std::collections::BTreeMap;

/// The codes with which Stripe blames the seller's country.
const COUNTRY_CODES: [&str; 3] = [
    "country_unsupported",
    "capability_not_available_in_country",
    "cross_border_connected_account_creation_not_allowed",
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Creation {
    /// The account's id, and its kind in words.
    Created(String, &'static str),
    /// Sellers in this country cannot be paid.
    UnpayableCountry,
    /// The platform has only API v2, which needs the seller's email address.
    NeedsEmail,
}

pub(crate) async fn create_account(
    client: &Client,
    seller: &Id,
    country: &str,
    email: Option<&str>,
) -> Result<Creation> {
    if !profile::get(client).await?.can_pay(country) {
        return Ok(Creation::UnpayableCountry);
    }
    let mut v2_error = None;
    if let Some(email) = email {
        let create = |takes_cards| create_v2(client, seller, country, email, takes_cards);
        match with_either_capabilities(create).await {
            // A restricted key may lack the permission for v2 alone.
            Err(error) if matches!(error.status(), Some(400 | 403 | 404)) => {
                tracing::info!(%error, "Stripe refused an account of API v2; trying v1");
                v2_error = Some(error);
            }
            creation => return creation,
        }
    }
    match with_either_capabilities(|takes_cards| create_v1(client, seller, country, takes_cards)).await {
        // This refusal has no code.
        Err(error) if error.is_refusal() && error.mentions("/v2/core/accounts") => {
            v2_error.map_or(Ok(Creation::NeedsEmail), Err)
        }
        creation => creation,
    }
}

/// Requests only transfers, for which a seller enters the least, and adds card payments if Stripe insists.
async fn with_either_capabilities<F>(create: impl Fn(bool) -> F) -> Result<Creation>
where
    F: Future<Output = Result<Creation>>,
{
    let needs_card_payments = |error: &Error| {
        let code = error.code().unwrap_or_default();
        code.starts_with("capability_not_available_without_other_capability")
            || (error.is_refusal() && error.mentions("card_payments"))
    };
    let blames_country = |error: &Error| {
        COUNTRY_CODES.contains(&error.code().unwrap_or_default())
            || matches!(error.param(), Some("country" | "identity.country"))
    };
    let mut creation = create(false).await;
    if creation.as_ref().is_err_and(needs_card_payments) {
        creation = create(true).await;
    }
    match creation {
        Err(error) if blames_country(&error) => {
            tracing::warn!(%error, "Stripe refused a seller's country");
            Ok(Creation::UnpayableCountry)
        }
        creation => creation,
    }
}

async fn create_v2(client: &Client, seller: &Id, country: &str, email: &str, takes_cards: bool) -> Result<Creation> {
    let requested = json!({"requested": true});
    let mut body = json!({
        "contact_email": email,
        "dashboard": "express",
        "identity": {"country": country.to_ascii_lowercase()},
        "defaults": {"responsibilities": {"fees_collector": "application", "losses_collector": "application"}},
        "configuration": {"recipient": {"capabilities": {"stripe_balance": {"stripe_transfers": requested}}}},
        "metadata": client.user_tags(seller).into_iter().collect::<BTreeMap<_, _>>(),
    });
    let mut kind = "Accounts v2, transfers only";
    if takes_cards {
        body["configuration"]["merchant"] = json!({"capabilities": {"card_payments": requested}});
        kind = "Accounts v2, transfers and card payments";
    }
    let account: Object = client.api.request(Endpoint::CreateAccountV2).json(body).send().await?;
    Ok(Creation::Created(account.id, kind))
}

async fn create_v1(client: &Client, seller: &Id, country: &str, takes_cards: bool) -> Result<Creation> {
    let mut request = client
        .api
        .request(Endpoint::CreateAccount)
        .param("country", country)
        .param("controller[fees][payer]", "application")
        .param("controller[losses][payments]", "application")
        .param("controller[stripe_dashboard][type]", "express")
        .param("capabilities[transfers][requested]", true)
        .map("metadata", &client.user_tags(seller));
    let mut kind = "Accounts v1, transfers only";
    if takes_cards {
        request = request.param("capabilities[card_payments][requested]", true);
        kind = "Accounts v1, transfers and card payments";
    }
    Ok(Creation::Created(request.send::<Object>().await?.id, kind))
}

pub(crate) async fn onboarding_url(client: &Client, account: &str, return_path: &str) -> Result<String> {
    let url = client.site_url(return_path);
    let request = client
        .api
        .request(Endpoint::CreateAccountLink)
        .param("account", account)
        .param("type", "account_onboarding")
        .param("return_url", &url)
        .param("refresh_url", &url);
    match request.send::<Link>().await {
        Err(error) if error.is_refusal() => tracing::info!(%error, "Stripe refused a link of API v1; trying v2"),
        link => return Ok(link?.url),
    }
    // A link of API v2 must name exactly the account's configurations.
    let mut configurations = vec!["recipient"];
    let capabilities = read(client, account).await?.capabilities.unwrap_or_default();
    configurations.extend(capabilities.card_payments.map(|_| "merchant"));
    let onboarding = json!({"configurations": configurations, "return_url": url, "refresh_url": url});
    let use_case = json!({"type": "account_onboarding", "account_onboarding": onboarding});
    let body = json!({"account": account, "use_case": use_case});
    let request = client.api.request(Endpoint::CreateAccountLinkV2).json(body);
    Ok(request.send::<Link>().await?.url)
}

/// A single-use link that signs the seller in to their Express Dashboard.
pub(crate) async fn dashboard_url(client: &Client, account: &str) -> Result<String> {
    let request = client.api.request_on(Endpoint::CreateLoginLink, account);
    Ok(request.send::<Link>().await?.url)
}

pub(crate) async fn is_ready(client: &Client, id: &str) -> Result<bool> {
    let account = match read(client, id).await {
        // The account has been closed, or has left the platform.
        Err(error) if error.code() == Some("account_invalid") => return Ok(false),
        account => account?,
    };
    let transfers = account.capabilities.unwrap_or_default().transfers;
    if !account.payouts_enabled || transfers.as_deref() != Some("active") {
        return Ok(false);
    }
    let profile = profile::get(client).await?;
    let unpayable = account.country.filter(|country| !profile.can_pay(country));
    if let Some(country) = &unpayable {
        tracing::warn!(
            account = id,
            country,
            "Stripe cannot pay this account's country; reset the account, or set payments.stripe_payout_countries"
        );
    }
    Ok(unpayable.is_none())
}

async fn read(client: &Client, account: &str) -> Result<Account> {
    client.api.request_on(Endpoint::GetAccount, account).send().await
}
