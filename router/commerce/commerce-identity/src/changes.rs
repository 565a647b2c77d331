//! A seller's submission of their identity, and the staff's decision on it.

use crate::{
    queue,
    selling::{notify, update_deadline},
    status::{IdentityStatus, Review, Submission, revision_name},
    validate,
};
use auction::Id;
use commerce_core::{
    context::{Conditional, Context, Operation, Transaction},
    inbox::ActivityKind,
    ports::Consistency,
    registry::Registry,
    site,
};
use commerce_types::{
    error::{Error, Result},
    etag::{Etag, Precondition},
    identity::{IdentityRules, SellerIdentity},
};
use serde::{Deserialize, Serialize};

/// Sales refer to old revisions, so none is deleted before an erasure.
pub(crate) const MAX_REVISIONS: usize = 200;

pub(crate) fn register(registry: &mut Registry) {
    registry.operation::<SubmitIdentity>().operation::<DecideIdentity>();
}

async fn latest_rules(cx: &Context) -> Result<IdentityRules> {
    let site = site::refresh(cx, Consistency::Leader).await?;
    let rules = site.identity.sellers.clone();
    rules.ok_or_else(|| Error::WrongState("this site does not collect sellers' identities".into()))
}

/// Validates an identity, and stores it as a new revision unless it equals the newest.
#[erased::boxed]
pub async fn submit(cx: &Context, seller: &Id, identity: SellerIdentity) -> Result<()> {
    submit_if(cx, seller, identity, &Precondition::default()).await
}

/// Like [`submit`], unless the identity has changed since it was read.
#[erased::boxed]
pub async fn submit_if(cx: &Context, seller: &Id, identity: SellerIdentity, precondition: &Precondition) -> Result<()> {
    let rules = latest_rules(cx).await?;
    validate::seller(&identity, &rules, cx.now_ms())?;
    let seller = seller.clone();
    let operation = SubmitIdentity {
        seller,
        identity,
        rules,
    };
    cx.call_if(&operation, precondition).await
}

#[derive(Serialize, Deserialize)]
struct SubmitIdentity {
    seller: Id,
    identity: SellerIdentity,
    rules: IdentityRules,
}

#[erased::boxed]
impl Operation for SubmitIdentity {
    const NAME: &'static str = "identity.submit";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut status = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
        if let Some(latest) = status
            .latest
            .as_ref()
            .filter(|latest| latest.review != Review::Rejected)
        {
            let stored = tx.get::<SellerIdentity>(&revision_name(latest.revision)).await?;
            if stored.as_ref() == Some(&self.identity) {
                return Ok(());
            }
        }
        if tx.count::<SellerIdentity>().await? >= MAX_REVISIONS as u64 {
            return Err(Error::Limit(format!(
                "an identity may have at most {MAX_REVISIONS} revisions"
            )));
        }
        let revision = tx.next_sequence().await?;
        tx.append(&revision_name(revision), &self.identity)?;
        status.retention_days = self.rules.retention_days;
        status.submit(Submission {
            revision,
            kind: self.identity.kind,
            fields: validate::filled_fields(&self.identity),
            review: Review::Pending,
            changed_ms: tx.now_ms(),
        });
        queue::save_status(tx, &status).await?;
        update_deadline(tx, &self.rules).await
    }
}

#[erased::boxed]
impl Conditional for SubmitIdentity {
    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        Ok(tx.get::<IdentityStatus>("").await?.unwrap_or_default().etag())
    }
}

/// A decision on the revision that staff have seen.
#[derive(Serialize, Deserialize)]
pub struct Decision {
    /// The newest revision, or the verified one that is still in force.
    pub revision: u64,
    /// `false` rejects it, or revokes its verification.
    pub is_verified: bool,
    /// Shown to the seller.
    pub note: String,
}

/// Records a decision, and tells the seller.
#[erased::boxed]
pub async fn decide(cx: &Context, seller: &Id, decision: Decision) -> Result<()> {
    decide_if(cx, seller, decision, &Precondition::default()).await
}

/// Like [`decide`], unless the identity has changed or was decided on since it was read.
#[erased::boxed]
pub async fn decide_if(cx: &Context, seller: &Id, decision: Decision, precondition: &Precondition) -> Result<()> {
    let rules = latest_rules(cx).await?;
    let seller = seller.clone();
    let operation = DecideIdentity {
        seller,
        decision,
        rules,
    };
    cx.call_if(&operation, precondition).await
}

#[derive(Serialize, Deserialize)]
struct DecideIdentity {
    seller: Id,
    decision: Decision,
    rules: IdentityRules,
}

#[erased::boxed]
impl Operation for DecideIdentity {
    const NAME: &'static str = "identity.decide";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let (review, notice) = if self.decision.is_verified {
            (Review::Verified, ActivityKind::IdentityVerified)
        } else {
            (Review::Rejected, ActivityKind::IdentityRejected)
        };
        let before = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
        let mut status = before.clone();
        status.decide(self.decision.revision, review, tx.now_ms())?;
        status.note.clone_from(&self.decision.note);
        if status == before {
            return Ok(());
        }
        queue::save_status(tx, &status).await?;
        update_deadline(tx, &self.rules).await?;
        notify(tx, notice)
    }
}

#[erased::boxed]
impl Conditional for DecideIdentity {
    async fn etag(&self, tx: &mut Transaction<'_>) -> Result<Etag> {
        Ok(tx.get::<IdentityStatus>("").await?.unwrap_or_default().etag())
    }
}
