//! Endpoints for the operator's business details, and the rules for sellers' identities.

use super::bodies::{line, parse_details};
use crate::site::SiteState;
use auction::Currency;
use axum::extract::State;
use commerce_core::site::{Site, SiteEdit, SiteSection};
use commerce_identity::{IdentityField, IdentityRules, IdentitySettings, Revenue, Threshold, Trigger, validate};
use router_auth::AuthUser;
use router_core::{
    http::{
        IfMatch, Json,
        problem::{Problem, Problems},
        text::{in_range, invalid},
    },
    seller_identity::LegalDetails,
    sentence,
    util::currency::is_iso_4217,
};
use router_users::seller_bodies::legal_details;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const MAX_GRACE_DAYS: u32 = 365;
const MAX_RETENTION_DAYS: u32 = 7_320;

/// The sellers to whom a rule applies: none, all, or those who have reached a threshold.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum IdentityScope {
    Never,
    Always,
    Threshold,
}

/// An amount of sales.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RevenueThreshold {
    currency: String,
    /// In minor units.
    amount: u64,
}

/// When a rule applies. An identity's threshold counts the lots that were paid in this week and the 53 before it.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct IdentityTrigger {
    when: IdentityScope,
    /// The number of lots.
    sales: Option<u64>,
    /// Reached with any one of these amounts.
    #[serde(default)]
    revenue: Vec<RevenueThreshold>,
    /// Whether a seller must reach both `sales` and `revenue`, instead of either.
    #[serde(default)]
    needs_both: bool,
}

impl IdentityTrigger {
    pub(crate) fn of(trigger: &Trigger) -> IdentityTrigger {
        let (when, threshold) = match trigger {
            Trigger::Never => (IdentityScope::Never, None),
            Trigger::Always => (IdentityScope::Always, None),
            Trigger::From(threshold) => (IdentityScope::Threshold, Some(threshold)),
        };
        let amounts = threshold.into_iter().flat_map(|threshold| &threshold.revenue);
        let revenue = amounts.map(|least| RevenueThreshold {
            currency: least.currency.as_str().into(),
            amount: least.amount,
        });
        IdentityTrigger {
            when,
            sales: threshold.and_then(|threshold| threshold.sales),
            revenue: revenue.collect(),
            needs_both: threshold.is_some_and(|threshold| threshold.needs_both),
        }
    }

    pub(crate) fn parse(&self, field: &str) -> Result<Trigger, Problem> {
        let has_limit = self.sales.is_some() || !self.revenue.is_empty();
        match self.when {
            IdentityScope::Never if !has_limit => return Ok(Trigger::Never),
            IdentityScope::Always if !has_limit => return Ok(Trigger::Always),
            IdentityScope::Threshold if has_limit => {}
            _ => {
                return Err(invalid(
                    field,
                    "a threshold, and only a threshold, needs `sales` or `revenue`",
                ));
            }
        }
        let mut revenue: Vec<Revenue> = Vec::new();
        for least in &self.revenue {
            let is_new = |currency: &Currency| revenue.iter().all(|earlier| earlier.currency != *currency);
            let currency = Currency::parse(&least.currency).filter(|code| is_iso_4217(&least.currency) && is_new(code));
            let currency = currency.ok_or_else(|| invalid(field, "each amount needs a different ISO 4217 code"))?;
            revenue.push(Revenue {
                currency,
                amount: least.amount,
            });
        }
        Ok(Trigger::From(Threshold {
            sales: self.sales,
            revenue,
            needs_both: self.needs_both,
        }))
    }
}

/// What the site asks of its sellers.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SellerIdentityRules {
    /// Who must give their identity. Others may.
    require: IdentityTrigger,
    /// The traders whose details buyers see. From a threshold on, a required identity must be a trader's.
    disclose: IdentityTrigger,
    /// How long a seller may go on selling once the identity is required.
    #[schema(maximum = 365)]
    grace_days: u32,
    /// Whether an identity counts only once staff have verified it.
    needs_verification: bool,
    /// What a private seller must give besides the name and the country: any of `address`, `phone`, `email`,
    /// `tax_number`, `birth_date` and `bank_account`.
    #[schema(value_type = Vec<String>)]
    private_fields: Vec<IdentityField>,
    /// The same for a trader, and also `representative`, `register_number`, `permit_number` and `vat_number`.
    #[schema(value_type = Vec<String>)]
    trader_fields: Vec<IdentityField>,
    /// How long an identity outlives the erasure of its account.
    #[schema(maximum = 7_320)]
    retention_days: u32,
}

