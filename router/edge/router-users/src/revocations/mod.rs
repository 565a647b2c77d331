//! Carries a ban, a demotion, an erasure or a global logout to whatever does not read the account: the tokens that bids
//! and sockets use, and running video streams.
//!
//! ```text
//!   request:  store the job, due in 20 s --> change the account --> make the job due now
//!   job:      append to the token log, which every edge polls --> end the user's streams in every shard
//! ```
//!
//! The job is stored first, so no crash can leave a change without it. If the change fails, the job still runs. That
//! costs the user a token refresh and a reconnect.

mod streams;
mod token_log;

pub(crate) use token_log::{append_marker, partition};
pub use token_log::{has_revoked_tokens, poll};

use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::error::Result;
use futures_util::future::join_all;
use marketplace::outbox::ACCOUNT_QUEUE;
use router_core::util::time::wall_ms;
use serde::{Deserialize, Serialize};
use streams::end_streams;
use token_log::{AppendRevocation, TokenRevocation};

/// Longer than a request may take, and than an edge takes to learn of a guest's ban.
const FALLBACK_DELAY_MS: u64 = 20_000;
/// Longer than an SFU waits for a new publisher's first packet.
const LATE_STREAMS_DELAY_MS: u64 = 30_000;

pub fn register(registry: &mut Registry) {
    registry.kind::<TokenRevocation>().operation::<AppendRevocation>();
    registry.job::<Revoke>().operation::<ScheduleRevoke>();
}

/// What a revocation ends.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reach {
    Tokens,
    Streams,
    TokensAndStreams,
    /// The streams of sessions that were authorized in time, but had not sent media yet.
    LateStreams,
    /// The streams in a shard that was unavailable. A retry in all shards would interrupt the user's new streams.
    StreamsInShard(u32),
}

/// A revocation that takes place even if this edge stops.
pub struct PlannedRevocation {
    user: Id,
    job: Revoke,
}

impl PlannedRevocation {
    /// Call this before changing the account.
    #[erased::boxed]
    pub async fn store(cx: &Context, user: &Id, reach: Reach) -> Result<PlannedRevocation> {
        let job = Revoke {
            key: format!("{:016x}", rand::random::<u64>()),
            reach,
            until_ms: None,
        };
        schedule(cx, user, job.clone(), FALLBACK_DELAY_MS).await?;
        Ok(PlannedRevocation {
            user: user.clone(),
            job,
        })
    }

    /// Runs the revocation now, for the tokens that expire at or before `until_ms`.
    #[erased::boxed]
    pub async fn start(self, cx: &Context, until_ms: u64) {
        let PlannedRevocation { user, mut job } = self;
        job.until_ms = Some(until_ms);
        if let Err(error) = schedule(cx, &user, job, 0).await {
            tracing::warn!(%user, %error, "cannot start a revocation; it is left to its job");
        }
    }
}

/// Makes every edge reject a guest's tokens that expire at or before `until_ms`.
#[erased::boxed]
pub async fn revoke_guest_tokens(cx: &Context, guest: &Id, until_ms: u64) -> Result<()> {
    token_log::append(cx, guest, until_ms).await
}

async fn schedule(cx: &Context, user: &Id, job: Revoke, delay_ms: u64) -> Result<()> {
    let user = user.clone();
    cx.call(&ScheduleRevoke { user, job, delay_ms }).await
}

#[derive(Serialize, Deserialize)]
struct ScheduleRevoke {
    user: Id,
    job: Revoke,
    delay_ms: u64,
}

#[erased::boxed]
impl Operation for ScheduleRevoke {
    const NAME: &'static str = "access.schedule_revoke";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule_at(&self.job, tx.now_ms() + self.delay_ms)
    }
}

/// In the user's partition.
#[derive(Clone, Serialize, Deserialize)]
struct Revoke {
    key: String,
    reach: Reach,
    /// The latest revoked expiry. `None` revokes the tokens that exist when the job runs.
    until_ms: Option<u64>,
}

impl Job for Revoke {
    const TYPE: &'static str = "access.revoke";

    fn queue(&self) -> String {
        ACCOUNT_QUEUE.into()
    }

    fn key(&self) -> String {
        self.key.clone()
    }
}

#[erased::boxed]
impl RunJob for Revoke {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let user = attempt.partition;
        if matches!(self.reach, Reach::Tokens | Reach::TokensAndStreams) {
            let until_ms = self
                .until_ms
                .unwrap_or_else(|| wall_ms() + cx.options.access_token_ttl_ms);
            token_log::append(cx, user, until_ms).await?;
        }
        match self.reach {
            Reach::Tokens => {}
            Reach::Streams | Reach::TokensAndStreams => {
                let again = Revoke {
                    key: "late".into(),
                    reach: Reach::LateStreams,
                    until_ms: None,
                };
                schedule(cx, user, again, LATE_STREAMS_DELAY_MS).await?;
                end_all_streams(cx, user).await?;
            }
            Reach::LateStreams => end_all_streams(cx, user).await?,
            Reach::StreamsInShard(shard) => end_streams(cx, user, shard).await?,
        }
        Ok(JobOutcome::Done)
    }
}

async fn end_all_streams(cx: &Context, user: &Id) -> Result<()> {
    let shards = 1..=cx.ports.cluster.shard_count();
    let results = join_all(shards.clone().map(|shard| end_streams(cx, user, shard))).await;
    for (shard, result) in shards.zip(results) {
        if result.is_err() {
            let retry = Revoke {
                key: format!("shard-{shard}"),
                reach: Reach::StreamsInShard(shard),
                until_ms: None,
            };
            schedule(cx, user, retry, 0).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_formats_do_not_change() {
        for reach in [
            r#""tokens""#,
            r#""streams""#,
            r#""late_streams""#,
            r#""tokens_and_streams""#,
            r#"{"streams_in_shard":2}"#,
        ] {
            let stored = format!(r#"{{"key":"k","reach":{reach},"until_ms":5}}"#);
            let job: Revoke = serde_json::from_str(&stored).unwrap();
            assert_eq!(serde_json::to_string(&job).unwrap(), stored);
        }
        let stored = r#"{"user":"m-ann","until_ms":5}"#;
        let entry: TokenRevocation = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&entry).unwrap(), stored);
    }
}
