//! How this site takes payments.

use super::PaymentsState;
use axum::extract::State;
use commerce::ports::Charges;
use router_core::http::problem::Problem;
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

/// `direct`: buyers pay sellers themselves. `fake`: payments are pretended. The others are card processors.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PaymentProviderName {
    Direct,
    Fake,
    Stripe,
    Portone,
    Other,
}

impl PaymentProviderName {
    fn of_processor(name: &str) -> PaymentProviderName {
        match name {
            "stripe" => PaymentProviderName::Stripe,
            "portone" => PaymentProviderName::Portone,
            _ => PaymentProviderName::Other,
        }
    }
}

/// `provider`: sellers need a payout account at the card processor. `bank_file`: they need a bank account.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PayoutMethod {
    Provider,
    BankFile,
}

/// The prices that the card processor can charge in one currency, in minor units.
#[derive(Serialize, ToSchema)]
pub(crate) struct PriceLimits {
    minimum: u64,
    maximum: u64,
}

/// How this site takes payments.
#[derive(Serialize, ToSchema)]
pub(crate) struct PaymentSettings {
    provider: PaymentProviderName,
    /// Whether a card processor charges buyers.
    takes_cards: bool,
    /// Whether buyers can save a card. Otherwise they pay on a payment page. Absent without a card processor.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    saves_cards: Option<bool>,
    /// How the site pays its sellers, if it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    payouts: Option<PayoutMethod>,
    /// Whether no real money moves, which a page must say.
    simulated: bool,
    /// The operator's share of each price, in hundredths of a percent.
    commission_bps: u32,
    /// The currencies that lots may use, if the card processor limits them.
    /// A lot in another currency gets 422, as does a `start_price` below the processor's smallest charge, and any price
    /// or shipping fee above its largest.
    #[serde(skip_serializing_if = "Option::is_none")]
    currencies: Option<Vec<String>>,
    /// Those limits for each of the `currencies`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(required = false)]
    price_limits: BTreeMap<String, PriceLimits>,
    /// The countries in which sellers can have a payout account, as ISO 3166-1 alpha-2 codes, if they are known.
    #[serde(skip_serializing_if = "Option::is_none")]
    payout_countries: Option<Vec<String>>,
}

/// Get how this site takes payments.
#[utoipa::path(get, path = "/api/v1/payments", tag = "payments", responses((status = 200, body = PaymentSettings)))]
pub(crate) async fn get(State(state): State<Arc<PaymentsState>>) -> Result<axum::Json<PaymentSettings>, Problem> {
    let (cx, payments) = (&state.commerce, &state.commerce.ports.payments);
    let (provider, simulated) = match payments.charges() {
        Some(cards) => (PaymentProviderName::of_processor(payments.name()), cards.is_simulated()),
        None if payments.is_direct() => (PaymentProviderName::Direct, false),
        None => (PaymentProviderName::Fake, true),
    };
    let commission_bps = commerce::site::commission_bps(cx, u64::MAX).await?;
    let limits = payments.charges().map(Charges::limits).unwrap_or_default();
    let currencies = limits.currencies.iter().map(|currency| currency.as_str().to_owned());
    let price_limits = limits.currencies.iter().filter_map(|currency| {
        let (minimum, maximum) = commerce::chargeable::price_range(cx, *currency)?.into_inner();
        Some((currency.as_str().to_owned(), PriceLimits { minimum, maximum }))
    });
    let unless_empty = |list: Vec<String>| Some(list).filter(|list| !list.is_empty());
    let saves_cards = payments.saved_methods().is_some();
    let payouts = if cx.pays_by_bank_file() {
        Some(PayoutMethod::BankFile)
    } else {
        payments.payouts().map(|_| PayoutMethod::Provider)
    };
    Ok(axum::Json(PaymentSettings {
        provider,
        takes_cards: payments.charges().is_some(),
        saves_cards: payments.charges().map(|_| saves_cards),
        payouts,
        simulated,
        commission_bps,
        currencies: unless_empty(currencies.collect()),
        price_limits: price_limits.collect(),
        payout_countries: unless_empty(limits.payout_countries),
    }))
}
