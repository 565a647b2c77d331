//! A user's consent at a provider, and the job that withdraws it once the identity has no account.

use super::unlinker::Unlinker;
use commerce_core::{
    context::Context,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::error::{Error, Result};
use marketplace::outbox::{IDENTITY_UNLINK, PROVIDER_GRANT_KIND, UNLINK_QUEUE};
use serde::{Deserialize, Serialize};

const HOUR_MS: u64 = 3_600_000;
const FIRST_RETRY_MS: u64 = 1_000;
const FAILURES_TO_REPORT: u32 = 6;
/// About 30 days of hourly attempts. An erased user's credential must not be kept for ever.
const MAX_FAILURES: u32 = 30 * 24;

/// In the partition of the identity's own id.
#[derive(Serialize, Deserialize)]
pub(super) struct ProviderGrant {
    pub(super) issuer: String,
    /// What the unlink call needs, encrypted.
    pub(super) credential: String,
}

impl RecordKind for ProviderGrant {
    const KIND: &'static str = PROVIDER_GRANT_KIND;
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it is a credential, and the export lists its identity");
    const ERASURE: Erasure = Erasure::Custom("it is deleted once the provider has been told");
    const RETENTION: Retention = Retention::Until("its identity has no account");
}

/// Committed with each write of a grant. A restore schedules it too (`raft_store::recovery::revocations`).
#[derive(Serialize, Deserialize)]
pub(super) struct ReviewGrant {}

impl Job for ReviewGrant {
    const TYPE: &'static str = IDENTITY_UNLINK;

    fn queue(&self) -> String {
        UNLINK_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for ReviewGrant {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let identity = attempt.partition;
        let unlinker = Unlinker::of(cx).ok_or_else(|| Error::Unavailable("the node is starting".into()))?;
        let Some(grant) = cx.records.get::<ProviderGrant>(identity, "").await? else {
            return Ok(JobOutcome::Done);
        };
        if unlinker.has_account(identity).await? {
            return Ok(JobOutcome::Done);
        }
        let issuer = &grant.value.issuer;
        if let Some(credential) = unlinker.decrypt(identity, &grant.value.credential) {
            match unlinker.send(issuer, &credential).await {
                Ok(()) => tracing::info!(%identity, %issuer, "unlinked a user at their provider"),
                Err(why) if attempt.failures < MAX_FAILURES => {
                    let why = format!("cannot unlink a user at {issuer}: {why}");
                    return Ok(retry(cx.now_ms(), attempt.failures, why));
                }
                Err(why) => tracing::error!(%identity, %issuer, %why, "gave up unlinking a user at their provider"),
            }
        } else {
            tracing::warn!(%identity, %issuer, "cannot unlink a user: a removed cluster secret encrypted their token");
        }
        // A write since the read has scheduled this job again.
        cx.records.delete_unchanged(&grant).await?;
        Ok(JobOutcome::Done)
    }
}

fn retry(now_ms: u64, failures: u32, why: String) -> JobOutcome {
    let due_ms = now_ms + (FIRST_RETRY_MS << failures.min(16)).min(HOUR_MS);
    if failures < FAILURES_TO_REPORT {
        JobOutcome::RetryAt(due_ms)
    } else {
        JobOutcome::Blocked(due_ms, why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_formats_do_not_change() {
        let stored = r#"{"issuer":"https://nid.naver.com","credential":"AAAA"}"#;
        let grant: ProviderGrant = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&grant).unwrap(), stored);
        assert_eq!(serde_json::to_string(&ReviewGrant {}).unwrap(), "{}");
    }

    #[test]
    fn a_lasting_refusal_is_reported_and_retried_hourly() {
        assert_eq!(retry(5, 0, "why".into()), JobOutcome::RetryAt(1_005));
        assert_eq!(retry(0, 700, "why".into()), JobOutcome::Blocked(HOUR_MS, "why".into()));
    }
}
