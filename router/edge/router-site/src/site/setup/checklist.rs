//! The owner's checklist. Each step is derived from the settings and this node's configuration.

use super::presets::{self, PRESETS, Preset, has_standard_rate};
use crate::site::{SiteState, summary::SiteSummary};
use axum::extract::State;
use commerce_core::{ports::Consistency, site::Site};
use commerce_types::{identity::Trigger, tax::TaxSource};
use router_auth::AuthUser;
use router_core::http::problem::{Problem, Problems};
use serde::Serialize;
use serde_json::json;
use std::sync::Arc;
use utoipa::ToSchema;

/// What a step checks. Those from `sellers` on appear once a preset has been applied.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SetupTopic {
    Preset,
    Business,
    Payments,
    Commission,
    Email,
    Terms,
    Privacy,
    Sellers,
    Returns,
    Dispatch,
    Shipping,
    Tax,
    CommissionTax,
}

/// `review`: it works, but only the operator can tell whether it is enough.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SetupStatus {
    Done,
    Review,
    Missing,
}

/// A step of the checklist.
#[derive(Serialize, ToSchema)]
pub(crate) struct SetupStep {
    topic: SetupTopic,
    status: SetupStatus,
    /// For `business`, the empty fields. For `tax`, the places without a rate, such as `FR` or `US-NY`.
    missing: Vec<String>,
}

impl SetupStep {
    fn new(topic: SetupTopic, is_done: bool) -> SetupStep {
        SetupStep {
            topic,
            status: if is_done {
                SetupStatus::Done
            } else {
                SetupStatus::Missing
            },
            missing: Vec::new(),
        }
    }

    fn lacking(topic: SetupTopic, missing: Vec<String>) -> SetupStep {
        let step = SetupStep::new(topic, missing.is_empty());
        SetupStep { missing, ..step }
    }

    fn review(topic: SetupTopic) -> SetupStep {
        SetupStep {
            status: SetupStatus::Review,
            ..SetupStep::new(topic, false)
        }
    }
}

/// A preset that an operator can apply.
#[derive(Serialize, ToSchema)]
pub(crate) struct SitePreset {
    id: String,
    name: String,
    name_ko: String,
    /// Where its operator can be established. It omits the countries whose currency the card processor cannot charge.
    countries: Vec<String>,
}

/// What a site still lacks. A complete checklist is no evidence of legal compliance.
#[derive(Serialize, ToSchema)]
pub(crate) struct SetupChecklist {
    steps: Vec<SetupStep>,
    presets: Vec<SitePreset>,
    /// The id of the preset that was applied last.
    preset: Option<String>,
    /// The country for which it was applied.
    country: Option<String>,
}

fn business(site: &Site, preset: Option<&Preset>) -> SetupStep {
    let mut given = json!(site.identity.operator);
    given["footer_note"] = json!(site.identity.footer_note);
    given["register_url"] = json!(site.identity.register_url);
    let mut fields = preset.map_or_else(|| vec!["address".to_owned()], |preset| preset.operator_fields.clone());
    fields.insert(0, "legal_name".into());
    fields.retain(|field| given[field.as_str()].as_str().is_none_or(str::is_empty));
    SetupStep::lacking(SetupTopic::Business, fields)
}

fn payments(state: &SiteState) -> SetupStep {
    let payments = &state.commerce.ports.payments;
    match payments.charges() {
        Some(cards) => SetupStep::new(SetupTopic::Payments, !cards.is_simulated()),
        None if payments.is_direct() => SetupStep::review(SetupTopic::Payments),
        None => SetupStep::new(SetupTopic::Payments, false),
    }
}

/// The default is no commission, so a site that wants none confirms that by entering 0.
fn commission(state: &SiteState, site: &Site) -> SetupStep {
    let is_chosen = site.settings.commission_bps.is_some() || state.commerce.options.commission_bps > 0;
    SetupStep::new(SetupTopic::Commission, is_chosen)
}

/// A seller's zones can reach any of the preset's countries, so each needs a rate unless it is excluded.
fn tax(site: &Site, preset: &Preset) -> SetupStep {
    if !site.tax.is_enabled {
        return SetupStep::new(SetupTopic::Tax, false);
    }
    if site.tax.source == TaxSource::Provider {
        return SetupStep::review(SetupTopic::Tax);
    }
    let rates = &site.tax.rates;
    let mut places = Vec::new();
    for country in preset.countries.keys() {
        let is_excluded = site.shipping.is_enabled && site.shipping.excluded_countries.contains(country);
        if is_excluded || has_standard_rate(rates, country) {
            continue;
        }
        if preset.tax.regions.is_empty() || rates.iter().all(|row| row.country != *country) {
            places.push(country.clone());
        } else {
            let regions = preset.tax.regions.iter().map(|region| format!("{country}-{region}"));
            places.extend(regions.filter(|place| !has_standard_rate(rates, place)));
        }
    }
    SetupStep::lacking(SetupTopic::Tax, places)
}

/// What a preset leaves open, and what has since been turned off.
fn preset_steps(state: &SiteState, site: &Site, preset: &Preset) -> Vec<SetupStep> {
    let requires_identity = site
        .identity
        .sellers
        .as_ref()
        .is_some_and(|rules| rules.require != Trigger::Never);
    let ship_ms = site.returns.ship_ms().unwrap_or(state.commerce.options.ship_within_ms);
    let ships_in_time = preset.returns.ship_ms().is_none_or(|limit_ms| ship_ms <= limit_ms);
    let mut steps = vec![
        SetupStep::new(SetupTopic::Sellers, requires_identity),
        SetupStep::new(
            SetupTopic::Returns,
            site.returns.withdrawal_days >= preset.returns.withdrawal_days,
        ),
        SetupStep::new(SetupTopic::Dispatch, ships_in_time),
        SetupStep::new(SetupTopic::Shipping, site.shipping.is_enabled),
        tax(site, preset),
    ];
    if preset.tax.taxes_commission {
        let is_taxed = site.tax.is_enabled && site.tax.commission.rate_ppm > 0;
        steps.push(SetupStep::new(SetupTopic::CommissionTax, is_taxed));
    }
    steps
}

/// Get the set-up checklist and the presets. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/site/checklist", tag = "site",
    responses((status = 200, body = SetupChecklist), Problems<401, 403>))]
pub(crate) async fn get(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SetupChecklist>, Problem> {
    state.require_auditor(&user)?;
    let site = commerce_core::site::refresh(&state.commerce, Consistency::Linearizable).await?;
    let applied = site.preset.as_ref();
    let preset = applied.and_then(|applied| presets::find(&applied.id));
    let summary = SiteSummary::of(&state, &site);
    let mut steps = vec![
        SetupStep::new(SetupTopic::Preset, applied.is_some()),
        business(&site, preset),
        payments(&state),
        commission(&state, &site),
        SetupStep::new(SetupTopic::Email, summary.has_email),
        SetupStep::new(SetupTopic::Terms, summary.terms_url.is_some()),
        SetupStep::new(SetupTopic::Privacy, summary.privacy_url.is_some()),
    ];
    if let Some(preset) = preset {
        steps.extend(preset_steps(&state, &site, preset));
    }
    let choices = PRESETS.iter().map(|preset| SitePreset {
        id: preset.id.clone(),
        name: preset.name.clone(),
        name_ko: preset.name_ko.clone(),
        countries: preset.available_countries(&state.commerce),
    });
    Ok(axum::Json(SetupChecklist {
        steps,
        presets: choices.collect(),
        preset: applied.map(|applied| applied.id.clone()),
        country: applied.map(|applied| applied.country.clone()),
    }))
}
