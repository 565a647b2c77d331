//! Reads and writes the records of a show. Every read is linearizable.
//!
//! A show is a small header and one record for each lot (`chain`). Every commit is conditional on the header, so callers
//! see one value that changes by compare-and-swap. Releases before 0.4.0 kept the lots in the header, and the show's
//! next write moves them out.

mod chain;
mod former;
mod read;
#[cfg(test)]
mod tests;

pub(super) use former::former_tag;
pub use read::find;

pub use commerce_types::error::no_such_show;

use super::model::Show;
use auction::Id;
use chain::{ChainDigest, LotChain, LotRecord};
use commerce_core::{
    context::Context,
    records::{
        Erasure, Export, MAX_ATTEMPTS, Page, RecordKind, RecordStore, Retention, back_off, contention, put_at, write,
    },
    registry::Registry,
};
use commerce_types::{error::Result, ids::ShowId};
use marketplace::{
    outbox::{JOB_KIND, job_name, job_value},
    record::Change,
};
use serde::{Deserialize, Serialize};

/// The name of a record of which a partition has only one.
pub(super) const ONLY: &str = "show";

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<ShowRecord>().kind::<LotRecord>();
    registry.kind::<former::FormerNumber>();
    registry.kind::<ActiveShow>().kind::<SellerShow>();
}

/// A show's header.
#[derive(Serialize, Deserialize)]
struct ShowRecord {
    /// Without its lots, if there is a `chain`.
    #[serde(flatten)]
    show: Show,
    #[serde(skip_serializing_if = "Option::is_none")]
    chain: Option<ChainDigest>,
    /// The show or one of its lots has a field that needs format 3.
    #[serde(skip)]
    is_format_3: bool,
}

impl RecordKind for ShowRecord {
    const KIND: &'static str = "show";
    const FORMAT: u32 = 3;
    const EXPORT: Export = Export::Omitted("public, and served at its own route");
    const ERASURE: Erasure = Erasure::Keep("public, like an auction; erasure ends the show");
    const RETENTION: Retention = Retention::Permanent;

    fn format(&self) -> u32 {
        match self.chain {
            // A weekly show always has a time zone.
            _ if self.show.details.time_zone.is_some() => 3,
            None => 1,
            Some(_) if self.is_format_3 => 3,
            Some(_) => 2,
        }
    }
}

/// A show as it was read, which a write can be conditional on.
#[derive(Clone)]
pub struct StoredShow {
    /// The show with all of its lots.
    pub value: Show,
    /// The version of its header.
    pub version: u64,
    /// The records of its lots. `None` if the header holds them.
    chain: Option<LotChain>,
    /// The number of lots that were read.
    lot_count: usize,
}

/// The job that reviews the pre-bids of the lots that no longer wait. It commits with a removal or the show's end.
#[derive(Serialize, Deserialize)]
pub(super) struct SweepPreBids {}

impl SweepPreBids {
    pub(super) const NAME: &str = "pre_bids.sweep";
    pub(super) const QUEUE: &str = "indexes";
}

/// While it exists, the show's shard schedules its jobs.
#[derive(Serialize, Deserialize)]
pub(super) struct ActiveShow {}

impl RecordKind for ActiveShow {
    const KIND: &'static str = "active_show";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("holds no data");
    const ERASURE: Erasure = Erasure::Keep("holds no data");
    const RETENTION: Retention = Retention::Until("the show has ended");
}

/// Named by the show's creation time, so that a page is sorted by age.
#[derive(Serialize, Deserialize)]
struct SellerShow {
    show: ShowId,
}

