//! Tells a seller's followers that a show has gone live, without a replicated write for each of them.
//!
//! Followers read the [`Announcement`] in the seller's partition (fan-out on read). It commits with two jobs. One writes
//! an [`Alert`] to a site-wide partition, which each edge watches for its open pages. The other sends the push messages,
//! and commits its position after each page of followers.

use crate::schedule::saved;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::{
        self, Activity, ActivityKind,
        fan_out::{Audience, Batch, QUEUE},
    },
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, Retention, put_at, write},
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::{
    error::{Error, Result},
    ids::{ShowId, fixed_id},
};
use marketplace::record::Change;
use serde::{Deserialize, Serialize};

const LATEST: &str = "latest";
/// Minimum time between two alerts of one seller's followers. A push message that is this late is dropped.
const COOLDOWN_MS: u64 = 30 * 60_000;
/// How long an edge has to act on an alert.
const ALERT_LIFETIME_MS: u64 = 60_000;
/// How long a page that loads is told of an announcement.
pub const NEWS_MS: u64 = 30 * 60_000;
/// An announcement during the cooldown has no alert of its own, so the previous alert must outlast it.
const ALERT_RETENTION_MS: u64 = COOLDOWN_MS + NEWS_MS;
const ALERTS_PER_READ: usize = 1_000;
/// Expired alerts that each new one deletes.
const ALERTS_PER_PRUNE: usize = 16;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<Announcement>().kind::<Alert>().kind::<LiveNotice>();
    registry.operation::<Announce>().operation::<ContinuePush>();
    registry.job::<AlertEdges>().job::<PushToFollowers>();
}

/// In the seller's partition: the show that went live last.
#[derive(Serialize, Deserialize)]
struct Announcement {
    #[serde(flatten)]
    notice: LiveNotice,
    /// When the followers were last alerted, to this show or an earlier one.
    alerted_ms: u64,
}

impl RecordKind for Announcement {
    const KIND: &'static str = "announcement";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("a copy of a public show's title");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::Until("the seller's next show replaces it");
}

/// A show has gone live. Release 0.2.0 also stored one for each follower, named after the seller.
#[derive(Clone, Serialize, Deserialize)]
pub struct LiveNotice {
    /// The show's id.
    pub show: String,
    /// The show's title.
    pub title: String,
    /// When it went live.
    pub at_ms: u64,
}

impl RecordKind for LiveNotice {
    const KIND: &'static str = "live-notice";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("a copy of a public announcement");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// In [`alert_partition`], with a name that sorts by time.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Alert {
    /// The seller who has a new announcement.
    pub seller: Id,
    at_ms: u64,
}

impl RecordKind for Alert {
    const KIND: &'static str = "announcement-alert";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("only an id and a time");
    const ERASURE: Erasure = Erasure::Keep("only an id and a time");
    const RETENTION: Retention = Retention::Until("a later alert finds it older than an hour");
}

/// The partition that an edge watches for new alerts.
#[must_use]
pub fn alert_partition() -> Id {
    fixed_id("announcement-alerts")
}

/// Reads a seller's announcement. Many followers do so at once, so the read takes no quorum round.
#[erased::boxed]
pub async fn latest(cx: &Context, seller: &Id) -> Result<Option<LiveNotice>> {
    let store = cx.records.with_consistency(Consistency::Leader);
    let stored = store.get::<Announcement>(seller, LATEST).await?;
    Ok(stored.map(|stored| stored.value.notice))
}

/// The alerts that have not expired.
#[erased::boxed]
pub async fn recent_alerts(cx: &Context) -> Result<Vec<Alert>> {
    alerts_within(cx, ALERT_LIFETIME_MS).await
}

/// The sellers who may have announced a show in the last [`NEWS_MS`].
#[erased::boxed]
pub async fn recent_sellers(cx: &Context) -> Result<Vec<Id>> {
    let alerts = alerts_within(cx, ALERT_RETENTION_MS).await?;
    Ok(alerts.into_iter().map(|alert| alert.seller).collect())
}

async fn alerts_within(cx: &Context, age_ms: u64) -> Result<Vec<Alert>> {
    let newest = cx
        .records
        .list::<Alert>(&alert_partition(), Page::last(ALERTS_PER_READ))
        .await?;
    let alerts = newest.into_iter().map(|alert| alert.value);
    Ok(alerts.filter(|alert| alert.at_ms + age_ms >= cx.now_ms()).collect())
}

/// Replaces the seller's announcement, and alerts the followers unless the cooldown is running.
#[derive(Serialize, Deserialize)]
pub(crate) struct Announce {
    pub(crate) seller: Id,
    pub(crate) show: ShowId,
    pub(crate) title: String,
    pub(crate) at_ms: u64,
}

