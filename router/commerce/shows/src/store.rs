//! Reads and writes the record of a show. Every read is linearizable.

use super::model::{Show, ShowLimits};
use auction::Id;
use commerce_core::{
    context::Context,
    records::{Erasure, Export, Page, RecordKind, RecordStore, Retention, Stored, put_at},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    ids::ShowId,
};
use serde::{Deserialize, Serialize};

/// The name of a record of which a partition has only one.
pub(super) const ONLY: &str = "show";

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Show>().kind::<ActiveShow>().kind::<SellerShow>();
}

impl RecordKind for Show {
    const KIND: &'static str = "show";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("public, and served at its own route");
    const ERASURE: Erasure = Erasure::Keep("public, like an auction; erasure ends the show");
    const RETENTION: Retention = Retention::Permanent;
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

/// The error for an id that names no show.
#[must_use]
pub fn no_such_show() -> Error {
    Error::NotFound("there is no such show".into())
}

/// The size that a show may have at the current cluster version.
#[must_use]
pub fn limits(cx: &Context) -> ShowLimits {
    ShowLimits::at_version(cx.ports.cluster.version())
}

pub(super) async fn find(cx: &Context, id: &ShowId) -> Result<Option<Stored<Show>>> {
    cx.records.get(id.as_id(), ONLY).await
}

/// Reads a show that must exist.
#[erased::boxed]
pub async fn get(cx: &Context, id: &ShowId) -> Result<Stored<Show>> {
    find(cx, id).await?.ok_or_else(no_such_show)
}

/// Stores a new show. If its id exists, returns that show instead.
pub(super) async fn insert(cx: &Context, show: Show) -> Result<Show> {
    let writes = vec![put_at(ONLY, &show, 0)?, put_at(ONLY, &ActiveShow {}, 0)?];
    let is_new = cx.records.commit(show.id.as_id(), writes).await?;
    let show = if is_new { show } else { get(cx, &show.id).await?.value };
    add_to_account(cx, &show).await?;
    Ok(show)
}

fn entry_name(show: &Show) -> String {
    format!("{:016}-{}", show.created_at_ms, show.id)
}

/// Adds a show to its seller's list, unless it is there.
#[erased::boxed]
pub async fn add_to_account(cx: &Context, show: &Show) -> Result<()> {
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
    let apply = move |old: Option<Show>| {
        let old = old.ok_or_else(no_such_show)?;
        let mut show = old.clone();
        change(&mut show)?;
        show.revision += u64::from(show != old);
        Ok(show)
    };
    cx.records.update(id.as_id(), ONLY, apply).await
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
pub(super) async fn replace(cx: &Context, stored: &mut Stored<Show>) -> Result<bool> {
    stored.value.revision += 1;
    cx.records
        .put_if(&stored.partition, ONLY, &stored.value, stored.version)
        .await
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
