//! The home page's list: shows, and the top live and scheduled auctions and the latest closed ones, as cards.
//!
//! Each node ranks the shards that it serves, and the edge merges the results. Sellers' names, covers and closed
//! auctions come from other services, and the list does not wait long for them.

use super::PublicPagesState;
use crate::search::handlers::latest_closed;
use auction::{AuctionView, Id, Phase};
use axum::{extract::State, http::HeaderMap, response::Response};
use futures_util::future::{join, join_all, join3};
use parking_lot::Mutex;
use placement::{NodeId, ShardId};
use router_auctions::queries::auction_body;
use router_core::{
    http::{
        problem::{EdgeCode, Problem, Problems},
        public_json::PublicJson,
    },
    ports::top_auctions,
    routing::ShardRouter,
    util::{
        best_effort::{optional, optional_uncached},
        ids::is_registered,
        shared_cache::SharedCache,
    },
};
use router_media::item_media::gallery;
use router_site::social::images::SellerImage;
use serde::Serialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};
use tokio::time;
use utoipa::ToSchema;

/// Cards in the live section, and in the scheduled section.
const SECTION_MAX: usize = 36;
const CLOSED_MAX: u32 = 12;
/// Closed auctions are cached this many times longer than the list, because every node's archive is searched for them.
const CLOSED_TTL_FACTOR: u32 = 3;
/// The same for covers and sellers' photos, which cost a read each.
const COVER_TTL_FACTOR: u32 = 15;
/// The same for viewer counts, which cost a request to the leader each.
const VIEWERS_TTL_FACTOR: u32 = 5;

/// The cached list, and the closed auctions in it.
pub struct HomeCache {
    page: SharedCache<(), Arc<PublicJson>, Problem>,
    closed: SharedCache<(), Vec<api::Auction>, Problem>,
    viewers: SharedCache<Id, u64, Infallible>,
    has_images: SharedCache<Id, bool, Problem>,
    /// Shown while the archive is slow.
    last_closed: Mutex<Option<Vec<api::Auction>>>,
    /// Shown while a shard is slow.
    last_shows: Mutex<Vec<api::ShowCard>>,
}

impl Default for HomeCache {
    fn default() -> HomeCache {
        HomeCache {
            page: SharedCache::new(8),
            closed: SharedCache::new(8),
            viewers: SharedCache::new(4 * SECTION_MAX),
            has_images: SharedCache::new(8 * SECTION_MAX),
            last_closed: Mutex::default(),
            last_shows: Mutex::default(),
        }
    }
}

/// An auction on the home page. Fields that an `Auction` also has mean the same.
#[derive(Serialize, ToSchema)]
pub(crate) struct AuctionCard {
    id: String,
    title: String,
    seller: String,
    /// Absent for a guest, whose id contains the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    seller_name: Option<String>,
    /// URL of the item's first image.
    #[serde(skip_serializing_if = "Option::is_none")]
    cover: Option<String>,
    phase: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<String>,
    currency: String,
    start_price: u64,
    price: u64,
    bids: u64,
    /// The seller is streaming.
    has_video: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    start_at_ms: Option<u64>,
    /// Time until a running auction's deadline, when the list was built.
    #[serde(skip_serializing_if = "Option::is_none")]
    ends_in_ms: Option<u64>,
    /// People watching a running auction that is not a lot of a listed show.
    #[serde(skip_serializing_if = "Option::is_none")]
    viewers: Option<u64>,
    /// The listed show whose current lot this is.
    #[serde(skip_serializing_if = "Option::is_none")]
    show: Option<String>,
}

impl AuctionCard {
    fn of(
        auction: api::Auction,
        names: &BTreeMap<String, String>,
        cover: Option<String>,
        viewers: Option<u64>,
    ) -> AuctionCard {
        let deadline = auction.ends_at.filter(|_| auction.phase == Phase::Live.as_str());
        AuctionCard {
            seller_name: names.get(&auction.seller).cloned(),
            cover,
            viewers,
            has_video: auction.stream.is_some() && auction.outcome.is_none(),
            ends_in_ms: deadline.zip(auction.now).map(|(end, now)| end.saturating_sub(now)),
            show: auction.show,
            id: auction.id,
            title: auction.title,
            seller: auction.seller,
            phase: auction.phase,
            outcome: auction.outcome,
            currency: auction.currency,
            start_price: auction.start_price,
            price: auction.price,
            bids: auction.bids,
            start_at_ms: auction.start_at_ms,
        }
    }
}

