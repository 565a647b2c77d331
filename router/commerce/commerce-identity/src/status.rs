//! Where a seller's identity stands, and what follows from that under the site's rules. Pure.

use commerce_core::records::{Erasure, Export, RecordKind, Retention};
use commerce_types::{
    error::{Error, Result},
    etag::Etag,
    identity::{IdentityField, IdentityRules, IdentityTerms, SellerKind},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub(crate) const DAY_MS: u64 = 86_400_000;

/// What the site's rules ask of a seller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// They need no identity.
    Nothing,
    /// An identity of either kind.
    AnyIdentity,
    /// They have reached the threshold for disclosure. A private seller's details are never shown, so they must submit
    /// those of a trader.
    TraderIdentity,
}

/// What the site's rules mean for a seller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// No identity is required of them.
    Optional,
    /// Their identity satisfies the rules.
    Complete,
    /// It does not, but they may sell until the grace period ends.
    Due,
    /// They may prepare and rehearse, but not go public.
    Suspended,
}

/// What staff have decided about a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Review {
    /// Nothing yet.
    Pending,
    /// They have confirmed it.
    Verified,
    /// They have refused it, or revoked its verification.
    Rejected,
}

/// A revision of an identity, without its personal data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// From the partition's counter, so a restore cannot give it to other details.
    pub revision: u64,
    /// Private or trader.
    pub kind: SellerKind,
    /// The fields that are filled in.
    pub fields: BTreeSet<IdentityField>,
    /// The staff's decision.
    pub review: Review,
    /// When it was submitted or last decided.
    pub changed_ms: u64,
}

/// The state of a seller's identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IdentityStatus {
    /// The newest revision.
    pub latest: Option<Submission>,
    /// An earlier, verified revision, which applies until staff verify the newest or revoke this one.
    pub verified: Option<Submission>,
    /// What staff wrote to the seller about the newest revision.
    pub note: String,
    /// The end of the grace period, once the identity has been required.
    pub due_ms: Option<u64>,
    /// Whether the seller has been told that they cannot sell.
    pub knows_suspension: bool,
    /// Whether the last decision was a rejection. Only a verified identity counts then.
    pub was_rejected: bool,
    /// The revisions that staff have rejected or revoked.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub rejected: BTreeSet<u64>,
    /// The site's retention period at the last submission. It applies if the site has no rules at the erasure.
    pub retention_days: u32,
    /// What the last erasure of the account has left.
    pub retained: Option<Retained>,
}

/// The identity of an erased account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retained {
    /// The revision that applied at the erasure.
    pub submission: Submission,
    /// The newest revision at the erasure.
    pub last_revision: u64,
    /// When the revisions up to that one are deleted.
    pub until_ms: u64,
}

impl RecordKind for IdentityStatus {
    const KIND: &'static str = "identity_status";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Custom("the note is deleted; the deadline stays, so that it cannot be renewed");
    const RETENTION: Retention = Retention::Permanent;
}

/// The name of a revision's record.
pub(crate) fn revision_name(revision: u64) -> String {
    format!("{revision:020}")
}

impl IdentityStatus {
    /// The tag of the revisions and of the staff's decisions on them.
    #[must_use]
    pub fn etag(&self) -> Etag {
        Etag::of(&(&self.latest, &self.verified, &self.note))
    }

    /// The revision that a new lot gets. A private seller who declares as a trader is one at once, because buyers' rights
    /// must not wait for staff.
    #[must_use]
    pub fn in_force(&self) -> Option<&Submission> {
        let latest = self.latest.as_ref();
        let is_trader =
            latest.is_some_and(|latest| latest.kind == SellerKind::Trader && latest.review != Review::Rejected);
        let verified = self
            .verified
            .as_ref()
            .filter(|earlier| earlier.review == Review::Verified);
        verified
            .filter(|earlier| earlier.kind == SellerKind::Trader || !is_trader)
            .or(latest)
    }

    /// The revision for invoices and reports. An erased account has one while it is retained.
    #[must_use]
    pub fn on_file(&self) -> Option<&Submission> {
        let retained = self.retained.as_ref().map(|retained| &retained.submission);
        self.in_force().or(retained)
    }

