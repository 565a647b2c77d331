//! The API's form of a seller's shipping zones and of the site's shipping settings, and their validation.

use crate::address::parse_country;
use auction::Currency;
use commerce::{
    Context,
    chargeable::check_shipping_rate,
    shipping::{MAX_PREFIX_CHARS, ShippingSettings, Zone},
};
use router_core::{
    http::{
        problem::Problem,
        text::{check_count, in_range, invalid},
    },
    util::currency::is_iso_4217,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use utoipa::ToSchema;

const MAX_ZONES: usize = 20;
/// Countries and prefixes in one list. Each becomes an entry of a lot's rate table, which its viewers download.
const MAX_AREAS: usize = 100;
const MAX_FEE: u64 = 1_000_000_000;

/// The shipping fees for some countries, or for a part of one, in minor units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ShippingZone {
    /// The ISO 4217 code of the lots that it applies to.
    #[schema(pattern = "^[A-Z]{3}$")]
    currency: String,
    /// ISO 3166-1 alpha-2 codes. Empty for the rest of the world.
    countries: Vec<String>,
    /// Limits a zone of one country to the postal codes that start with one of these. Each has 1 to 5 letters or digits.
    /// A British one is a whole area or district, so `PA2` does not cover `PA20`.
    #[serde(default)]
    postal_prefixes: Vec<String>,
    /// The fee for a parcel's first lot.
    #[schema(maximum = 1_000_000_000)]
    fee: u64,
    /// The fee for each further lot.
    #[serde(default)]
    #[schema(maximum = 1_000_000_000)]
    additional_fee: u64,
    /// The seller does not ship there, whatever the fees.
    #[serde(default)]
    excluded: bool,
}

impl ShippingZone {
    pub(crate) fn list(zones: &[Zone]) -> Vec<ShippingZone> {
        let body = |zone: &Zone| ShippingZone {
            currency: zone.currency.as_str().into(),
            countries: zone.countries.clone(),
            postal_prefixes: zone.postal_prefixes.clone(),
            fee: zone.fee,
            additional_fee: zone.additional_fee,
            excluded: zone.is_excluded,
        };
        zones.iter().map(body).collect()
    }

    fn validate(&self, cx: &Context, path: &str) -> Result<Zone, Problem> {
        let refuse = |field: &str, cause: &str| invalid(&format!("{path}.{field}"), cause);
        let currency = Currency::parse(&self.currency).filter(|_| is_iso_4217(&self.currency));
        let currency = currency.ok_or_else(|| refuse("currency", "must be a current ISO 4217 code, such as USD"))?;
        in_range(&format!("{path}.fee"), self.fee, 0..=MAX_FEE)?;
        in_range(&format!("{path}.additional_fee"), self.additional_fee, 0..=MAX_FEE)?;
        if check_shipping_rate(cx, currency, self.fee, self.additional_fee).is_err() {
            return Err(refuse(
                "fee",
                "the card processor cannot charge this amount or currency",
            ));
        }
        if !self.postal_prefixes.is_empty() && self.countries.len() != 1 {
            return Err(refuse("postal_prefixes", "need exactly one country"));
        }
        let is_prefix = |text: &String| {
            (1..=MAX_PREFIX_CHARS).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric())
        };
        if !self.postal_prefixes.iter().all(is_prefix) {
            return Err(refuse("postal_prefixes", "each must have 1 to 5 letters or digits"));
        }
        Ok(Zone {
            currency,
            countries: countries(&format!("{path}.countries"), &self.countries)?,
            postal_prefixes: self
                .postal_prefixes
                .iter()
                .map(|text| text.to_ascii_uppercase())
                .collect(),
            fee: self.fee,
            additional_fee: self.additional_fee,
            is_excluded: self.excluded,
        })
    }
}

fn countries(field: &str, codes: &[String]) -> Result<Vec<String>, Problem> {
    check_count(field, codes.len(), MAX_AREAS)?;
    let parsed: Result<BTreeSet<String>, String> = codes.iter().map(|code| parse_country(code)).collect();
    Ok(parsed.map_err(|cause| invalid(field, &cause))?.into_iter().collect())
}

pub(crate) fn validate_zones(cx: &Context, field: &str, inputs: &[ShippingZone]) -> Result<Vec<Zone>, Problem> {
    check_count(field, inputs.len(), MAX_ZONES)?;
    let mut zones = Vec::new();
    let mut areas = BTreeSet::new();
    for (index, input) in inputs.iter().enumerate() {
        let path = format!("{field}[{index}]");
        let zone = input.validate(cx, &path)?;
        if !zone
            .areas()
            .into_iter()
            .all(|area| areas.insert((&input.currency, area)))
        {
            return Err(invalid(&path, "repeats a destination in the same currency"));
        }
        zones.push(zone);
    }
    if areas.len() > MAX_AREAS {
        return Err(
            invalid(field, &format!("at most {MAX_AREAS} countries and prefixes in all")).with_limit(MAX_AREAS),
        );
    }
    Ok(zones)
}

/// The site's settings for shipping by destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SiteShipping {
    /// Without it, a seller's standard rate applies everywhere, and the other fields have no effect.
    enabled: bool,
    /// Where a seller's standard rate applies. Any other country needs a zone of the seller's. Empty for everywhere.
    home_countries: Vec<String>,
    /// No seller ships there.
    excluded_countries: Vec<String>,
    /// Added to a seller's fees, unless the seller has a zone for that area.
    surcharges: Vec<ShippingZone>,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one. Ignored in a request's body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) etag: Option<String>,
}

impl SiteShipping {
    pub(crate) fn of(settings: &ShippingSettings) -> SiteShipping {
        SiteShipping {
            enabled: settings.is_enabled,
            home_countries: settings.home_countries.clone(),
            excluded_countries: settings.excluded_countries.clone(),
            surcharges: ShippingZone::list(&settings.surcharges),
            etag: None,
        }
    }

    /// Whether it matches its schema.
    pub(crate) fn is_well_formed(&self) -> bool {
        let mut zones = self.surcharges.iter();
        zones.all(|zone| Currency::parse(&zone.currency).is_some() && zone.fee.max(zone.additional_fee) <= MAX_FEE)
    }

    pub(crate) fn validate(&self, cx: &Context) -> Result<ShippingSettings, Problem> {
        if self
            .surcharges
            .iter()
            .any(|zone| zone.excluded || zone.countries.is_empty())
        {
            return Err(invalid("surcharges", "each needs a country, and cannot exclude it"));
        }
        let home_countries = countries("home_countries", &self.home_countries)?;
        let excluded_countries = countries("excluded_countries", &self.excluded_countries)?;
        if let Some(code) = excluded_countries.iter().find(|code| home_countries.contains(code)) {
            return Err(invalid("excluded_countries", &format!("{code} is also a home country")));
        }
        Ok(ShippingSettings {
            is_enabled: self.enabled,
            home_countries,
            excluded_countries,
            surcharges: validate_zones(cx, "surcharges", &self.surcharges)?,
        })
    }
}
