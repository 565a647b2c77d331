//! The index of the shows on the home page, in one site-wide partition.
//!
//! A listing is copied from a show on another shard, so a delayed write can be out of date. Each write therefore
//! commits with a job that compares the two again.

use super::{
    model::{Listing, Show},
    store::find,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{
    error::Result,
    ids::{ShowId, fixed_id},
};
use marketplace::outbox::SHOW_PUBLISH_QUEUE;
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;

/// The listings that the home page considers.
const LISTINGS_MAX: usize = 1_000;

/// The partition that holds every show's [`Listing`].
pub static PARTITION: LazyLock<Id> = LazyLock::new(|| fixed_id("shows"));

pub(super) fn register(registry: &mut Registry) {
    registry
        .kind::<Listing>()
        .operation::<SetListing>()
        .job::<CheckListing>();
}

impl RecordKind for Listing {
    const KIND: &'static str = "show_listing";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("public, and served with the show");
    const ERASURE: Erasure = Erasure::Keep("erasure ends the show, which unlists it");
    const RETENTION: Retention = Retention::Until("the show ends or is idle");
}

/// The live and upcoming shows, by id.
#[erased::boxed]
pub async fn listings(cx: &Context) -> Result<Vec<(ShowId, Listing)>> {
    let stored = cx
        .records
        .list::<Listing>(&PARTITION, Page::first(LISTINGS_MAX))
        .await?;
    let entries = stored.into_iter().map(|stored| (Id::parse(&stored.name), stored.value));
    Ok(entries
        .filter_map(|(id, listing)| Some((ShowId::parse(&id?)?, listing)))
        .collect())
}

/// Makes the index agree with the show. Returns when its listing expires.
pub(super) async fn refresh(cx: &Context, show: &Show) -> Result<Option<u64>> {
    let listing = show.listing(cx.now_ms());
    set(cx, &show.id, listing).await?;
    Ok(listing.and(show.unlisted_at_ms()))
}

async fn set(cx: &Context, show: &ShowId, listing: Option<Listing>) -> Result<()> {
    // Most changes of a show leave its listing as it is, and need not queue for the site-wide partition.
    let stored = cx.records.get::<Listing>(&PARTITION, show.as_id().as_str()).await?;
    if stored.map(|stored| stored.value) == listing {
        return Ok(());
    }
    let show = show.clone();
    cx.call(&SetListing { show, listing }).await
}

#[derive(Serialize, Deserialize)]
struct SetListing {
    show: ShowId,
    listing: Option<Listing>,
}

#[erased::boxed]
impl Operation for SetListing {
    const NAME: &'static str = "show.set_listing";
    type Output = ();

    fn partition(&self) -> &Id {
        &PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let name = self.show.as_id().as_str();
        match &self.listing {
            Some(listing) => tx.put(name, listing).await?,
            None => tx.delete::<Listing>(name).await?,
        }
        tx.schedule(&CheckListing {
            show: self.show.clone(),
        })
    }
}

/// A job that brings a show's listing in line with the show.
#[derive(Serialize, Deserialize)]
pub struct CheckListing {
    /// The listed show.
    pub show: ShowId,
}

impl Job for CheckListing {
    const TYPE: &'static str = "show.check_listing";

    fn queue(&self) -> String {
        SHOW_PUBLISH_QUEUE.into()
    }

    fn key(&self) -> String {
        self.show.to_string()
    }
}

#[erased::boxed]
impl RunJob for CheckListing {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let show = find(cx, &self.show).await?;
        let listing = show.and_then(|show| show.value.listing(cx.now_ms()));
        set(cx, &self.show, listing).await.map(|()| JobOutcome::Done)
    }
}
