//! Seller settings: shipping rates, payment instructions and the return address.

use super::OrdersState;
use crate::shipping_zones::{ShippingZone, SiteShipping, validate_zones};
use auction::{Currency, Id, Money, Reason, Rights};
use axum::extract::{Path, State};
use commerce::{
    Context,
    chargeable::check_shipping_rate,
    orders::terms::{self, ReplaceSettings},
    shipping::Zone,
    site::{self, FeeRules, fee_rules},
};
use router_auth::{AuthUser, Caller};
use router_core::{
    http::{
        IfMatch, Json, Peer,
        problem::{EdgeCode, Problem, Problems},
        text::{check_count, in_range, invalid, invalid_text, text_block},
    },
    util::currency::is_iso_4217,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};
use utoipa::ToSchema;

const MAX_RATES: usize = 20;
const MAX_FEE: Money = 1_000_000_000;
const MAX_INSTRUCTION_CHARS: usize = 1_000;
const MAX_ADDRESS_CHARS: usize = 300;

/// A seller's shipping fees in one currency, in minor units.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ShippingRate {
    /// ISO 4217 currency code.
    #[schema(pattern = "^[A-Z]{3}$")]
    pub(crate) currency: String,
    /// The fee for a shipment's first lot.
    #[schema(maximum = 1_000_000_000)]
    pub(crate) fee: u64,
    /// The fee for each further lot.
    #[schema(maximum = 1_000_000_000)]
    pub(crate) additional_fee: u64,
}

/// A seller's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SellerSettings {
    /// At most one rate per currency. Shipping is free in other currencies.
    pub(crate) shipping: Vec<ShippingRate>,
    /// How to pay the seller directly, such as a bank account. Buyers see it after checkout.
    #[schema(max_length = 1000)]
    pub(crate) payment_instructions: String,
    /// The sender on packing slips. A request without it keeps it, and an empty one removes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 300)]
    pub(crate) return_address: Option<String>,
    /// The rates that exceed the site's cap, with the fees that buyers pay instead. Absent if none does, and ignored in
    /// a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) capped_shipping: Option<Vec<ShippingRate>>,
    /// The rates that differ by destination. A request without it keeps them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) shipping_zones: Option<Vec<ShippingZone>>,
    /// The site's defaults. Absent unless it ships by destination, and ignored in a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) site_shipping: Option<SiteShipping>,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one. Ignored in a request's body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) etag: Option<String>,
}

impl ShippingRate {
    /// The rate that buyers pay.
    fn capped(&self, rules: &FeeRules) -> ShippingRate {
        let cap = |fee| Currency::parse(&self.currency).map_or(fee, |currency| rules.cap_shipping(currency, fee));
        ShippingRate {
            currency: self.currency.clone(),
            fee: cap(self.fee),
            additional_fee: cap(self.additional_fee),
        }
    }
}

impl SellerSettings {
    #[erased::boxed]
    pub async fn of(cx: &Context, seller: &Id) -> Result<SellerSettings, Problem> {
        Ok(SellerSettings::from_stored(
            terms::SellerSettings::of(cx, seller).await?,
        ))
    }

    /// The settings as their seller's form shows them.
    async fn editable(cx: &Context, seller: &Id) -> Result<SellerSettings, Problem> {
        let stored = terms::SellerSettings::of(cx, seller).await?;
        let settings = SellerSettings {
            etag: Some(stored.etag().into()),
            ..SellerSettings::from_stored(stored)
        };
        let settings = settings.with_site_shipping(cx).await?;
        Ok(settings.with_caps(&fee_rules(cx, u64::MAX).await?))
    }

    fn from_stored(stored: terms::SellerSettings) -> SellerSettings {
        let rate = |rate: &terms::ShippingRate| ShippingRate {
            currency: rate.currency.as_str().into(),
            fee: rate.fee,
            additional_fee: rate.additional_fee,
        };
        SellerSettings {
            shipping: stored.shipping.iter().map(rate).collect(),
            payment_instructions: stored.payment_instructions,
            return_address: Some(stored.return_address).filter(|address| !address.is_empty()),
            capped_shipping: None,
            shipping_zones: Some(ShippingZone::list(&stored.zones)).filter(|zones| !zones.is_empty()),
            site_shipping: None,
            etag: None,
        }
    }

    async fn with_site_shipping(self, cx: &Context) -> Result<SellerSettings, Problem> {
        let current = site::current(cx).await?;
        let site_shipping = current.shipping.is_enabled.then(|| SiteShipping::of(&current.shipping));
        Ok(SellerSettings { site_shipping, ..self })
    }

    fn checked_zones(&self, cx: &Context) -> Result<Option<Vec<Zone>>, Problem> {
        if !self.site_shipping.as_ref().is_none_or(SiteShipping::is_well_formed) {
            return Err(invalid("site_shipping", "must be omitted, or be sent back unchanged"));
        }
        let zones = self.shipping_zones.as_ref();
        zones
            .map(|zones| validate_zones(cx, "shipping_zones", zones))
            .transpose()
    }

    fn with_caps(self, rules: &FeeRules) -> SellerSettings {
        let capped = self.shipping.iter().map(|rate| rate.capped(rules));
        let lowered: Vec<_> = capped.filter(|rate| !self.shipping.contains(rate)).collect();
        SellerSettings {
            capped_shipping: (!lowered.is_empty()).then_some(lowered),
            ..self
        }
    }

