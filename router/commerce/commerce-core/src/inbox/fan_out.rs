//! Sends one notice to a large audience, such as a seller's followers or an auction's bidders.
//!
//! A job serves one page of the audience, and then replaces itself with a job for the next page and one for the users
//! who failed. A crash repeats one page, whose inboxes recognize the notice and send nothing again.

use super::{Activity, deliver};
use crate::{
    context::{Context, Operation, Transaction},
    follows::{Follower, Following},
    jobs::{self, Job, JobAttempt, JobOutcome, RunJob},
    records::{Page, RecordKind},
    registry::Registry,
};
use auction::{AuctionId, Event, EventKind, Id};
use commerce_types::error::{Error, Result};
use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The queue of the jobs.
pub const QUEUE: &str = "announcements";
/// Users in a page of a stored notice, each of whom costs a commit.
const STORED_PAGE_SIZE: usize = 200;
const TRANSIENT_PAGE_SIZE: usize = 1_000;
/// The events that one page of an auction's bidders may read.
const MAX_EVENTS: usize = 500;
const MAX_CONCURRENT_USERS: usize = 16;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<FanOut>().operation::<ContinueFanOut>();
}

/// The users to whom a notice goes.
#[derive(Clone, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Audience {
    /// Those who subscribe to a subject. See [`Audience::of`].
    Subscribers {
        /// A seller or a show.
        subject: Id,
        /// The kind of the records in the subject's partition.
        index_kind: String,
        /// The kind of the records in the users' partitions.
        member_kind: String,
    },
    /// Those who placed a maximum or a pre-bid on a closed auction, and its last leader.
    Bidders {
        /// The auction.
        auction: AuctionId,
        /// The `seq` of its close.
        close_seq: u64,
        /// The ids of its winner, who is left out.
        winner_ids: Vec<Id>,
    },
}

impl Audience {
    /// `Index` is in the subject's partition, named after the user, and may list too many. `Member` is the truth: it is
    /// in the user's partition, named after the subject.
    #[must_use]
    pub fn of<Index: RecordKind, Member: RecordKind>(subject: &Id) -> Audience {
        Audience::Subscribers {
            subject: subject.clone(),
            index_kind: Index::KIND.into(),
            member_kind: Member::KIND.into(),
        }
    }

    /// A seller's followers.
    #[must_use]
    pub fn followers(seller: &Id) -> Audience {
        Audience::of::<Follower, Following>(seller)
    }

    /// Distinguishes the audiences of one notice.
    fn key(&self) -> &str {
        match self {
            Audience::Subscribers { index_kind, .. } => index_kind,
            Audience::Bidders { .. } => "bidders",
        }
    }

    /// About `size` candidates after a cursor, and the cursor of the next page.
    async fn page(&self, cx: &Context, after: &str, size: usize) -> Result<(Vec<Id>, Option<String>)> {
        match self {
            Audience::Subscribers {
                subject, index_kind, ..
            } => {
                let page = Page {
                    after: Some(after).filter(|after| !after.is_empty()),
                    ..Page::first(size)
                };
                let index = cx.records.list_raw(index_kind, subject, page).await?;
                let users = index.iter().filter_map(|entry| Id::parse(&entry.name)).collect();
                Ok((users, index.get(size - 1).map(|last| last.name.clone())))
            }
            Audience::Bidders { auction, close_seq, .. } => {
                let after = after.parse().unwrap_or(0);
                let events = cx.ports.cluster.events(auction, after, MAX_EVENTS, *close_seq).await?;
                let (mut users, mut next) = (BTreeSet::new(), None);
                for event in &events {
                    // The close itself names a leader only if the auction sold.
                    let is_last = event.seq + 1 == *close_seq;
                    users.extend(maximum_bidder(event).cloned());
                    users.extend(event.leader.clone().filter(|_| is_last));
                    next = (event.seq + 1 < *close_seq).then(|| event.seq.to_string());
                    if users.len() >= size {
                        break;
                    }
                }
                Ok((Vec::from_iter(users), next))
            }
        }
    }

    async fn includes(&self, cx: &Context, user: &Id) -> Result<bool> {
        match self {
            Audience::Subscribers {
                subject, member_kind, ..
            } => Ok(cx.records.get_raw(member_kind, user, subject.as_str()).await?.is_some()),
            Audience::Bidders { winner_ids, .. } => Ok(!winner_ids.contains(user)),
        }
    }
}

/// The bidder who placed a hidden maximum with this event.
fn maximum_bidder(event: &Event) -> Option<&Id> {
    match &event.kind {
        EventKind::Bid {
            commitment: Some(_), ..
        }
        | EventKind::Raise { .. } => event.actor.as_ref(),
        _ => None,
    }
}

/// A part of an audience.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Batch {
    /// The page after this cursor.
    After(String),
    /// Users whose notice failed. They are retried on their own, so that they delay nobody else.
    Failed(Vec<Id>),
}

impl Batch {
    /// The first page.
    pub const FIRST: Batch = Batch::After(String::new());