    /// Whether the public no longer see a revision: its account was erased, or staff have rejected it.
    #[must_use]
    pub fn is_withheld(&self, revision: u64) -> bool {
        let retained = self.retained.as_ref();
        self.rejected.contains(&revision) || retained.is_some_and(|retained| revision <= retained.last_revision)
    }

    pub(crate) fn pending_since_ms(&self) -> Option<u64> {
        let pending = self.latest.as_ref().filter(|latest| latest.review == Review::Pending);
        pending.map(|latest| latest.changed_ms)
    }

    pub(crate) fn submit(&mut self, submission: Submission) {
        let replaced = self.latest.replace(submission);
        if let Some(verified) = replaced.filter(|replaced| replaced.review == Review::Verified) {
            self.verified = Some(verified);
        }
        self.note.clear();
    }

    pub(crate) fn decide(&mut self, revision: u64, review: Review, now_ms: u64) -> Result<()> {
        let Some(latest_revision) = self.latest.as_ref().map(|latest| latest.revision) else {
            return Err(Error::NotFound("the user has given no identity".into()));
        };
        let mut open = self.latest.iter_mut().chain(&mut self.verified);
        let Some(submission) = open.find(|submission| submission.revision == revision) else {
            return Err(Error::Stale("the identity has changed since it was read".into()));
        };
        if submission.review != review {
            submission.review = review;
            submission.changed_ms = now_ms;
        }
        if review == Review::Verified && revision == latest_revision {
            self.verified = None;
        }
        self.was_rejected = review == Review::Rejected;
        if self.was_rejected {
            self.rejected.insert(revision);
        } else {
            self.rejected.remove(&revision);
        }
        Ok(())
    }

    /// The revision that satisfies the rules.
    fn accepted(&self, rules: &IdentityRules, duty: Duty) -> Option<&Submission> {
        let mut submissions = self.verified.iter().chain(&self.latest);
        submissions.find(|submission| {
            let is_trusted = match submission.review {
                Review::Verified => true,
                Review::Pending => !rules.needs_verification && !self.was_rejected,
                Review::Rejected => false,
            };
            let has_kind = duty != Duty::TraderIdentity || submission.kind == SellerKind::Trader;
            is_trusted && has_kind && rules.fields_of(submission.kind).is_subset(&submission.fields)
        })
    }

    /// What `due_ms` should be. An unverified identity keeps the deadline, so that a false one gains no time.
    pub(crate) fn deadline_ms(&self, rules: &IdentityRules, duty: Duty, now_ms: u64) -> Option<u64> {
        match self.accepted(rules, duty) {
            _ if duty == Duty::Nothing => None,
            Some(accepted) => self.due_ms.filter(|_| accepted.review != Review::Verified),
            None => Some(self.due_ms.unwrap_or(now_ms + u64::from(rules.grace_days) * DAY_MS)),
        }
    }

    pub(crate) fn standing(&self, rules: &IdentityRules, duty: Duty, now_ms: u64) -> Standing {
        if self.accepted(rules, duty).is_some() {
            Standing::Complete
        } else if duty == Duty::Nothing {
            Standing::Optional
        } else if rules.grace_days > 0 && self.due_ms.is_none_or(|due_ms| now_ms < due_ms) {
            Standing::Due
        } else {
            Standing::Suspended
        }
    }

    pub(crate) fn terms(&self, must_disclose: bool) -> Option<IdentityTerms> {
        let Submission {
            kind, revision, review, ..
        } = *self.in_force()?;
        let is_verified = review == Review::Verified;
        // A rejected claim to be private must not exempt the seller from returns and tax, even if they repeat it.
        if kind != SellerKind::Trader && self.was_rejected && !is_verified {
            return None;
        }
        Some(IdentityTerms {
            kind,
            revision,
            is_verified,
            // Rejected details may be somebody else's.
            is_disclosed: must_disclose && kind == SellerKind::Trader && (is_verified || !self.was_rejected),
        })
    }
}
