//! Read-only endpoints for large anonymous audiences: the home page's list, the search of shows and an auction's
//! snapshot.
//!
//! They ignore credentials, so a CDN may share their responses. Each edge builds a response at most once a
//! second, however many requests it gets.

mod catalog;
pub(crate) mod home;
pub(crate) mod show_search;
pub(crate) mod snapshot;

use crate::{
    account_store::AccountStore, item_media::ItemMediaState, options::Options, room::Rooms, routing::ShardRouter,
    search::SearchState, shows::ShowDirectory,
};
use std::{sync::Arc, time::Duration};

/// State of these endpoints.
pub(crate) struct PublicPagesState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) accounts: Arc<AccountStore>,
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) item_media: Arc<ItemMediaState>,
    pub(crate) search: Arc<SearchState>,
    pub(crate) show_directory: Arc<ShowDirectory>,
    pub(crate) home: home::HomeCache,
    pub(crate) show_search: show_search::ShowSearchCache,
    pub(crate) snapshots: snapshot::SnapshotCache,
}

impl PublicPagesState {
    fn is_fresh(&self, age: Duration) -> bool {
        age < self.options.public_cache_ttl()
    }
}