    /// Rejects a currency that ISO 4217 does not list, unless the seller already has a rate in it.
    async fn check_currencies(&self, cx: &Context, seller: &Id) -> Result<(), Problem> {
        for rate in self.shipping.iter().filter(|rate| !is_iso_4217(&rate.currency)) {
            let stored = SellerSettings::of(cx, seller).await?;
            if stored.shipping.iter().all(|stored| stored.currency != rate.currency) {
                let cause = format!("{} is not a current ISO 4217 code", rate.currency);
                return Err(invalid("shipping.currency", &cause));
            }
        }
        Ok(())
    }

    fn checked_return_address(&self) -> Result<Option<String>, Problem> {
        let address = self.return_address.as_ref();
        address
            .map(|address| text_block("return_address", address, MAX_ADDRESS_CHARS))
            .transpose()
    }

    fn validate(&self) -> Result<(), Problem> {
        check_count("shipping", self.shipping.len(), MAX_RATES)?;
        let is_rate = |rate: &ShippingRate| {
            Currency::parse(&rate.currency).is_some() && rate.fee.max(rate.additional_fee) <= MAX_FEE
        };
        if !self.capped_shipping.iter().flatten().all(is_rate) {
            return Err(invalid("capped_shipping", "must be omitted, or be sent back unchanged"));
        }
        let mut currencies = BTreeSet::new();
        for rate in &self.shipping {
            if Currency::parse(&rate.currency).is_none() || !currencies.insert(&rate.currency) {
                return Err(invalid("shipping.currency", "must be an ISO 4217 code, listed once"));
            }
            in_range("shipping.fee", rate.fee, 0..=MAX_FEE)?;
            in_range("shipping.additional_fee", rate.additional_fee, 0..=MAX_FEE)?;
        }
        let text = &self.payment_instructions;
        if text.chars().count() > MAX_INSTRUCTION_CHARS || text.chars().any(|c| c.is_control() && !c.is_whitespace()) {
            let cause = format!("at most {MAX_INSTRUCTION_CHARS} characters, without control characters");
            return Err(invalid_text(
                "payment_instructions",
                &cause,
                text,
                MAX_INSTRUCTION_CHARS,
            ));
        }
        Ok(())
    }
}

/// Get the caller's seller settings.
#[utoipa::path(get, path = "/api/v1/me/seller-settings", tag = "orders",
    responses((status = 200, body = SellerSettings), Problems<401>))]
pub(crate) async fn get_settings(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SellerSettings>, Problem> {
    Ok(axum::Json(SellerSettings::editable(&state.commerce, &user.id).await?))
}

/// Replace the caller's seller settings. A lot's shipping fees are fixed once it starts, and capped by a pre-bid. A
/// rate above the site's cap is stored, and `capped_shipping` has what buyers pay.
///
/// A seller has at most 20 zones, with 100 countries and prefixes in all. A zone replaces the standard rate for lots in
/// its currency. After a pre-bid, the seller can neither raise a fee of that lot nor drop a destination, but a copy of
/// the lot is not bound.
#[utoipa::path(put, path = "/api/v1/me/seller-settings", tag = "orders", request_body = SellerSettings,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SellerSettings), Problems<401, 403, 412, 422>))]
pub(crate) async fn put_settings(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(settings): Json<SellerSettings>,
) -> Result<axum::Json<SellerSettings>, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::SELLER) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the seller role"));
    }
    settings.validate()?;
    settings.check_currencies(&state.commerce, &user.id).await?;
    let rate = |rate: &ShippingRate| {
        Some(terms::ShippingRate {
            currency: Currency::parse(&rate.currency)?,
            fee: rate.fee,
            additional_fee: rate.additional_fee,
        })
    };
    let replace = ReplaceSettings {
        seller: user.id.clone(),
        shipping: settings.shipping.iter().filter_map(rate).collect(),
        payment_instructions: settings.payment_instructions.clone(),
        return_address: settings.checked_return_address()?,
        zones: settings.checked_zones(&state.commerce)?,
    };
    for rate in &replace.shipping {
        check_shipping_rate(&state.commerce, rate.currency, rate.fee, rate.additional_fee)?;
    }
    state.commerce.call_if(&replace, &precondition).await?;
    Ok(axum::Json(SellerSettings::editable(&state.commerce, &user.id).await?))
}

/// A seller's shipping rates.
#[derive(Serialize, ToSchema)]
pub(crate) struct ShippingRates {
    shipping: Vec<ShippingRate>,
}

/// Get a seller's standard shipping rates, within the site's caps. A lot's sale terms have its fees by destination.
#[utoipa::path(get, path = "/api/v1/users/{id}/shipping", tag = "orders", params(("id" = String, Path)),
    responses((status = 200, body = ShippingRates), Problems<404, 429>))]
pub(crate) async fn shipping_rates(
    State(state): State<Arc<OrdersState>>,
    Path(id): Path<String>,
    Peer(peer): Peer,
    Caller(user): Caller,
) -> Result<axum::Json<ShippingRates>, Problem> {
    state.limits.check_read(peer, user.as_ref())?;
    let seller = Id::parse(&id).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    let rules = fee_rules(&state.commerce, u64::MAX).await?;
    let rates = SellerSettings::of(&state.commerce, &seller).await?.shipping;
    let shipping = rates.iter().map(|rate| rate.capped(&rules)).collect();
    Ok(axum::Json(ShippingRates { shipping }))
}
