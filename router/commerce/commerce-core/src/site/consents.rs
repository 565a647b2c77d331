//! Which versions of the site's documents a user has accepted, and when.

use super::{Document, Site, current, refresh};
use crate::{
    context::Context,
    ports::Consistency,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::Id;
use commerce_types::error::{Error, Result};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Consents>();
}

/// The acceptance of one version of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consent {
    /// The document.
    pub document: Document,
    /// Its version.
    pub version: u64,
    /// When the user first accepted that version.
    pub accepted_ms: u64,
}

/// A user's acceptances, in the user's partition. There is at most one for each published version.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Consents {
    /// Oldest first.
    pub accepted: Vec<Consent>,
}

impl RecordKind for Consents {
    const KIND: &'static str = "consents";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("consents");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

impl Consents {
    /// Reads a user's acceptances.
    #[erased::boxed]
    pub async fn of(cx: &Context, user: &Id) -> Result<Consents> {
        let stored = cx.records.get::<Consents>(user, "").await?;
        Ok(stored.map(|stored| stored.value).unwrap_or_default())
    }

    /// The documents that the user has yet to accept, with the versions in force.
    #[must_use]
    pub fn pending(&self, site: &Site) -> Vec<(Document, u64)> {
        let mut pending = Vec::new();
        for (&document, publication) in &site.documents {
            let counts = |given: &Consent| given.document == document && given.version >= publication.consent_version;
            if !self.accepted.iter().any(counts) {
                pending.push((document, publication.version));
            }
        }
        pending
    }
}

fn are_in_force(site: &Site, versions: &[(Document, u64)]) -> bool {
    let in_force = |document: &Document| site.documents.get(document).map(|publication| publication.version);
    versions
        .iter()
        .all(|(document, version)| in_force(document) == Some(*version))
}

/// Records that a user accepts these versions, which must be in force.
#[erased::boxed]
pub async fn accept(cx: &Context, user: &Id, versions: &[(Document, u64)]) -> Result<Consents> {
    let mut site = current(cx).await?;
    if !are_in_force(&site, versions) {
        // The user may have read a new version through another node.
        site = refresh(cx, Consistency::Linearizable).await?;
    }
    if !are_in_force(&site, versions) {
        return Err(Error::Stale("that version of the document is not in force".into()));
    }
    let accepted_ms = cx.now_ms();
    let add = |consents: Option<Consents>| {
        let mut consents = consents.unwrap_or_default();
        for &(document, version) in versions {
            let is_same = |given: &Consent| given.document == document && given.version == version;
            if !consents.accepted.iter().any(is_same) {
                consents.accepted.push(Consent {
                    document,
                    version,
                    accepted_ms,
                });
            }
        }
        Ok(consents)
    };
    cx.records.update(user, "", add).await
}
