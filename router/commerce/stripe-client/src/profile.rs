//! What the operator's Stripe account can do: the currencies in which it settles, and the countries that it can pay.
//!
//! Stripe converts a charge in another currency, and then refuses to transfer it in the original one. It may also create
//! an account for a seller to whom it then refuses transfers. Both are therefore checked before a buyer is charged.

use crate::{
    api::{
        Endpoint, Result,
        objects::{Account, Balance},
    },
    client::{Client, Profile},
    currency,
};
use std::sync::Arc;

/// A platform in one of these countries can pay sellers in all of them: the US, the UK, Canada, Switzerland and the EEA
/// (<https://docs.stripe.com/connect/cross-border-payouts>). Any other platform can pay only its own country.
const CROSS_BORDER: [&str; 34] = [
    "AT", "BE", "BG", "CA", "CH", "CY", "CZ", "DE", "DK", "EE", "ES", "FI", "FR", "GB", "GR", "HR", "HU", "IE", "IS",
    "IT", "LI", "LT", "LU", "LV", "MT", "NL", "NO", "PL", "PT", "RO", "SE", "SI", "SK", "US",
];

/// The profile without a request. It has only the settings until Stripe has been read.
pub(crate) fn cached(client: &Client) -> Arc<Profile> {
    let loaded = client.profile.load_full();
    loaded.unwrap_or_else(|| Arc::new(client.configured.clone()))
}

/// The profile, which is read from Stripe unless that has been done, or the settings have both lists.
pub(crate) async fn get(client: &Client) -> Result<Arc<Profile>> {
    match client.profile.load_full() {
        Some(profile) => Ok(profile),
        None if !client.configured.currencies.is_empty() && !client.configured.payout_countries.is_empty() => {
            Ok(cached(client))
        }
        None => refresh(client).await,
    }
}

pub(crate) async fn refresh(client: &Client) -> Result<Arc<Profile>> {
    let mut profile = client.configured.clone();
    if profile.currencies.is_empty() {
        profile.currencies = unless_forbidden(settlement_currencies(client).await)?;
    }
    if let Some(account) = unless_forbidden(own_account(client).await.map(Some))? {
        if profile.payout_countries.is_empty() {
            profile.payout_countries = payout_countries(&account);
        }
        profile.country = account.country.unwrap_or_default();
    }
    let profile = Arc::new(profile);
    client.profile.store(Some(profile.clone()));
    Ok(profile)
}

/// A restricted key that may not read a list leaves it unknown, rather than stop all payments.
fn unless_forbidden<T: Default>(list: Result<T>) -> Result<T> {
    match list {
        Err(error) if error.status() == Some(403) => {
            tracing::warn!(%error, "cannot read the Stripe account's currencies or country; run `rushroom doctor`");
            Ok(T::default())
        }
        list => list,
    }
}

pub(crate) async fn own_account(client: &Client) -> Result<Account> {
    client.api.request(Endpoint::GetOwnAccount).send().await
}

/// The currencies in which the account has a balance.
pub(crate) async fn settlement_currencies(client: &Client) -> Result<Vec<String>> {
    let balance: Balance = client.api.request(Endpoint::GetBalance).send().await?;
    let codes = balance.available.iter().map(|funds| &funds.currency);
    Ok(codes.map(|code| code.to_ascii_uppercase()).collect())
}

pub(crate) fn payout_countries(platform: &Account) -> Vec<String> {
    match platform.country.as_deref() {
        Some(country) if CROSS_BORDER.contains(&country) => CROSS_BORDER.map(String::from).into(),
        country => country.into_iter().map(String::from).collect(),
    }
}

/// The currencies that lots may use. All supported ones while the profile's list is unknown.
pub(crate) fn usable_currencies(profile: &Profile) -> impl Iterator<Item = &'static str> {
    let is_listed = |code: &&str| profile.currencies.is_empty() || profile.currencies.iter().any(|own| own == code);
    currency::supported().filter(is_listed)
}

/// How long a platform may hold its sellers' money (<https://docs.stripe.com/connect/account-balances#holding-funds>).
pub(crate) fn holding_days(country: &str) -> Option<u64> {
    match country {
        "" => None,
        "TH" => Some(10),
        "US" => Some(730),
        _ => Some(90),
    }
}

/// Why no batch can be paid from this country.
pub(crate) fn payout_obstacle(country: &str) -> Option<&'static str> {
    (country == "BR").then_some("in Brazil, Stripe transfers only from a single charge, and a batch has several")
}
