//! Endpoints that read and replace the tax settings.

use super::{SiteState, identity::settings::IdentityTrigger};
use axum::extract::State;
use commerce_core::site::{Site, SiteEdit, SiteSection};
use commerce_types::address::is_country;
use commerce_types::tax::{CommissionTax, Liability, TaxRate, TaxSettings, TaxSource, WHOLE_PPM};
use router_auth::AuthUser;
use router_core::{
    http::{
        IfMatch, Json,
        problem::{Problem, Problems},
        text::{check_count, in_range, invalid, invalid_text},
    },
    sentence,
    viewer_state::TaxLiability,
};
use router_users::seller_bodies::tax_liability;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use utoipa::ToSchema;

/// Every node polls the settings, so a site with more rates needs a tax service.
const MAX_RATES: usize = 200;
const MAX_REGION_NAMES: usize = 4;
const MAX_NAME_CHARS: usize = 40;
const MAX_CODE_CHARS: usize = 16;

/// What calculates the tax on sales.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SiteTaxSource {
    /// The site's `rates`.
    Table,
    /// The payment provider's tax service.
    Provider,
}

/// A row of the rate table. An empty text matches anything.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SiteTaxRate {
    /// The destination's ISO 3166-1 alpha-2 code.
    country: String,
    /// The code of its state or province, such as `CA`.
    #[serde(default)]
    region: String,
    /// Other ways in which buyers write that region, such as `California`.
    #[serde(default)]
    #[schema(max_items = 4)]
    region_names: Vec<String>,
    /// The start of its postal code.
    #[serde(default)]
    postal_prefix: String,
    /// The id of a category of shows.
    #[serde(default)]
    category: String,
    /// The whole rate in parts per million: 8.875% is 88750. Rows are not added up.
    #[schema(maximum = 1000000)]
    rate_ppm: u32,
    /// Whether the rate also applies to the shipping fee.
    taxes_shipping: bool,
}

/// The site's tax settings.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SiteTax {
    /// Whether the lots that open now are taxed.
    enabled: bool,
    /// Whether prices and shipping fees include the tax.
    inclusive: bool,
    liability: TaxLiability,
    source: SiteTaxSource,
    #[schema(max_items = 200)]
    rates: Vec<SiteTaxRate>,
    /// The tax service's product tax codes, by the id of a category.
    #[serde(default)]
    tax_codes: BTreeMap<String, String>,
    /// The rate that sellers pay on top of the commission, in parts per million.
    #[serde(default)]
    #[schema(maximum = 1000000)]
    commission_rate_ppm: u32,
    /// The countries whose verified traders pay no tax on the commission if they have a VAT number.
    #[serde(default)]
    reverse_charge_countries: Vec<String>,
    /// How far the months and years of invoices and reports are ahead of UTC, such as 540 for Seoul.
    #[serde(default)]
    #[schema(minimum = -720, maximum = 840)]
    utc_offset_minutes: i32,
    /// The sellers whom the yearly report marks as reportable, by the calendar year's sales and consideration.
    seller_report: Option<IdentityTrigger>,
    /// Whether the payment provider has a tax service. Ignored in a request.
    #[serde(default)]
    provider_available: bool,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one. Ignored in a request's body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    etag: Option<String>,
}

fn ensure(holds: bool, field: &str, why: &str) -> Result<(), Problem> {
    holds.then_some(()).ok_or_else(|| invalid(field, why))
}

fn country(field: &str, text: &str) -> Result<String, Problem> {
    let upper = text.to_ascii_uppercase();
    ensure(is_country(&upper), field, "must be an ISO 3166-1 alpha-2 code").map(|()| upper)
}

fn rate(field: &str, rate_ppm: u32) -> Result<u32, Problem> {
    in_range(field, rate_ppm, 0..=WHOLE_PPM)
}

fn code(field: &str, text: &str) -> Result<String, Problem> {
    let is_valid = text.len() <= MAX_CODE_CHARS && text.chars().all(|c| c.is_ascii_alphanumeric());
    let refuse = || {
        invalid_text(
            field,
            "must be at most 16 ASCII letters and digits",
            text,
            MAX_CODE_CHARS,
        )
    };
    is_valid.then(|| text.to_ascii_uppercase()).ok_or_else(refuse)
}

/// A category that was deleted stays valid where it is stored, because its lots may still need a quote.
fn check_category(site: &Site, field: &str, id: &str) -> Result<(), Problem> {
    let is_stored = site.tax.tax_codes.contains_key(id) || site.tax.rates.iter().any(|row| row.category == id);
    let is_known = id.is_empty() || is_stored || site.has_category(id);
    ensure(is_known, field, "must name one of the site's categories")
}

impl SiteTaxRate {
    fn of(row: &TaxRate) -> SiteTaxRate {
        SiteTaxRate {
            country: row.country.clone(),
            region: row.region.clone(),
            region_names: row.region_names.clone(),
            postal_prefix: row.postal_prefix.clone(),
            category: row.category.clone(),
            rate_ppm: row.rate_ppm,
            taxes_shipping: row.taxes_shipping,
        }
    }

    fn validate(self, site: &Site, path: &str) -> Result<TaxRate, Problem> {
        let field = |name: &str| format!("{path}.{name}");
        let is_name = |name: &String| name.chars().count() <= MAX_NAME_CHARS && name.chars().any(char::is_alphanumeric);
        check_count(&field("region_names"), self.region_names.len(), MAX_REGION_NAMES)?;
        let max_names = if self.region.is_empty() { 0 } else { MAX_REGION_NAMES };
        ensure(
            self.region_names.len() <= max_names && self.region_names.iter().all(is_name),
            &field("region_names"),
            "must be at most 4 names of up to 40 characters, and needs a region",
        )?;
        check_category(site, &field("category"), &self.category)?;
        Ok(TaxRate {
            country: country(&field("country"), &self.country)?,
            region: code(&field("region"), &self.region)?,
            region_names: self.region_names,
            postal_prefix: code(&field("postal_prefix"), &self.postal_prefix)?,
            category: self.category,
            rate_ppm: rate(&field("rate_ppm"), self.rate_ppm)?,
            taxes_shipping: self.taxes_shipping,
        })
    }
}

