//! The parts of the site that one form edits. Each has its own tag, so that forms do not disturb each other.

use super::{Document, Site, SiteEdit};
use commerce_types::etag::Etag;

/// A part of the site.
#[derive(Clone, Copy, Debug)]
pub enum SiteSection {
    /// The general settings and the fees.
    Settings,
    /// The operator's details, and the rules for sellers' identities.
    Identity,
    /// The rules for withdrawals and returns.
    Returns,
    /// Shipping by destination.
    Shipping,
    /// The tax settings.
    Tax,
    /// A hosted document.
    Document(Document),
}

impl SiteSection {
    /// `None` for an edit that takes no `If-Match`.
    pub(super) fn changed_by(edit: &SiteEdit) -> Option<SiteSection> {
        Some(match edit {
            SiteEdit::Settings { .. } => SiteSection::Settings,
            SiteEdit::Identity(_) => SiteSection::Identity,
            SiteEdit::Returns(_) => SiteSection::Returns,
            SiteEdit::Shipping(_) => SiteSection::Shipping,
            SiteEdit::Tax(_) => SiteSection::Tax,
            SiteEdit::Publish { document, .. } | SiteEdit::Withdraw(document) => SiteSection::Document(*document),
            SiteEdit::Logo(_) | SiteEdit::Preset { .. } => return None,
        })
    }

    /// The tag of this part of `site`.
    #[must_use]
    pub fn etag(self, site: &Site) -> Etag {
        match self {
            SiteSection::Settings => Etag::of(&(&site.settings, &site.fees)),
            SiteSection::Identity => Etag::of(&site.identity),
            SiteSection::Returns => Etag::of(&site.returns),
            SiteSection::Shipping => Etag::of(&site.shipping),
            SiteSection::Tax => Etag::of(&site.tax),
            SiteSection::Document(document) => {
                let publication = site.documents.get(&document);
                publication.map_or_else(Etag::none, |publication| Etag::numbered(publication.version))
            }
        }
    }
}