/// The home page's list.
#[derive(Serialize, ToSchema)]
pub(crate) struct HomePage {
    /// Live auctions by rank (running, with video, most bids), scheduled ones by start time, then the latest closed.
    items: Vec<AuctionCard>,
    /// Live shows (with video first, then by viewers), then upcoming ones by start time.
    shows: Vec<api::ShowCard>,
    /// Listed sellers with an account who are known to have no photo, so that a page need not request one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sellers_without_photo: Vec<String>,
    /// Search finds more live auctions than are listed.
    more_live: bool,
    /// Search finds more scheduled auctions than are listed.
    more_scheduled: bool,
    /// The archive did not respond, so closed auctions are missing.
    archive_unavailable: bool,
    /// Shards that did not respond. Their auctions are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing: Vec<u32>,
}

/// Get the home page's ranked list, up to a second old. A CDN may cache it for another second.
#[utoipa::path(get, path = "/api/v1/home", tag = "home",
    responses((status = 200, body = HomePage, headers(("etag" = String, description = "For `If-None-Match`"))),
        (status = 304), Problems<503>))]
pub(crate) async fn home(State(state): State<Arc<PublicPagesState>>, headers: HeaderMap) -> Result<Response, Problem> {
    let cached = state.home.page.get(&(), |_, age| state.is_fresh(age), build(&state));
    Ok(cached.await?.respond(&headers))
}

async fn build(state: &Arc<PublicPagesState>) -> Result<Arc<PublicJson>, Problem> {
    // One extra in each section shows whether there are more.
    let ((views, missing), closed, shows) =
        join3(gather(&state.routes, SECTION_MAX + 1), closed(state), shows(state)).await;
    if missing.len() == state.routes.map().shards as usize {
        return Err(Problem {
            retry_after_s: Some(1),
            ..Problem::edge(EdgeCode::Unavailable)
        });
    }
    let scheduled = views.iter().filter(|view| view.phase == Phase::Scheduled).count();
    let more_live = views.len() - scheduled > SECTION_MAX;
    let more_scheduled = scheduled > SECTION_MAX;
    let views = top_auctions(views, SECTION_MAX);
    let mut auctions: Vec<api::Auction> = views.iter().map(|view| auction_body(&state.routes, view).0).collect();
    let archive_unavailable = closed.is_none();
    // A replica may not have applied a close that the archive already has.
    for auction in closed.unwrap_or_default() {
        auctions.retain(|listed| listed.id != auction.id);
        auctions.push(auction);
    }
    let mut lookups = Vec::new();
    for auction in &auctions {
        lookups.push(listed_show_of(state, auction, &shows));
    }
    let show_ids = join_all(lookups).await;
    for (auction, show) in auctions.iter_mut().zip(show_ids) {
        auction.show = show;
    }
    let sellers = registered_sellers(&auctions, &shows);
    let (items, sellers_without_photo) = join(cards(state, auctions), without_photo(state, sellers)).await;
    let page = HomePage {
        items,
        sellers_without_photo,
        shows,
        more_live,
        more_scheduled,
        archive_unavailable,
        missing,
    };
    PublicJson::encode(&page).map(Arc::new)
}

/// The top auctions of all shards, and the shards that did not respond.
async fn gather(routes: &ShardRouter, limit: usize) -> (Vec<AuctionView>, Vec<u32>) {
    let mut by_node: BTreeMap<Option<NodeId>, Vec<ShardId>> = BTreeMap::new();
    for shard in (1..=routes.map().shards).map(ShardId) {
        let nearest = routes.replicas_by_preference(shard).first().copied();
        by_node.entry(nearest).or_default().push(shard);
    }
    let mut requests = Vec::new();
    for (node, shards) in by_node {
        requests.push(top_of_node(routes, node, shards, limit));
    }
    let (mut views, mut missing) = (Vec::new(), Vec::new());
    for (top, failed) in join_all(requests).await {
        views.extend(top);
        missing.extend(failed);
    }
    missing.sort_unstable();
    (top_auctions(views, limit), missing)
}

/// Asks one node for the top of its shards. If it fails, lists each shard at any replica.
async fn top_of_node(
    routes: &ShardRouter,
    node: Option<NodeId>,
    shards: Vec<ShardId>,
    limit: usize,
) -> (Vec<AuctionView>, Vec<u32>) {
    if let Some(node) = node
        && let Ok(Ok(top)) = time::timeout(routes.request_timeout, routes.auctions.top(node, &shards, limit)).await
    {
        return (top, Vec::new());
    }
    let list = |shard: ShardId| async move {
        let listed = routes.nearest(shard, |node| routes.auctions.list(node, shard)).await;
        (shard, listed)
    };
    let (mut views, mut missing) = (Vec::new(), Vec::new());
    for (shard, listed) in join_all(shards.into_iter().map(list)).await {
        match listed {
            Ok(listed) => views.extend(listed),
            Err(_) => missing.push(shard.0),
        }
    }
    (views, missing)
}

