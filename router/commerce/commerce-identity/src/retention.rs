//! An erasure takes a seller's identity out of use at once, and deletes its revisions after the retention period.

use crate::{
    changes::MAX_REVISIONS,
    queue,
    status::{DAY_MS, IdentityStatus, Retained, revision_name},
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::Page,
    registry::Registry,
};
use commerce_types::{error::Result, identity::SellerIdentity};
use marketplace::outbox::ACCOUNT_QUEUE;
use serde::{Deserialize, Serialize};

pub(crate) fn register(registry: &mut Registry) {
    registry.job::<DeleteRevisions>().operation::<DeleteRevisions>();
}

/// How long an erasure would keep this identity. It reads nothing, so an erasure does not need the settings' shard.
#[must_use]
pub fn days(cx: &Context, status: &IdentityStatus) -> u32 {
    let site = cx.site.get();
    let rules = site.as_ref().and_then(|site| site.identity.sellers.as_ref());
    rules.map_or(status.retention_days, |rules| rules.retention_days)
}

/// Starts the retention period in the transaction that erases an account. A repeat does not extend it.
pub async fn start(tx: &mut Transaction<'_>) -> Result<()> {
    let status = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
    let Some((latest, in_force)) = status.latest.as_ref().zip(status.in_force()) else {
        return Ok(());
    };
    let retained = Retained {
        submission: in_force.clone(),
        last_revision: latest.revision,
        until_ms: tx.now_ms() + u64::from(days(tx.context(), &status)) * DAY_MS,
    };
    let job = DeleteRevisions {
        seller: tx.partition().clone(),
        last_revision: retained.last_revision,
    };
    tx.schedule_at(&job, retained.until_ms)?;
    let erased = IdentityStatus {
        due_ms: status.due_ms,
        was_rejected: status.was_rejected,
        retained: Some(retained),
        ..IdentityStatus::default()
    };
    queue::save_status(tx, &erased).await
}

/// It leaves the later revisions of a user who has signed in again.
#[derive(Serialize, Deserialize)]
struct DeleteRevisions {
    seller: Id,
    last_revision: u64,
}

impl Job for DeleteRevisions {
    const TYPE: &'static str = "identity.delete";

    fn queue(&self) -> String {
        ACCOUNT_QUEUE.into()
    }

    fn key(&self) -> String {
        self.last_revision.to_string()
    }
}

#[erased::boxed]
impl RunJob for DeleteRevisions {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}

#[erased::boxed]
impl Operation for DeleteRevisions {
    const NAME: &'static str = "identity.delete";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let last = revision_name(self.last_revision);
        for stored in tx.list::<SellerIdentity>(Page::first(MAX_REVISIONS)).await? {
            if stored.name <= last {
                tx.delete::<SellerIdentity>(&stored.name).await?;
            }
        }
        let mut status = tx.get::<IdentityStatus>("").await?.unwrap_or_default();
        status
            .retained
            .take_if(|retained| retained.last_revision <= self.last_revision);
        tx.put("", &status).await
    }
}