impl SellerIdentityRules {
    pub(crate) fn of(rules: &IdentityRules) -> SellerIdentityRules {
        SellerIdentityRules {
            require: IdentityTrigger::of(&rules.require),
            disclose: IdentityTrigger::of(&rules.disclose),
            grace_days: rules.grace_days,
            needs_verification: rules.needs_verification,
            private_fields: rules.private_fields.iter().copied().collect(),
            trader_fields: rules.trader_fields.iter().copied().collect(),
            retention_days: rules.retention_days,
        }
    }

    fn parse(&self) -> Result<IdentityRules, Problem> {
        in_range("grace_days", self.grace_days, 0..=MAX_GRACE_DAYS)?;
        in_range("retention_days", self.retention_days, 0..=MAX_RETENTION_DAYS)?;
        if self
            .private_fields
            .iter()
            .any(|field| validate::TRADER_FIELDS.contains(field))
        {
            return Err(invalid("private_fields", "lists a field that only traders have"));
        }
        Ok(IdentityRules {
            require: self.require.parse("require")?,
            disclose: self.disclose.parse("disclose")?,
            grace_days: self.grace_days,
            needs_verification: self.needs_verification,
            private_fields: self.private_fields.iter().copied().collect(),
            trader_fields: self.trader_fields.iter().copied().collect(),
            retention_days: self.retention_days,
        })
    }
}

/// The operator's business details, and the rules for sellers' identities. All of it is public.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SiteIdentity {
    /// Shown in the footer, with the notice that the site is not a party to its sales.
    operator: Option<LegalDetails>,
    /// Further text for the footer, such as the hosting provider's name.
    #[serde(default)]
    footer_note: String,
    /// The HTTPS URL of the operator's entry in a public register, which the footer links to.
    #[serde(default)]
    register_url: String,
    /// `null` if the site collects no identities.
    sellers: Option<SellerIdentityRules>,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one. Ignored in a request's body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    etag: Option<String>,
}

impl SiteIdentity {
    pub(crate) fn of(settings: &IdentitySettings) -> SiteIdentity {
        SiteIdentity {
            operator: settings.operator.clone().map(legal_details),
            footer_note: settings.footer_note.clone(),
            register_url: settings.register_url.clone(),
            sellers: settings.sellers.as_ref().map(SellerIdentityRules::of),
            etag: None,
        }
    }

    fn tagged(site: &Site) -> SiteIdentity {
        let etag = Some(SiteSection::Identity.etag(site).into());
        SiteIdentity {
            etag,
            ..SiteIdentity::of(&site.identity)
        }
    }

    fn parse(&self) -> Result<IdentitySettings, Problem> {
        let operator = self.operator.as_ref().map(parse_details).transpose()?;
        let footer_note = line("footer_note", &self.footer_note)?;
        let register_url = line("register_url", &self.register_url)?;
        if !register_url.is_empty() && !register_url.starts_with("https://") {
            return Err(invalid("register_url", "must start with https://"));
        }
        match &operator {
            Some(details) => validate::business(details)?,
            None if footer_note.is_empty() && register_url.is_empty() => {}
            None => return Err(invalid("operator", "is required for a note or a link in the footer")),
        }
        Ok(IdentitySettings {
            operator,
            footer_note,
            register_url,
            sellers: self.sellers.as_ref().map(SellerIdentityRules::parse).transpose()?,
        })
    }
}

/// Get the operator's details and the rules for sellers' identities. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/site/identity", tag = "site",
    responses((status = 200, body = SiteIdentity), Problems<401, 403>))]
pub(crate) async fn get(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SiteIdentity>, Problem> {
    state.require_auditor(&user)?;
    let site = state.latest().await?;
    Ok(axum::Json(SiteIdentity::tagged(&site)))
}

/// Replace the operator's details and the rules for sellers' identities. For operators. Recorded in the audit log.
#[utoipa::path(put, path = "/api/v1/admin/site/identity", tag = "site", request_body = SiteIdentity,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SiteIdentity), Problems<401, 403, 412, 422>))]
pub(crate) async fn put(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<SiteIdentity>,
) -> Result<axum::Json<SiteIdentity>, Problem> {
    state.require_operator(&user)?;
    let settings = request.parse()?;
    let before = SiteIdentity::of(&state.latest().await?.identity);
    let what = sentence!("Saved the identity settings").with_changes(&before, &SiteIdentity::of(&settings));
    let site = state
        .edit(&user, SiteEdit::Identity(Box::new(settings)), &precondition, what)
        .await?;
    Ok(axum::Json(SiteIdentity::tagged(&site)))
}
