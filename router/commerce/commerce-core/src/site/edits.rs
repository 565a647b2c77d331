//! An operator's edits of the site, and the records that are too large for every node's copy: the logo and the texts.

use super::{Document, FeeRules, LogoRef, MarketRules, Publication, Settings, Site, SiteSection, partition, refresh};
use crate::{
    context::{Conditional, Context, Operation, Transaction},
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::Id;
use commerce_types::{
    error::{Error, Result},
    etag::{Etag, Precondition},
    identity::IdentitySettings,
    returns::ReturnSettings,
    shipping::ShippingSettings,
    tax::TaxSettings,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Logo>().kind::<DocumentVersion>();
    registry.operation::<EditSite>();
}

/// The logo's image, named after its id.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Logo {
    /// A PNG file in Base64.
    pub png: String,
}

impl RecordKind for Logo {
    const KIND: &'static str = "site_logo";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("belongs to the site");
    const ERASURE: Erasure = Erasure::Keep("it holds no personal data");
    const RETENTION: Retention = Retention::Until("the logo is replaced or removed");
}

/// A document's text in each language. One may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentText {
    /// English.
    pub en: String,
    /// Korean.
    pub ko: String,
}

/// One version of a document. It never changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DocumentVersion {
    /// The text.
    pub text: DocumentText,
    /// When it came into force.
    pub published_ms: u64,
}

impl RecordKind for DocumentVersion {
    const KIND: &'static str = "site_document";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("public");
    const ERASURE: Erasure = Erasure::Keep("it shows what users have agreed to");
    const RETENTION: Retention = Retention::Permanent;
}

fn version_name(document: Document, version: u64) -> String {
    format!("{}-{version}", document.as_str())
}

/// A change that the caller has validated. Repeating it changes nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteEdit {
    /// Replaces the settings.
    Settings {
        /// The new settings.
        settings: Settings,
        /// The new fee rules. `None` keeps the present ones.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fees: Option<FeeRules>,
        /// The revision that they must replace.
        if_revision: Option<u64>,
    },
    /// Replaces the rules for withdrawals and returns.
    Returns(ReturnSettings),
    /// Replaces or removes the logo.
    Logo(Option<(LogoRef, Logo)>),
    /// Replaces the operator's details and the rules for sellers' identities.
    Identity(Box<IdentitySettings>),
    /// Publishes a new version of a document.
    Publish {
        /// The document.
        document: Document,
        /// Its new text.
        text: DocumentText,
        /// Whether earlier acceptances still count.
        is_minor: bool,
    },
    /// Replaces the settings for shipping by destination.
    Shipping(ShippingSettings),
    /// Stops hosting a document. Its versions stay readable.
    Withdraw(Document),
    /// Replaces the tax settings.
    Tax(Box<TaxSettings>),
    /// Replaces all the settings of a preset, or none.
    Preset {
        /// The new settings.
        rules: Box<MarketRules>,
        /// The revision that they must replace.
        if_revision: u64,
    },
}

#[derive(Serialize, Deserialize)]
struct EditSite {
    partition: Id,
    edit: SiteEdit,
}

#[erased::boxed]
impl Operation for EditSite {
    const NAME: &'static str = "site.edit";
    type Output = Site;

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Site> {
        let mut site = tx.get::<Site>("").await?.unwrap_or_default();
        match &self.edit {
            SiteEdit::Settings {
                settings,
                fees,
                if_revision,
            } => replace_settings(tx, &mut site, settings, fees.as_ref(), *if_revision).await?,
            SiteEdit::Returns(returns) => {
                if std::mem::replace(&mut site.returns, *returns) != *returns {
                    site.revision = tx.next_sequence().await?;
                }
            }
            SiteEdit::Logo(new) => {
                if let Some(old) = site.logo.take() {
                    tx.delete::<Logo>(&old.id).await?;
                }
                if let Some((reference, image)) = new {
                    tx.put(&reference.id, image).await?;
                    site.logo = Some(reference.clone());
                }
            }
            SiteEdit::Identity(identity) => {
                if site.identity != **identity {
                    site.identity = IdentitySettings::clone(identity);
                    site.revision = tx.next_sequence().await?;
                }
            }
            SiteEdit::Publish {
                document,
                text,
                is_minor,
            } => publish(tx, &mut site, *document, text, *is_minor).await?,
            SiteEdit::Shipping(shipping) => {
                if site.shipping != *shipping {
                    site.shipping = shipping.clone();
                    site.revision = tx.next_sequence().await?;
                }
            }
            SiteEdit::Tax(tax) => replace_tax(tx, &mut site, tax).await?,
            SiteEdit::Preset { rules, if_revision } => apply_preset(tx, &mut site, rules, *if_revision).await?,
            SiteEdit::Withdraw(document) => {
                site.documents.remove(document);
            }
        }
        let counted = site.identity.sellers.as_ref().filter(|rules| rules.has_threshold());
        site.counts_sales_since_ms = counted.map(|_| site.counts_sales_since_ms.unwrap_or(tx.now_ms()));
        tx.put("", &site).await?;
        Ok(site)
    }
}