impl RecordKind for SellerShow {
    const KIND: &'static str = "seller_show";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the shows");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// Reads a show that must exist.
#[erased::boxed]
pub async fn get(cx: &Context, id: &ShowId) -> Result<StoredShow> {
    find(cx, id).await?.ok_or_else(no_such_show)
}

/// Stores a new show. If its id exists, returns that show instead.
pub(super) async fn insert(cx: &Context, show: Show) -> Result<Show> {
    let header = ShowRecord {
        show: show.clone(),
        chain: None,
        is_format_3: false,
    };
    let writes = vec![put_at(ONLY, &header, 0)?, put_at(ONLY, &ActiveShow {}, 0)?];
    let is_new = cx.records.commit(show.id.as_id(), writes).await?;
    let show = if is_new { show } else { get(cx, &show.id).await?.value };
    add_to_account(cx, &show).await?;
    Ok(show)
}

fn entry_name(show: &Show) -> String {
    format!("{:016}-{}", show.created_at_ms, show.id)
}

/// Adds a show to its seller's list, unless it is there or is a rehearsal.
#[erased::boxed]
pub async fn add_to_account(cx: &Context, show: &Show) -> Result<()> {
    if show.id.is_rehearsal() {
        return Ok(());
    }
    let (name, entry) = (entry_name(show), SellerShow { show: show.id.clone() });
    cx.records.put_if(&show.seller, &name, &entry, 0).await.map(drop)
}

/// Whether a show is in its seller's list.
#[erased::boxed]
pub async fn is_in_account(records: &RecordStore, show: &Show) -> Result<bool> {
    let entry = records.get::<SellerShow>(&show.seller, &entry_name(show)).await?;
    Ok(entry.is_some())
}

/// Changes a show by compare-and-swap. `change` must be idempotent. A failed one writes nothing.
pub async fn update(cx: &Context, id: &ShowId, mut change: impl FnMut(&mut Show) -> Result<()> + Send) -> Result<Show> {
    for attempt in 0..MAX_ATTEMPTS {
        let mut stored = get(cx, id).await?;
        let old = stored.value.clone();
        change(&mut stored.value)?;
        if stored.value == old || replace(cx, &mut stored).await? {
            return Ok(stored.value);
        }
        back_off(&*cx.ports.cluster, attempt).await;
    }
    Err(contention())
}

/// Like [`update`], for a change that cannot fail.
pub(super) async fn modify(cx: &Context, id: &ShowId, change: impl Fn(&mut Show) + Send) -> Result<Show> {
    let apply = move |show: &mut Show| {
        change(show);
        Ok(())
    };
    update(cx, id, apply).await
}

/// Writes the next revision, unless the show has changed since it was read.
#[erased::boxed]
pub(super) async fn replace(cx: &Context, stored: &mut StoredShow) -> Result<bool> {
    let show = &mut stored.value;
    show.revision += 1;
    show.number_lots();
    let old = stored.chain.clone().unwrap_or_default();
    let (chain, mut writes) = old.rewrite(&show.lots, show.revision)?;
    let lots = std::mem::take(&mut show.lots);
    let header = ShowRecord {
        show: show.clone(),
        chain: Some(chain.digest),
        is_format_3: show.rehearsal.is_some() || show.id.is_rehearsal() || lots.iter().any(|lot| lot.label.is_some()),
    };
    show.lots = lots;
    writes.push(put_at(ONLY, &header, stored.version)?);
    let has_lost_lots = show.lots.len() < stored.lot_count;
    if has_lost_lots && !show.id.is_rehearsal() && cx.has_release_formats() {
        writes.extend(former::record_departures(&old.lots(), &show.lots)?);
    }
    if has_lost_lots || show.ended_at_ms.is_some() {
        let sweep = job_name(SweepPreBids::QUEUE, SweepPreBids::NAME, "");
        writes.push(write(JOB_KIND, &sweep, None, Change::Put(job_value(0, &[]))));
    }
    let is_committed = cx.records.commit(show.id.as_id(), writes).await?;
    if is_committed {
        read::cache(cx, &show.id, chain);
    }
    Ok(is_committed)
}

/// The ids of a seller's shows, newest first.
#[erased::boxed]
pub async fn of_seller(cx: &Context, seller: &Id, limit: usize) -> Result<Vec<ShowId>> {
    let entries = cx.records.list::<SellerShow>(seller, Page::last(limit)).await?;
    Ok(entries.into_iter().map(|entry| entry.value.show).collect())
}

/// Records that an ended show needs no more work.
pub(super) async fn retire(cx: &Context, id: &ShowId) -> Result<()> {
    cx.records.delete::<ActiveShow>(id.as_id(), ONLY).await
}
