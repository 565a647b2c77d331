//! The endpoint that previews and applies a preset.

use super::presets::{self, Preset};
use crate::site::{SiteState, identity::settings::SellerIdentityRules, returns::SiteReturns, settings, tax::SiteTax};
use axum::extract::State;
use commerce_core::{
    ports::Consistency,
    site::{MarketRules, SiteEdit},
};
use commerce_types::etag::Precondition;
use router_auth::AuthUser;
use router_core::{
    http::{
        Json,
        problem::{Problem, Problems},
        text::invalid,
    },
    sentence,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// The choice of a preset.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PresetRequest {
    /// The id of one of the checklist's `presets`.
    preset: String,
    /// The ISO 3166-1 alpha-2 code of the operator's country. Required if the preset has several.
    country: Option<String>,
    /// Returns the result without saving it.
    #[serde(default)]
    dry_run: bool,
    /// The preview's revision. If the settings have changed since, the request fails with `stale`.
    revision: Option<u64>,
}

impl PresetRequest {
    fn country(&self, preset: &Preset) -> String {
        let only = preset.countries.keys().next().filter(|_| preset.countries.len() == 1);
        self.country
            .as_ref()
            .or(only)
            .map_or("", String::as_str)
            .to_ascii_uppercase()
    }
}

/// A surcharge on sellers' shipping fees.
#[derive(Serialize, ToSchema)]
pub(crate) struct PresetSurcharge {
    countries: Vec<String>,
    postal_prefixes: Vec<String>,
    currency: String,
    /// In minor units.
    fee: u64,
}

/// The settings that a preset can change.
#[derive(Serialize, ToSchema)]
pub(crate) struct PresetSettings {
    currencies: Vec<String>,
    sellers: Option<SellerIdentityRules>,
    returns: SiteReturns,
    ships_by_destination: bool,
    home_countries: Vec<String>,
    excluded_countries: Vec<String>,
    surcharges: Vec<PresetSurcharge>,
    tax: SiteTax,
}

impl PresetSettings {
    fn of(state: &SiteState, rules: &MarketRules) -> PresetSettings {
        let surcharges = rules.shipping.surcharges.iter().map(|zone| PresetSurcharge {
            countries: zone.countries.clone(),
            postal_prefixes: zone.postal_prefixes.clone(),
            currency: zone.currency.as_str().into(),
            fee: zone.fee,
        });
        PresetSettings {
            currencies: rules.currencies.iter().map(|code| code.as_str().into()).collect(),
            sellers: rules.sellers.as_ref().map(SellerIdentityRules::of),
            returns: SiteReturns::of(rules.returns),
            ships_by_destination: rules.shipping.is_enabled,
            home_countries: rules.shipping.home_countries.clone(),
            excluded_countries: rules.shipping.excluded_countries.clone(),
            surcharges: surcharges.collect(),
            tax: SiteTax::of(state, &rules.tax),
        }
    }
}

/// What a preset has changed, or would change.
#[derive(Serialize, ToSchema)]
pub(crate) struct PresetChange {
    /// The revision of the settings that are now in force.
    revision: u64,
    before: PresetSettings,
    after: PresetSettings,
}

/// Preview or apply a preset, which sets identity, returns, shipping and tax in one edit. It keeps the operator's
/// business details and tax rates. For operators. Applying is recorded in the audit log.
#[utoipa::path(post, path = "/api/v1/admin/site/preset", tag = "site", request_body = PresetRequest,
    responses((status = 200, body = PresetChange), Problems<401, 403, 409, 422>))]
pub(crate) async fn post(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<PresetRequest>,
) -> Result<axum::Json<PresetChange>, Problem> {
    state.require_operator(&user)?;
    let preset = presets::find(&request.preset).ok_or_else(|| {
        invalid(
            "preset",
            "must be one of the presets in GET /api/v1/admin/site/checklist",
        )
    })?;
    let country = request.country(preset);
    let site = commerce_core::site::refresh(&state.commerce, Consistency::Linearizable).await?;
    let before = MarketRules::of(&site);
    let rules = preset
        .merge(before.clone(), &country)
        .ok_or_else(|| invalid("country", "must be the preset's country in which you are established"))?;
    if !preset.available_countries(&state.commerce).contains(&country) {
        return Err(invalid("country", "the card processor is not set up for its currency"));
    }
    let mut change = PresetChange {
        revision: site.revision,
        before: PresetSettings::of(&state, &before),
        after: PresetSettings::of(&state, &rules),
    };
    // These lists can have grown beyond their limits.
    settings::currencies(&state.commerce, &change.after.currencies)?;
    SiteTax::of(&state, &rules.tax).validate(&state, &site)?;
    if !request.dry_run {
        let edit = SiteEdit::Preset {
            rules: Box::new(rules),
            if_revision: request.revision.unwrap_or(site.revision),
        };
        let what = sentence!("Applied the preset “{}” for an operator in {}", preset.name, country);
        let what = what.with_changes(&change.before, &change.after);
        change.revision = state.edit(&user, edit, &Precondition::default(), what).await?.revision;
    }
    Ok(axum::Json(change))
}
