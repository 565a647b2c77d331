//! The public description of the site. The web app gets it from the API and in its page.

use super::{SiteState, identity::settings::SiteIdentity};
use axum::extract::State;
use commerce_core::site::{Category, Document, Headline, LogoRef, Selling, Site};
use router_core::http::problem::Problem;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// `open`: every user with the seller role may sell. `approval`: an operator must approve each seller too.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SellingMode {
    Open,
    Approval,
}

impl From<Selling> for SellingMode {
    fn from(selling: Selling) -> SellingMode {
        match selling {
            Selling::Open => SellingMode::Open,
            Selling::Approval => SellingMode::Approval,
        }
    }
}

/// A category of shows.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SiteCategory {
    /// What shows refer to. Keep it when you rename the category.
    #[schema(pattern = "^[a-z0-9-]{1,32}$")]
    pub(super) id: String,
    #[schema(min_length = 1, max_length = 40)]
    pub(super) name: String,
    /// The name for readers of Korean. If it is empty, they see `name`.
    #[schema(max_length = 40)]
    pub(super) name_ko: String,
}

impl From<&Category> for SiteCategory {
    fn from(category: &Category) -> SiteCategory {
        SiteCategory {
            id: category.id.clone(),
            name: category.name.clone(),
            name_ko: category.name_ko.clone(),
        }
    }
}

/// The home page's headline. Readers of a language whose text is empty see the other one.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SiteHeadline {
    #[schema(max_length = 80)]
    pub(super) en: String,
    #[schema(max_length = 80)]
    pub(super) ko: String,
}

impl From<Headline> for SiteHeadline {
    fn from(Headline { en, ko }: Headline) -> SiteHeadline {
        SiteHeadline { en, ko }
    }
}

/// The terms of service, or the privacy policy.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DocumentName {
    Terms,
    Privacy,
}

impl From<Document> for DocumentName {
    fn from(document: Document) -> DocumentName {
        match document {
            Document::Terms => DocumentName::Terms,
            Document::Privacy => DocumentName::Privacy,
        }
    }
}

/// One version of a hosted document.
#[derive(Serialize, ToSchema)]
pub(crate) struct DocumentRef {
    document: DocumentName,
    version: u64,
}

impl DocumentRef {
    pub(super) fn new(document: Document, version: u64) -> DocumentRef {
        DocumentRef {
            document: document.into(),
            version,
        }
    }
}

/// The site's name, branding, rules and links.
#[derive(Serialize, ToSchema)]
#[schema(as = SiteLinks)]
pub(crate) struct SiteSummary {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    headline: Option<SiteHeadline>,
    /// The path of the logo, a square PNG.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) logo_url: Option<String>,
    /// The path of the stylesheet that applies the accent colour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) theme_url: Option<String>,
    /// The currencies of new lots. Empty allows any.
    currencies: Vec<String>,
    categories: Vec<SiteCategory>,
    selling: SellingMode,
    #[serde(skip_serializing_if = "Option::is_none")]
    identity: Option<SiteIdentity>,
    /// The hosted documents, with the versions in force.
    documents: Vec<DocumentRef>,
    /// The hosted terms, or else the configured link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) terms_url: Option<String>,
    /// The hosted privacy policy, or else the configured link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) privacy_url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    contact_url: Option<String>,
    /// Always `true`.
    has_inbox: bool,
    /// Present if the site has any tax setting, even while tax is off.
    #[serde(skip_serializing_if = "Option::is_none")]
    has_tax: Option<bool>,
    /// Whether the site sends e-mail.
    pub(super) has_email: bool,
    /// The origin that serves the search for Korean addresses, if that is on.
    #[serde(skip_serializing_if = "Option::is_none")]
    address_search_origin: Option<String>,
}

/// The path at which a logo is served.
pub fn logo_path(logo: &LogoRef) -> String {
    format!("/api/v1/site/logos/{}", logo.id)
}

impl SiteSummary {
    pub(super) fn of(state: &SiteState, site: &Site) -> SiteSummary {
        let (settings, urls) = (&site.settings, &state.options.urls);
        let configured = |url: &str| (!url.is_empty()).then(|| url.to_owned());
        let hosted = |document: Document| {
            let base = || state.routes.public_url(&state.options.public_url);
            let is_hosted = site.documents.contains_key(&document);
            is_hosted.then(|| format!("{}/{}", base(), document.as_str()))
        };
        let (accent, documents) = (settings.accent.as_deref(), site.documents.iter());
        SiteSummary {
            name: settings.name.clone(),
            headline: settings.headline.clone().map(Into::into),
            logo_url: site.logo.as_ref().map(logo_path),
            theme_url: accent.map(|accent| format!("/themes/{}.css", accent.trim_start_matches('#'))),
            currencies: settings.currencies.iter().map(|code| code.as_str().into()).collect(),
            categories: settings.categories.iter().map(SiteCategory::from).collect(),
            selling: settings.selling.into(),
            identity: (!site.identity.is_empty()).then(|| SiteIdentity::of(&site.identity)),
            documents: documents
                .map(|(document, publication)| DocumentRef::new(*document, publication.version))
                .collect(),
            terms_url: hosted(Document::Terms).or_else(|| configured(&urls.terms)),
            privacy_url: hosted(Document::Privacy).or_else(|| configured(&urls.privacy)),
            contact_url: configured(&urls.contact),
            has_tax: (!site.tax.is_empty()).then_some(true),
            has_inbox: true,
            has_email: state.options.mail.is_some(),
            address_search_origin: settings.address_search_origin.clone(),
        }
    }
}

/// Get the site's name, branding, currencies, categories and links. A change reaches every node within seconds.
#[utoipa::path(get, path = "/api/v1/site", tag = "profiles", responses((status = 200, body = SiteSummary)))]
pub(crate) async fn get(State(state): State<Arc<SiteState>>) -> Result<axum::Json<SiteSummary>, Problem> {
    let site = commerce_core::site::current(&state.commerce).await?;
    Ok(axum::Json(SiteSummary::of(&state, &site)))
}