    /// Distinguishes the batches of one fan-out.
    #[must_use]
    pub fn key(&self) -> String {
        match self {
            Batch::After(cursor) => format!("after.{cursor}"),
            Batch::Failed(users) => format!("failed.{}", users.first().map_or("", Id::as_str)),
        }
    }

    /// Sends a notice to this part of `audience`, except to those who are also in `skipped`. Returns what remains.
    #[erased::boxed]
    pub async fn send(
        &self,
        cx: &Context,
        audience: &Audience,
        skipped: Option<&Audience>,
        activity: &Activity,
    ) -> Result<Vec<Batch>> {
        let mut remaining = Vec::new();
        let users: Vec<Id> = match self {
            Batch::Failed(users) => users.clone(),
            Batch::After(after) => {
                let size = if activity.kind.is_transient() {
                    TRANSIENT_PAGE_SIZE
                } else {
                    STORED_PAGE_SIZE
                };
                let (users, next) = audience.page(cx, after, size).await?;
                remaining.extend(next.map(Batch::After));
                users
            }
        };
        let send = |user: Id| async move {
            let sent = send_to(cx, &user, audience, skipped, activity).await;
            sent.is_err().then_some(user)
        };
        let results = stream::iter(users).map(send).buffer_unordered(MAX_CONCURRENT_USERS);
        let mut failed: Vec<Id> = results.filter_map(std::future::ready).collect().await;
        failed.sort_unstable();
        remaining.extend((!failed.is_empty()).then_some(Batch::Failed(failed)));
        if remaining.contains(self) {
            return Err(Error::Unavailable("cannot notify some users of an audience".into()));
        }
        Ok(remaining)
    }
}

async fn send_to(
    cx: &Context,
    user: &Id,
    audience: &Audience,
    skipped: Option<&Audience>,
    activity: &Activity,
) -> Result<()> {
    if !audience.includes(cx, user).await? {
        return Ok(());
    }
    if let Some(skipped) = skipped
        && skipped.includes(cx, user).await?
    {
        return Ok(());
    }
    deliver(cx, user, activity.clone()).await
}

/// Sends a notice to an audience once the transaction has committed, in whichever partition. Users who have not been
/// reached by `expires_ms` are not told.
pub fn fan_out(tx: &mut Transaction<'_>, audience: Audience, activity: Activity, expires_ms: u64) -> Result<()> {
    fan_out_except(tx, audience, None, activity, expires_ms)
}

/// Like [`fan_out`], but not to the users who are also in `skipped`.
pub fn fan_out_except(
    tx: &mut Transaction<'_>,
    audience: Audience,
    skipped: Option<Audience>,
    activity: Activity,
    expires_ms: u64,
) -> Result<()> {
    tx.schedule(&FanOut {
        audience,
        skipped,
        activity,
        expires_ms,
        batch: Batch::FIRST,
    })
}

/// Like [`fan_out`], outside a transaction. The jobs are stored in `partition`.
pub(super) async fn start(
    cx: &Context,
    partition: &Id,
    audience: Audience,
    activity: Activity,
    expires_ms: u64,
) -> Result<()> {
    let job = FanOut {
        audience,
        skipped: None,
        activity,
        expires_ms,
        batch: Batch::FIRST,
    };
    let write = jobs::scheduling_write(&job, cx.now_ms())?;
    cx.records.commit(partition, vec![write]).await.map(drop)
}

#[derive(Clone, Serialize, Deserialize)]
struct FanOut {
    audience: Audience,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    skipped: Option<Audience>,
    activity: Activity,
    expires_ms: u64,
    batch: Batch,
}

impl Job for FanOut {
    const TYPE: &'static str = "inbox.fan_out";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        let Activity { id, at_ms, .. } = &self.activity;
        format!("{id}.{at_ms}.{}.{}", self.audience.key(), self.batch.key())
    }
}

#[erased::boxed]
impl RunJob for FanOut {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        if cx.now_ms() >= self.expires_ms {
            return Ok(JobOutcome::Done);
        }
        let remaining = self
            .batch
            .send(cx, &self.audience, self.skipped.as_ref(), &self.activity)
            .await?;
        if !remaining.is_empty() {
            let next = ContinueFanOut {
                partition: attempt.partition.clone(),
                done: self.clone(),
                remaining,
            };
            cx.call(&next).await?;
        }
        Ok(JobOutcome::Done)
    }
}

/// Replaces a finished batch with those that follow from it.
#[derive(Serialize, Deserialize)]
struct ContinueFanOut {
    partition: Id,
    done: FanOut,
    remaining: Vec<Batch>,
}

#[erased::boxed]
impl Operation for ContinueFanOut {
    const NAME: &'static str = "inbox.continue_fan_out";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.unschedule(&self.done);
        for batch in &self.remaining {
            tx.schedule(&FanOut {
                batch: batch.clone(),
                ..self.done.clone()
            })?;
        }
        Ok(())
    }
}