#[erased::boxed]
impl Conditional for EditSite {
    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        let site = tx.get::<Site>("").await?.unwrap_or_default();
        Ok(SiteSection::changed_by(&self.edit).map_or_else(Etag::none, |section| section.etag(&site)))
    }
}

async fn replace_settings(
    tx: &mut Transaction<'_>,
    site: &mut Site,
    settings: &Settings,
    fees: Option<&FeeRules>,
    if_revision: Option<u64>,
) -> Result<()> {
    let new_fees = fees.filter(|fees| **fees != site.fees);
    if *settings == site.settings && new_fees.is_none() {
        return Ok(());
    }
    if if_revision.is_some_and(|revision| revision != site.revision) {
        return Err(Error::Stale("the settings have changed since they were read".into()));
    }
    let revision = tx.next_sequence().await?;
    site.replace_settings(settings.clone(), revision, tx.now_ms());
    if let Some(fees) = new_fees {
        site.replace_fees(fees.clone(), tx.now_ms());
    }
    Ok(())
}

async fn replace_tax(tx: &mut Transaction<'_>, site: &mut Site, tax: &TaxSettings) -> Result<()> {
    if site.tax != *tax {
        site.tax.clone_from(tax);
        site.taxed_since_ms = tax.is_enabled.then_some(site.taxed_since_ms.unwrap_or(tx.now_ms()));
        site.revision = tx.next_sequence().await?;
    }
    Ok(())
}

async fn apply_preset(tx: &mut Transaction<'_>, site: &mut Site, rules: &MarketRules, if_revision: u64) -> Result<()> {
    if MarketRules::of(site) == *rules {
        return Ok(());
    }
    if if_revision != site.revision {
        return Err(Error::Stale("the settings have changed since the preview".into()));
    }
    site.preset.clone_from(&rules.preset);
    site.settings.currencies.clone_from(&rules.currencies);
    site.identity.sellers.clone_from(&rules.sellers);
    site.returns = rules.returns;
    site.shipping.clone_from(&rules.shipping);
    site.revision = tx.next_sequence().await?;
    replace_tax(tx, site, &rules.tax).await
}

async fn publish(
    tx: &mut Transaction<'_>,
    site: &mut Site,
    document: Document,
    text: &DocumentText,
    is_minor: bool,
) -> Result<()> {
    let before = site.documents.get(&document).copied();
    if let Some(before) = before {
        let name = version_name(document, before.version);
        let stored = tx.get::<DocumentVersion>(&name).await?;
        if stored.is_some_and(|stored| stored.text == *text) {
            return Ok(());
        }
    }
    let version = tx.next_sequence().await?;
    let record = DocumentVersion {
        text: text.clone(),
        published_ms: tx.now_ms(),
    };
    tx.append(&version_name(document, version), &record)?;
    let amended = before.filter(|_| is_minor);
    let publication = Publication {
        version,
        consent_version: amended.map_or(version, |amended| amended.consent_version),
    };
    site.documents.insert(document, publication);
    Ok(())
}

/// Applies an edit. This node uses the result at once, and the others after their next refresh.
#[erased::boxed]
pub async fn edit(cx: &Context, edit: SiteEdit) -> Result<Arc<Site>> {
    edit_if(cx, edit, &Precondition::default()).await
}

/// Like [`edit`], unless the edited section has changed since it was read.
#[erased::boxed]
pub async fn edit_if(cx: &Context, edit: SiteEdit, precondition: &Precondition) -> Result<Arc<Site>> {
    let operation = EditSite {
        partition: partition()?,
        edit,
    };
    let result = Box::pin(cx.call_if(&operation, precondition)).await;
    if matches!(result, Err(Error::PreconditionFailed)) {
        // The caller reads the site next, and this node's copy may be as old as theirs.
        refresh(cx, Consistency::Linearizable).await?;
    }
    let site = Arc::new(result?);
    cx.site.store_edit(site.clone());
    Ok(site)
}

/// Reads the logo, if it has this id.
#[erased::boxed]
pub async fn logo(cx: &Context, id: &Id) -> Result<Option<Logo>> {
    let stored = cx.records.get::<Logo>(&partition()?, id.as_str()).await?;
    Ok(stored.map(|stored| stored.value))
}

/// Reads a version of a document, which need not be in force.
#[erased::boxed]
pub async fn document(cx: &Context, document: Document, version: u64) -> Result<Option<DocumentVersion>> {
    let name = version_name(document, version);
    let stored = cx.records.get::<DocumentVersion>(&partition()?, &name).await?;
    Ok(stored.map(|stored| stored.value))
}