impl Announce {
    fn notice(&self) -> LiveNotice {
        LiveNotice {
            show: self.show.to_string(),
            title: self.title.clone(),
            at_ms: self.at_ms,
        }
    }
}

#[erased::boxed]
impl Operation for Announce {
    const NAME: &'static str = "show.announce";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let previous = tx.get::<Announcement>(LATEST).await?;
        let is_outdated = previous.as_ref().is_some_and(|newer| newer.notice.at_ms > self.at_ms);
        if is_outdated || !SellerStatus::read(tx).await?.can_sell_lot(self.at_ms) {
            return Ok(());
        }
        let last_alert_ms = previous.map(|previous| previous.alerted_ms);
        let cooling_since_ms = last_alert_ms.filter(|alerted_ms| self.at_ms < alerted_ms + COOLDOWN_MS);
        let (notice, alerted_ms) = (self.notice(), cooling_since_ms.unwrap_or(self.at_ms));
        if cooling_since_ms.is_none() {
            tx.schedule(&AlertEdges {})?;
            let batch = Batch::FIRST;
            tx.schedule(&PushToFollowers { alerted_ms, batch })?;
        }
        tx.put(LATEST, &Announcement { notice, alerted_ms }).await
    }
}

/// Tells every edge that the seller has a new announcement.
#[derive(Serialize, Deserialize)]
struct AlertEdges {}

impl Job for AlertEdges {
    const TYPE: &'static str = "announcement.alert";

    fn queue(&self) -> String {
        "indexes".into()
    }
}

#[erased::boxed]
impl RunJob for AlertEdges {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (partition, seller, at_ms) = (alert_partition(), attempt.partition.clone(), cx.now_ms());
        let oldest = cx
            .records
            .list::<Alert>(&partition, Page::first(ALERTS_PER_PRUNE))
            .await?;
        let expired = oldest
            .iter()
            .filter(|alert| alert.value.at_ms + ALERT_RETENTION_MS < at_ms);
        let mut writes: Vec<_> = expired
            .map(|alert| write(Alert::KIND, &alert.name, None, Change::Delete))
            .collect();
        writes.push(put_at(&format!("{at_ms:016}-{seller}"), &Alert { seller, at_ms }, 0)?);
        cx.records.commit(&partition, writes).await.map(|_| JobOutcome::Done)
    }
}

/// The fan-out of `SellerLive`.
#[derive(Clone, Serialize, Deserialize)]
struct PushToFollowers {
    alerted_ms: u64,
    batch: Batch,
}

impl Job for PushToFollowers {
    const TYPE: &'static str = "announcement.push";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.alerted_ms, self.batch.key())
    }
}

#[erased::boxed]
impl RunJob for PushToFollowers {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (seller, alerted_ms) = (attempt.partition, self.alerted_ms);
        let announcement = cx.records.get::<Announcement>(seller, LATEST).await?;
        let Some(announcement) = announcement.filter(|_| cx.now_ms() < alerted_ms + COOLDOWN_MS) else {
            return Ok(JobOutcome::Done);
        };
        let live = &announcement.value.notice;
        let show = Id::parse(&live.show).ok_or_else(|| Error::Corrupt(Announcement::KIND.into()))?;
        let notice = seller_live(cx, seller, &show, live).await;
        let followers = Audience::followers(seller);
        // Savers get a notice of their own.
        let savers = saved::savers_if_any(cx, &show).await?;
        let batches = self
            .batch
            .send(cx, &followers, savers.as_ref(), &notice)
            .await?
            .into_iter();
        let next: Vec<_> = batches.map(|batch| PushToFollowers { alerted_ms, batch }).collect();
        if !next.is_empty() {
            let (seller, done) = (seller.clone(), self.clone());
            cx.call(&ContinuePush { seller, done, next }).await?;
        }
        Ok(JobOutcome::Done)
    }
}

/// Replaces a finished batch with those that follow from it.
#[derive(Serialize, Deserialize)]
struct ContinuePush {
    seller: Id,
    done: PushToFollowers,
    next: Vec<PushToFollowers>,
}

#[erased::boxed]
impl Operation for ContinuePush {
    const NAME: &'static str = "announcement.continue_push";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.unschedule(&self.done);
        self.next.iter().try_for_each(|job| tx.schedule(job))
    }
}

async fn seller_live(cx: &Context, seller: &Id, show: &Id, live: &LiveNotice) -> Activity {
    let mut notice = Activity::of_show(ActivityKind::SellerLive, show, seller, None, live.at_ms).titled(&live.title);
    inbox::name_seller(cx, &mut notice).await;
    notice
}