fn rate_table(site: &Site, rows: Vec<SiteTaxRate>) -> Result<Vec<TaxRate>, Problem> {
    check_count("rates", rows.len(), MAX_RATES)?;
    let mut seen = BTreeSet::new();
    let mut rates = Vec::new();
    for (index, row) in rows.into_iter().enumerate() {
        let path = format!("rates[{index}]");
        let row = row.validate(site, &path)?;
        let is_new = seen.insert((row.jurisdiction(), row.category.clone()));
        ensure(is_new, &path, "repeats the place and the category of an earlier row")?;
        rates.push(row);
    }
    Ok(rates)
}

fn has_service(state: &SiteState) -> bool {
    state.commerce.ports.payments.tax().is_some()
}

impl SiteTax {
    pub(super) fn of(state: &SiteState, settings: &TaxSettings) -> SiteTax {
        SiteTax {
            enabled: settings.is_enabled,
            inclusive: settings.is_inclusive,
            liability: tax_liability(settings.liability),
            source: match settings.source {
                TaxSource::Table => SiteTaxSource::Table,
                TaxSource::Provider => SiteTaxSource::Provider,
            },
            rates: settings.rates.iter().map(SiteTaxRate::of).collect(),
            tax_codes: settings.tax_codes.clone(),
            commission_rate_ppm: settings.commission.rate_ppm,
            reverse_charge_countries: settings.commission.reverse_charge_countries.clone(),
            utc_offset_minutes: settings.utc_offset_minutes,
            seller_report: Some(IdentityTrigger::of(&settings.seller_report)),
            provider_available: has_service(state),
            etag: None,
        }
    }

    fn tagged(state: &SiteState, site: &Site) -> SiteTax {
        let etag = Some(SiteSection::Tax.etag(site).into());
        SiteTax {
            etag,
            ..SiteTax::of(state, &site.tax)
        }
    }

    pub(super) fn validate(self, state: &SiteState, site: &Site) -> Result<TaxSettings, Problem> {
        let liability = match self.liability {
            TaxLiability::Site => Liability::Site,
            TaxLiability::Seller => Liability::Seller,
        };
        let source = match self.source {
            SiteTaxSource::Table => TaxSource::Table,
            SiteTaxSource::Provider => TaxSource::Provider,
        };
        if source == TaxSource::Provider {
            ensure(
                liability == Liability::Site,
                "liability",
                "must be `site` with a tax service",
            )?;
            ensure(has_service(state), "source", "the payment provider has no tax service")?;
        }
        for (category, text) in &self.tax_codes {
            check_category(site, "tax_codes", category)?;
            let is_code = (1..=MAX_NAME_CHARS).contains(&text.len()) && text.chars().all(|c| c.is_ascii_graphic());
            ensure(
                is_code,
                "tax_codes",
                "each code must be 1 to 40 ASCII characters without spaces",
            )?;
        }
        let mut countries = BTreeSet::new();
        for text in &self.reverse_charge_countries {
            countries.insert(country("reverse_charge_countries", text)?);
        }
        let is_offset = (-720..=840).contains(&self.utc_offset_minutes);
        ensure(is_offset, "utc_offset_minutes", "must be from -720 to 840")?;
        let seller_report = self.seller_report.map(|trigger| trigger.parse("seller_report"));
        Ok(TaxSettings {
            is_enabled: self.enabled,
            is_inclusive: self.inclusive,
            liability,
            source,
            rates: rate_table(site, self.rates)?,
            tax_codes: self.tax_codes,
            utc_offset_minutes: self.utc_offset_minutes,
            seller_report: seller_report.transpose()?.unwrap_or_default(),
            commission: CommissionTax {
                rate_ppm: rate("commission_rate_ppm", self.commission_rate_ppm)?,
                reverse_charge_countries: countries.into_iter().collect(),
            },
        })
    }
}

/// Get the tax settings. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/site/tax", tag = "site",
    responses((status = 200, body = SiteTax), Problems<401, 403>))]
pub(crate) async fn get(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SiteTax>, Problem> {
    state.require_auditor(&user)?;
    let site = state.latest().await?;
    Ok(axum::Json(SiteTax::tagged(&state, &site)))
}

/// Replace the tax settings. Lots that have opened keep their terms, but are quoted at the new rates. For operators.
/// Recorded in the audit log.
#[utoipa::path(put, path = "/api/v1/admin/site/tax", tag = "site", request_body = SiteTax,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SiteTax), Problems<401, 403, 409, 412, 422>))]
pub(crate) async fn put(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<SiteTax>,
) -> Result<axum::Json<SiteTax>, Problem> {
    state.require_operator(&user)?;
    let current = state.latest().await?;
    let settings = request.validate(&state, &current)?;
    let (before, after) = (SiteTax::of(&state, &current.tax), SiteTax::of(&state, &settings));
    let what = sentence!("Saved the tax settings").with_changes(&before, &after);
    let site = state
        .edit(&user, SiteEdit::Tax(Box::new(settings)), &precondition, what)
        .await?;
    Ok(axum::Json(SiteTax::tagged(&state, &site)))
}
