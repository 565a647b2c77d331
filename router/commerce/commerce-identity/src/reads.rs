//! Reads of an identity, for buyers and for the operator.

use crate::{
    numbers::{self, NumberKind, compact},
    status::{IdentityStatus, Review, revision_name},
};
use auction::Id;
use commerce_core::{
    context::{Context, Transaction},
    site,
};
use commerce_types::{
    error::Result,
    identity::{BusinessDetails, IdentityRules, IdentityTerms, SellerIdentity, SellerKind},
};

/// The rules in this node's copy of the settings. `None` if the site collects no identities.
#[erased::boxed]
pub async fn rules(cx: &Context) -> Result<Option<IdentityRules>> {
    Ok(site::current(cx).await?.identity.sellers.clone())
}

/// Reads where a seller's identity stands.
#[erased::boxed]
pub async fn status_of(cx: &Context, seller: &Id) -> Result<IdentityStatus> {
    let stored = cx.records.get::<IdentityStatus>(seller, "").await?;
    Ok(stored.map(|stored| stored.value).unwrap_or_default())
}

/// Reads one revision, with its private fields.
#[erased::boxed]
pub async fn revision_of(cx: &Context, seller: &Id, revision: u64) -> Result<Option<SellerIdentity>> {
    let name = revision_name(revision);
    let stored = cx.records.get::<SellerIdentity>(seller, &name).await?;
    Ok(stored.map(|stored| stored.value))
}

/// The identity to which the transaction's seller is paid. A verified one stays until staff have verified the next.
pub async fn payee(tx: &mut Transaction<'_>) -> Result<Option<SellerIdentity>> {
    let status = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
    let verified = status.verified.as_ref().filter(|own| own.review == Review::Verified);
    match verified.or(status.latest.as_ref()) {
        Some(submission) => tx.get(&revision_name(submission.revision)).await,
        None => Ok(None),
    }
}

/// The name and address that the buyers of a lot have seen, if the transaction's seller sold it as a trader.
pub async fn trader_address(tx: &mut Transaction<'_>, terms: Option<IdentityTerms>) -> Result<String> {
    let Some(terms) = terms.filter(|terms| terms.is_disclosed) else {
        return Ok(String::new());
    };
    let identity = tx.get::<SellerIdentity>(&revision_name(terms.revision)).await?;
    let details = identity.as_ref().and_then(public_part);
    let lines = details.map(|own| [own.legal_name, own.address, own.country].join("\n"));
    Ok(lines.unwrap_or_default())
}

/// What a buyer may see of the identity that applied at a sale. `None` if it was not disclosed, or has been deleted.
#[erased::boxed]
pub async fn at_sale(cx: &Context, seller: &Id, terms: IdentityTerms) -> Result<Option<BusinessDetails>> {
    if !terms.is_disclosed {
        return Ok(None);
    }
    Ok(revision_of(cx, seller, terms.revision)
        .await?
        .as_ref()
        .and_then(public_part))
}

/// Like [`at_sale`], for the public, who no longer see rejected details, or those of an erased account.
#[erased::boxed]
pub async fn on_lot(cx: &Context, seller: &Id, terms: IdentityTerms) -> Result<Option<BusinessDetails>> {
    if terms.is_disclosed && status_of(cx, seller).await?.is_withheld(terms.revision) {
        return Ok(None);
    }
    at_sale(cx, seller, terms).await
}

/// The only path from an identity to what buyers see.
pub(crate) fn public_part(identity: &SellerIdentity) -> Option<BusinessDetails> {
    if identity.kind != SellerKind::Trader {
        return None;
    }
    let mut details = identity.business_details();
    // In some countries, a sole trader's VAT or register number contains their personal tax number.
    let tax_number = compact(&identity.tax_number);
    let hide_tax_number = |number: &mut String| {
        if !tax_number.is_empty() && compact(number).contains(&tax_number) {
            number.clear();
        }
    };
    if numbers::check(&details.country, NumberKind::Register, &tax_number) != Some(true) {
        hide_tax_number(&mut details.register_number);
        hide_tax_number(&mut details.permit_number);
        hide_tax_number(&mut details.vat_number);
    }
    Some(details)
}
