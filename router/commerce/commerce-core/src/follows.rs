//! Who follows a seller.
//!
//! A follow is two records, which may be in different shards: [`Following`] at the follower is the truth, and
//! [`Follower`] at the seller is an index. The index is written first and deleted last, so it never misses a follower.

use crate::{
    records::{Erasure, Export, Page, RecordKind, RecordStore, Retention},
    registry::Registry,
};
use auction::Id;
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

const FOLLOWERS_PER_PAGE: usize = 1_000;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<Following>().kind::<Follower>();
}

/// In the follower's partition, named after the seller.
#[derive(Clone, Serialize, Deserialize)]
pub struct Following {
    /// When the user began to follow.
    pub since_ms: u64,
}

impl RecordKind for Following {
    const KIND: &'static str = "following";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("following");
    const ERASURE: Erasure = Erasure::Custom("deleted with its entry in the seller's partition");
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// In the seller's partition, named after the follower.
#[derive(Clone, Serialize, Deserialize)]
pub struct Follower {}

impl RecordKind for Follower {
    const KIND: &'static str = "follower";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("other users' data");
    const ERASURE: Erasure = Erasure::Custom("deleted with the follower's or the seller's account");
    const RETENTION: Retention = Retention::UntilDeleted;
}

/// Whether the user follows the seller.
#[erased::boxed]
pub async fn is_following(records: &RecordStore, user: &Id, seller: &Id) -> Result<bool> {
    Ok(records.get::<Following>(user, seller.as_str()).await?.is_some())
}

/// A part of a seller's index of followers. It may still list a user whose unfollow was interrupted.
pub struct FollowerPage {
    /// The followers, by id.
    pub followers: Vec<Id>,
    /// The `after` of the next page, unless this is the last.
    pub next: Option<String>,
}

/// Reads the followers that come after `after`, which is empty for the first page.
#[erased::boxed]
pub async fn follower_page(records: &RecordStore, seller: &Id, after: &str) -> Result<FollowerPage> {
    let page = Page {
        after: Some(after).filter(|after| !after.is_empty()),
        ..Page::first(FOLLOWERS_PER_PAGE)
    };
    let entries = records.list::<Follower>(seller, page).await?;
    Ok(FollowerPage {
        followers: entries.iter().filter_map(|entry| Id::parse(&entry.name)).collect(),
        next: entries.get(FOLLOWERS_PER_PAGE - 1).map(|last| last.name.clone()),
    })
}
