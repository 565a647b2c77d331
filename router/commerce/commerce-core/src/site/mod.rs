//! The operator's site: its settings, logo and legal documents, users' consent, and applications to sell.
//!
//! The settings are one record, of which each node keeps a copy. Requests use the copy, so they cost no read and
//! survive an outage of that record's shard. The host calls [`refresh`] periodically.

pub mod applications;
pub mod consents;
mod edits;
mod fees;
mod market;
mod sections;
#[cfg(test)]
mod tests;

pub use crate::context::site::{
    AppliedPreset, Category, CurrencyFees, Document, FeeRules, Headline, LogoRef, Publication, Selling, Settings, Site,
};
pub use edits::{DocumentText, DocumentVersion, Logo, SiteEdit, document, edit, edit_if, logo};
pub use fees::fee_rules;
pub use market::MarketRules;
pub use sections::SiteSection;

use crate::{context::Context, ports::Consistency, registry::Registry};
use auction::{Currency, Id, Reason};
use commerce_types::error::{Error, Result};
use std::{sync::Arc, time::Duration};

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<Site>();
    edits::register(registry);
    consents::register(registry);
    applications::register(registry);
}

fn parse_partition(name: &str) -> Result<Id> {
    Id::parse(name).ok_or_else(|| Error::rejected(Reason::Invalid))
}

fn partition() -> Result<Id> {
    parse_partition("site-settings")
}

/// This node's copy of the site. Until it has one, this reads the record, and fails instead of assuming the defaults.
#[erased::boxed]
pub async fn current(cx: &Context) -> Result<Arc<Site>> {
    match cx.site.get() {
        Some(site) => Ok(site),
        None => Box::pin(refresh(cx, Consistency::Leader)).await,
    }
}

/// Reads the site, and updates this node's copy.
#[erased::boxed]
pub async fn refresh(cx: &Context, consistency: Consistency) -> Result<Arc<Site>> {
    let (edit_count, records) = (cx.site.edit_count(), cx.records.with_consistency(consistency));
    let stored = records.get::<Site>(&partition()?, "").await?;
    let site = Arc::new(stored.map(|stored| stored.value).unwrap_or_default());
    cx.site.store_read(site.clone(), edit_count);
    Ok(site)
}

/// The revision of the settings at their leader. `None` if it does not answer in time, so that sales go on without it.
#[erased::boxed]
pub async fn latest_revision(cx: &Context) -> Option<u64> {
    const TIMEOUT: Duration = Duration::from_millis(500);
    let read = tokio::time::timeout(TIMEOUT, refresh(cx, Consistency::Leader)).await;
    Some(read.ok()?.ok()?.revision)
}

/// The commission of a lot that opens at `at_ms`: the site's, or else the configured one.
#[erased::boxed]
pub async fn commission_bps(cx: &Context, at_ms: u64) -> Result<u32> {
    let site = current(cx).await?;
    Ok(site.commission_at(at_ms).unwrap_or(cx.options.commission_bps))
}

/// Whether this node's copy of the settings has shipping by destination turned on. It costs no read.
#[must_use]
pub fn ships_by_destination(cx: &Context) -> bool {
    cx.site.get().is_some_and(|site| site.shipping.is_enabled)
}

/// Refuses a currency that the site does not offer.
#[erased::boxed]
pub async fn check_currency(cx: &Context, currency: Currency) -> Result<()> {
    let site = current(cx).await?;
    let offered = &site.settings.currencies;
    if offered.is_empty() || offered.contains(&currency) {
        return Ok(());
    }
    let codes: Vec<&str> = offered.iter().map(Currency::as_str).collect();
    Err(Error::invalid(
        "currency",
        format!("this site accepts only {}", codes.join(", ")),
    ))
}

/// Refuses a category that the site does not have.
#[erased::boxed]
pub async fn check_category(cx: &Context, id: &str) -> Result<()> {
    let unknown = || {
        Error::invalid(
            "category",
            "must be the id of one of the categories in GET /api/v1/site",
        )
    };
    current(cx).await?.has_category(id).then_some(()).ok_or_else(unknown)
}
