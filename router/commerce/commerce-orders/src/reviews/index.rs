//! The staff's list of exposures, in one partition. Its entries are named so that the worst sorts first.

use super::{ReadExposures, UserExposure};
use crate::{
    balances::risk::{ExposureKey, Listing},
    records::sortable,
};
use auction::{Id, money::MONEY_MAX};
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::staff,
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{error::Result, ids::fixed_id};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::{sync::LazyLock, time::Duration};

const INDEX: Export = Export::Omitted("an index of the exposures");
const KEPT: Erasure = Erasure::Keep("it holds no personal data, and the exposure outlives the account");
const WHILE_LISTED: Retention = Retention::Until("the exposure is no longer listed");
/// How long the list waits for a user's shard before it shows the indexed figures.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);

/// The partition of the list.
pub static PARTITION: LazyLock<Id> = LazyLock::new(|| fixed_id("exposures"));

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<UserExposure>().kind::<ExposureRank>();
    registry.kind::<WaitingReview>().operation::<IndexExposure>();
}

/// An entry of the list, named by its rank.
impl RecordKind for UserExposure {
    const KIND: &'static str = "ranked_exposure";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = KEPT;
    const RETENTION: Retention = WHILE_LISTED;
}

/// Named after an exposure: the name of its entry.
#[derive(Serialize, Deserialize)]
struct ExposureRank {
    entry: String,
}

impl RecordKind for ExposureRank {
    const KIND: &'static str = "exposure_rank";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = KEPT;
    const RETENTION: Retention = WHILE_LISTED;
}

/// Named after an exposure that needs a person. The staff's badge counts these.
#[derive(Serialize, Deserialize)]
pub struct WaitingReview {}

impl RecordKind for WaitingReview {
    const KIND: &'static str = "waiting_review";
    const FORMAT: u32 = 1;
    const EXPORT: Export = INDEX;
    const ERASURE: Erasure = KEPT;
    const RETENTION: Retention = Retention::Until("nothing waits for a person");
}

fn name_of(key: &ExposureKey) -> String {
    format!("{}.{}", key.user, key.book_name())
}

impl UserExposure {
    /// Whether the staff's badge and alert count it.
    fn is_waiting(&self) -> bool {
        self.listing() == Listing::Waiting
    }

    fn listing(&self) -> Listing {
        match self.exposure.listing(self.key.party) {
            _ if self.waits.iter().any(|wait| wait.step.is_news()) => Listing::Waiting,
            Listing::Unlisted if !self.waits.is_empty() => Listing::Listed,
            listing => listing,
        }
    }

    /// Limits that need a review come first, then other money that waits. Amounts in different currencies are compared
    /// as shares of their limits.
    fn entry_name(&self) -> String {
        let used_bps = self.exposure.amount.get().saturating_mul(10_000) / self.exposure.limit.get().max(1);
        let rank = sortable(MONEY_MAX.saturating_sub(used_bps));
        // Release 0.5.0 stored the groups `0` and `1`.
        let group = match self.exposure.listing(self.key.party) {
            Listing::Waiting => "0",
            _ if self.waits.is_empty() => "1",
            _ => "0w",
        };
        format!("{group}.{rank}.{}", name_of(&self.key))
    }
}

pub(super) async fn read_one(cx: &Context, key: &ExposureKey) -> Result<Option<UserExposure>> {
    let all = cx.call(&ReadExposures(key.user.clone())).await?;
    Ok(all.into_iter().find(|found| found.key == *key))
}

/// Makes the list agree with one exposure. Returns the entry, if it has one.
#[derive(Serialize, Deserialize)]
pub(super) struct IndexExposure(pub(super) ExposureKey);

#[erased::boxed]
impl Operation for IndexExposure {
    const NAME: &'static str = "exposure.index";
    type Output = Option<UserExposure>;

    fn partition(&self) -> &Id {
        &PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<UserExposure>> {
        // The exposure is read after the list's head, which is always rewritten, so an older read cannot commit later.
        tx.force_commit();
        let current = read_one(tx.context(), &self.0).await?;
        let listed = current.filter(|found| found.listing() != Listing::Unlisted);
        let name = name_of(&self.0);
        if listed.as_ref().is_some_and(UserExposure::is_waiting) {
            staff::note_arrival::<WaitingReview>(tx).await?;
        }
        if let Some(rank) = tx.get::<ExposureRank>(&name).await? {
            tx.delete::<UserExposure>(&rank.entry).await?;
            tx.delete::<ExposureRank>(&name).await?;
            tx.delete::<WaitingReview>(&name).await?;
        }
        if let Some(listed) = &listed {
            let entry = listed.entry_name();
            tx.put(&entry, listed).await?;
            tx.put(&name, &ExposureRank { entry }).await?;
            if listed.is_waiting() {
                tx.put(&name, &WaitingReview {}).await?;
            }
        }
        Ok(listed)
    }
}

/// A page of the list.
#[derive(Clone, Debug)]
pub struct ExposurePage {
    /// Worst first.
    pub exposures: Vec<UserExposure>,
    /// Pass it as `after` for the next page.
    pub next: Option<String>,
}

/// Lists exposures with their current figures. The caller must be staff.
#[erased::boxed]
pub async fn list(cx: &Context, after: Option<&str>, limit: usize) -> Result<ExposurePage> {
    let page = Page {
        after,
        ..Page::first(limit)
    };
    let entries = cx.records.list::<UserExposure>(&PARTITION, page).await?;
    let last = entries.last().filter(|_| entries.len() == limit);
    let next = last.map(|entry| entry.name.clone());
    let reads: Vec<_> = entries.into_iter().map(|entry| refresh(cx, entry.value)).collect();
    let mut exposures: Vec<UserExposure> = join_all(reads).await.into_iter().flatten().collect();
    exposures.sort_by_cached_key(UserExposure::entry_name);
    Ok(ExposurePage { exposures, next })
}

/// Also repairs an entry whose exposure a restore has rewound, so that no job is left to update it.
async fn refresh(cx: &Context, indexed: UserExposure) -> Option<UserExposure> {
    let read = async {
        match read_one(cx, &indexed.key).await? {
            Some(current) if current.listing() == indexed.listing() => Ok(Some(current)),
            _ => cx.call(&IndexExposure(indexed.key.clone())).await,
        }
    };
    let refreshed = tokio::time::timeout(REFRESH_TIMEOUT, read).await;
    refreshed.ok().and_then(Result::ok).unwrap_or(Some(indexed))
}