/// The latest closed auctions, or `None` if the archive is unavailable.
async fn closed(state: &Arc<PublicPagesState>) -> Option<Vec<api::Auction>> {
    let shared = state.clone();
    let refresh = async move {
        let is_fresh = |_: &Vec<api::Auction>, age: Duration| shared.is_fresh(age / CLOSED_TTL_FACTOR);
        let load = latest_closed(&shared.search, CLOSED_MAX);
        let closed = shared.home.closed.get(&(), is_fresh, load).await;
        *shared.home.last_closed.lock() = closed.ok();
    };
    optional(refresh).await;
    state.home.last_closed.lock().clone()
}

async fn shows(state: &Arc<PublicPagesState>) -> Vec<api::ShowCard> {
    let shared = state.clone();
    let refresh = async move {
        if let Ok(cards) = shared.show_directory.cards().await {
            *shared.home.last_shows.lock() = cards;
        }
    };
    optional(refresh).await;
    state.home.last_shows.lock().clone()
}

fn is_running(auction: &api::Auction) -> bool {
    auction.outcome.is_none() && auction.phase != Phase::Scheduled.as_str()
}

/// The id of the show among `listed` whose current lot this is.
async fn listed_show_of(state: &PublicPagesState, auction: &api::Auction, listed: &[api::ShowCard]) -> Option<String> {
    if let Some(card) = listed.iter().find(|card| card.current.as_ref() == Some(&auction.id)) {
        return Some(card.id.clone());
    }
    if !is_running(auction) || listed.iter().all(|card| card.seller != auction.seller) {
        return None;
    }
    // A lot opens before its show records that, and the show's card may be older still.
    let commerce = state.show_directory.commerce.clone();
    let lot = Id::parse(&auction.id)?;
    let read = async move { commerce_shows::show_of(&commerce, &lot).await.ok().flatten() };
    let show = optional_uncached(&state.routes.roster(), read).await.flatten()?;
    let id = String::from(&show.id);
    listed.iter().any(|card| card.id == id).then_some(id)
}

async fn viewers(state: &Arc<PublicPagesState>, auction: &api::Auction) -> Option<u64> {
    let id = Id::parse(&auction.id).filter(|_| is_running(auction) && auction.show.is_none())?;
    let state = state.clone();
    let count = async move {
        let is_fresh = |_: &u64, age: Duration| state.is_fresh(age / VIEWERS_TTL_FACTOR);
        let load = async { Ok(state.rooms.audience(&id).await) };
        let Ok(viewers) = state.home.viewers.get(&id, is_fresh, load).await;
        viewers
    };
    optional(count).await
}

fn registered_sellers(auctions: &[api::Auction], shows: &[api::ShowCard]) -> BTreeSet<Id> {
    let of_auctions = auctions.iter().map(|auction| auction.seller.as_str());
    let all = of_auctions.chain(shows.iter().map(|show| show.seller.as_str()));
    all.filter_map(Id::parse).filter(is_registered).collect()
}

/// Images are counted, because a read would transfer them.
async fn without_photo(state: &Arc<PublicPagesState>, sellers: BTreeSet<Id>) -> Vec<String> {
    let mut lookups = Vec::new();
    for seller in sellers {
        let state = state.clone();
        lookups.push(optional(async move {
            let is_fresh = |_: &bool, age: Duration| state.is_fresh(age / COVER_TTL_FACTOR);
            let records = &state.show_directory.commerce.records;
            let load = async { Ok::<_, Problem>(records.count::<SellerImage>(&seller).await? > 0) };
            let has_images = state.home.has_images.get(&seller, is_fresh, load).await;
            matches!(has_images, Ok(false)).then(|| String::from(&seller))
        }));
    }
    join_all(lookups).await.into_iter().flatten().flatten().collect()
}

/// Adds sellers' names, covers and viewer counts.
async fn cards(state: &Arc<PublicPagesState>, auctions: Vec<api::Auction>) -> Vec<AuctionCard> {
    let mut sellers: Vec<Id> = auctions
        .iter()
        .filter_map(|auction| Id::parse(&auction.seller))
        .collect();
    sellers.sort_unstable();
    sellers.dedup();
    let accounts = state.accounts.clone();
    let names = optional(async move { accounts.names_of(sellers).await });
    let max_age = state.options.public_cache_ttl() * COVER_TTL_FACTOR;
    let (mut covers, mut counts) = (Vec::new(), Vec::new());
    for auction in &auctions {
        counts.push(viewers(state, auction));
        let (media, id) = (state.item_media.clone(), Id::parse(&auction.id));
        covers.push(optional(async move {
            gallery::public_cover(&media, &id?, max_age, "webp").await.ok()?
        }));
    }
    let (names, covers, counts) = join3(names, join_all(covers), join_all(counts)).await;
    let names = names.unwrap_or_default();
    let cards = auctions.into_iter().zip(covers).zip(counts);
    cards
        .map(|((auction, cover), viewers)| AuctionCard::of(auction, &names, cover.flatten(), viewers))
        .collect()
}
