//! Endpoints that read and replace the site's settings.

use super::{
    SiteState,
    fees::SiteFees,
    palette::Rgb,
    summary::{SellingMode, SiteCategory, SiteHeadline},
    third_parties::{host_of, parse_search_origin, request_host},
};
use auction::Currency;
use axum::{
    extract::State,
    http::{HeaderMap, Uri},
};
use commerce_core::{
    chargeable::check_shipping_rate,
    context::Context,
    site::{Category, Headline, Selling, Settings, Site, SiteEdit, SiteSection},
};
use router_auth::AuthUser;
use router_core::{
    http::{
        IfMatch, Json,
        problem::{Problem, Problems},
        text::{check_count, in_range, invalid, invalid_text, text_line},
    },
    sentence,
    util::currency::is_iso_4217,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const MAX_NAME_CHARS: usize = 40;
const MAX_HEADLINE_CHARS: usize = 80;
const MAX_CATEGORY_ID_CHARS: usize = 32;
const MAX_CATEGORIES: usize = 30;
const MAX_CURRENCIES: usize = 30;
const MAX_COMMISSION_BPS: u32 = 5_000;

/// The site's settings.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SiteSettings {
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one. Ignored in a request's body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    etag: Option<String>,
    /// Send back the revision that you read, to get `stale` instead of overwriting another operator's change.
    #[schema(maximum = 9_007_199_254_740_991_u64)]
    revision: Option<u64>,
    #[schema(min_length = 1, max_length = 40)]
    name: String,
    /// A request without it keeps the headline, and two empty texts restore the built-in one.
    #[serde(skip_serializing_if = "Option::is_none")]
    headline: Option<SiteHeadline>,
    /// The accent colour. Pages adjust its lightness until text on and in it is readable. `null` is the built-in one.
    #[schema(pattern = "^#[0-9A-Fa-f]{6}$")]
    accent: Option<String>,
    /// The ISO 4217 codes of new lots, with the studio's default first. Empty allows any.
    #[schema(max_items = 30)]
    currencies: Vec<String>,
    /// The operator's share of each price, in hundredths of a percent. `null` leaves it to `orders.commission_bps`.
    #[schema(maximum = 5_000)]
    commission_bps: Option<u32>,
    /// A request without it keeps the rules, and a response lacks it if none is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    fees: Option<SiteFees>,
    #[schema(max_items = 30)]
    categories: Vec<SiteCategory>,
    selling: SellingMode,
    /// Turns on Kakao's search for Korean addresses, on a second host name of this cluster. A request without it keeps
    /// the setting, and an empty text turns the search off.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 100)]
    address_search_origin: Option<String>,
}

impl SiteSettings {
    fn of(site: &Site) -> SiteSettings {
        let settings = &site.settings;
        SiteSettings {
            etag: Some(SiteSection::Settings.etag(site).into()),
            revision: Some(site.revision),
            name: settings.name.clone(),
            headline: settings.headline.clone().map(Into::into),
            accent: settings.accent.clone(),
            currencies: settings.currencies.iter().map(|code| code.as_str().into()).collect(),
            commission_bps: settings.commission_bps,
            fees: (!site.fees.is_empty()).then(|| SiteFees::from(&site.fees)),
            categories: settings.categories.iter().map(SiteCategory::from).collect(),
            selling: settings.selling.into(),
            address_search_origin: settings.address_search_origin.clone(),
        }
    }

    fn validate(&self, cx: &Context, site_hosts: &[Option<String>]) -> Result<Settings, Problem> {
        in_range(
            "commission_bps",
            self.commission_bps.unwrap_or(0),
            0..=MAX_COMMISSION_BPS,
        )?;
        let is_color = |accent: &str| accent.strip_prefix('#').and_then(Rgb::parse).is_some();
        if !self.accent.as_deref().is_none_or(is_color) {
            return Err(invalid("accent", "must be a colour such as #0a8048"));
        }
        let search_origin = self.address_search_origin.as_deref().unwrap_or_default();
        Ok(Settings {
            name: text_line("name", &self.name, MAX_NAME_CHARS, true)?,
            headline: self.headline.as_ref().map_or(Ok(None), headline)?,
            accent: self.accent.as_deref().map(str::to_ascii_lowercase),
            currencies: currencies(cx, &self.currencies)?,
            commission_bps: self.commission_bps,
            categories: categories(&self.categories)?,
            selling: match self.selling {
                SellingMode::Open => Selling::Open,
                SellingMode::Approval => Selling::Approval,
            },
            address_search_origin: parse_search_origin(search_origin, site_hosts)?,
        })
    }
}

fn headline(input: &SiteHeadline) -> Result<Option<Headline>, Problem> {
    let en = text_line("headline.en", &input.en, MAX_HEADLINE_CHARS, false)?;
    let ko = text_line("headline.ko", &input.ko, MAX_HEADLINE_CHARS, false)?;
    Ok((!en.is_empty() || !ko.is_empty()).then_some(Headline { en, ko }))
}

pub(super) fn currencies(cx: &Context, codes: &[String]) -> Result<Vec<Currency>, Problem> {
    check_count("currencies", codes.len(), MAX_CURRENCIES)?;
    let mut currencies = Vec::new();
    for (index, code) in codes.iter().enumerate() {
        let refuse = |cause: &str| invalid(&format!("currencies[{index}]"), cause);
        let currency = Currency::parse(code).filter(|_| is_iso_4217(code));
        let currency = currency.ok_or_else(|| refuse("must be a current ISO 4217 code, such as USD"))?;
        if currencies.contains(&currency) {
            return Err(refuse(&format!("{code} is listed twice")));
        }
        // Free shipping fails only for its currency.
        if check_shipping_rate(cx, currency, 0, 0).is_err() {
            return Err(refuse(&format!("the card processor is not set up for {code}")));
        }
        currencies.push(currency);
    }
    Ok(currencies)
}

fn categories(inputs: &[SiteCategory]) -> Result<Vec<Category>, Problem> {
    check_count("categories", inputs.len(), MAX_CATEGORIES)?;
    let mut categories: Vec<Category> = Vec::new();
    for (index, input) in inputs.iter().enumerate() {
        let field = |name: &str| format!("categories[{index}].{name}");
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if !(1..=MAX_CATEGORY_ID_CHARS).contains(&input.id.len()) || !input.id.chars().all(is_allowed) {
            return Err(invalid_text(
                &field("id"),
                "1 to 32 of a-z 0-9 -",
                &input.id,
                MAX_CATEGORY_ID_CHARS,
            ));
        }
        if categories.iter().any(|earlier| earlier.id == input.id) {
            return Err(invalid(&field("id"), &format!("{} is listed twice", input.id)));
        }
        categories.push(Category {
            id: input.id.clone(),
            name: text_line(&field("name"), &input.name, MAX_NAME_CHARS, true)?,
            name_ko: text_line(&field("name_ko"), &input.name_ko, MAX_NAME_CHARS, false)?,
        });
    }
    Ok(categories)
}

/// Get the site's settings. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/site", tag = "site",
    responses((status = 200, body = SiteSettings), Problems<401, 403>))]
pub(crate) async fn get(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SiteSettings>, Problem> {
    state.require_auditor(&user)?;
    let site = state.latest().await?;
    Ok(axum::Json(SiteSettings::of(&site)))
}

/// Replace the site's settings. Lots that have opened keep their commission and fees. For operators. Recorded in the
/// audit log.
#[utoipa::path(put, path = "/api/v1/admin/site", tag = "site", request_body = SiteSettings,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SiteSettings), Problems<401, 403, 409, 412, 422>))]
pub(crate) async fn put(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    uri: Uri,
    headers: HeaderMap,
    Json(request): Json<SiteSettings>,
) -> Result<axum::Json<SiteSettings>, Problem> {
    state.require_operator(&user)?;
    let site_hosts = [host_of(&state.options.public_url), request_host(&uri, &headers)];
    let mut settings = request.validate(&state.commerce, &site_hosts)?;
    let current = state.latest().await?;
    if request.headline.is_none() {
        settings.headline.clone_from(&current.settings.headline);
    }
    if request.address_search_origin.is_none() {
        settings
            .address_search_origin
            .clone_from(&current.settings.address_search_origin);
    }
    let fees = request.fees.as_ref().map(|fees| fees.validate(&state.commerce));
    let fees = fees.transpose()?;
    let mut edited = Site::clone(&current);
    edited.settings = settings.clone();
    edited.fees = fees.as_ref().unwrap_or(&current.fees).clone();
    let what =
        sentence!("Saved the site settings").with_changes(&SiteSettings::of(&current), &SiteSettings::of(&edited));
    let edit = SiteEdit::Settings {
        settings,
        fees,
        if_revision: request.revision,
    };
    let site = state.edit(&user, edit, &precondition, what).await?;
    Ok(axum::Json(SiteSettings::of(&site)))
}
