//! The public form of shows: the record with names, covers and viewer counts from other services.

use api::{LotStatus, ShowCard, ShowPhase};
use auction::{AuctionId, AuctionView, Id};
use commerce_core::context::Context;
use commerce_shows as shows;
use commerce_shows::{Lot, Show};
use commerce_types::ids::ShowId;
use futures_util::future::{join, join_all};
use router_core::{
    frames::NextShow,
    http::problem::Problem,
    options::Options,
    routing::ShardRouter,
    util::{
        best_effort::{optional, optional_uncached},
        time::wall_ms,
    },
};
use router_live::room::Rooms;
use router_media::item_media::{ItemMediaState, gallery};
use router_users::account_store::AccountStore;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Shows in a seller's list.
const SELLER_SHOWS_MAX: usize = 50;
/// Live shows on the home page, and upcoming ones.
const SECTION_MAX: usize = 36;
/// Covers are cached this many times longer than public pages, because each costs a read.
const COVER_TTL_FACTOR: u32 = 5;
/// The covers of a show that expire in that time. A longer queue keeps them longer, so that its reads do not grow.
const COVERS_PER_TTL: usize = 100;
/// Queued lots on a live show's card.
const NEXT_LOTS: usize = 3;

/// The results of best-effort lookups for a show, by id. An id is absent if its lookup failed.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Lookups {
    names: BTreeMap<String, String>,
    covers: BTreeMap<String, Option<String>>,
    /// Only a feed looks it up.
    pub(super) next: Option<NextShow>,
}

impl Lookups {
    /// Fills the gaps with earlier results, so that a slow shard does not make covers and names disappear.
    pub(super) fn or_earlier(mut self, earlier: &Lookups, show: &Show) -> Lookups {
        self.next.clone_from(&earlier.next);
        for (user, name) in &earlier.names {
            self.names.entry(user.clone()).or_insert_with(|| name.clone());
        }
        for id in media_sources(show, &show.lots) {
            if let Some(cover) = earlier.covers.get(&id) {
                self.covers.entry(id).or_insert_with(|| cover.clone());
            }
        }
        self
    }

    fn cover(&self, id: &str) -> Option<String> {
        self.covers.get(id).cloned().flatten()
    }

    pub(super) fn lot(&self, lot: &Lot) -> api::Lot {
        let winner = lot.sale.as_ref().map(|(winner, _)| winner);
        api::Lot {
            auction: String::from(&lot.auction),
            number: lot.number,
            label: lot.label.clone(),
            title: lot.summary.title.clone(),
            cover: self
                .cover(lot.auction.as_str())
                .or_else(|| self.cover(lot.media_of.as_ref()?)),
            currency: lot.summary.currency.clone(),
            start_price: lot.summary.start_price,
            duration_ms: lot.summary.duration_ms,
            buy_now: lot.summary.buy_now,
            status: lot.status,
            outcome: lot.outcome.clone(),
            price: lot.sale.as_ref().map(|(_, price)| *price),
            winner: winner.cloned(),
            winner_name: winner.and_then(|winner| self.names.get(winner)).cloned(),
            relisted_as: lot.relisted_as.clone(),
            media_of: lot.media_of.clone(),
        }
    }

    pub(super) fn body(&self, show: &Show) -> api::Show {
        let id = |lot: &Lot| String::from(&lot.auction);
        let series_cover = || self.cover(show.occurrence.as_ref()?.first.as_id().as_str());
        let lot_cover = || self.lot(featured(show).first()?).cover;
        api::Show {
            id: String::from(&show.id),
            version: show.revision,
            etag: Some(show.etag().into()),
            queue_etag: Some(show.queue_etag().into()),
            seller: String::from(&show.seller),
            seller_name: self.names.get(show.seller.as_str()).cloned(),
            title: show.details.title.clone(),
            description: show.details.description.clone(),
            bidder_level: show.details.bidder_level,
            category: show.details.category.clone(),
            rehearsal: show.id.is_rehearsal().then_some(true),
            phase: show.phase(),
            start_at_ms: show.details.start_at_ms,
            created_at_ms: show.created_at_ms,
            live_at_ms: show.live_at_ms,
            ended_at_ms: show.ended_at_ms,
            stream: show.stream.clone(),
            cover: self
                .cover(show.id.as_id().as_str())
                .or_else(series_cover)
                .or_else(lot_cover),
            current: show.first_with(LotStatus::Live).map(id),
            last: show.started().last().map(id),
            lots: show.lots.iter().map(|lot| self.lot(lot)).collect(),
        }
    }
}

/// The lot that stands for the show, as a slice of at most one.
fn featured(show: &Show) -> &[Lot] {
    let next = || show.first_with(LotStatus::Queued);
    let lot = show.running().or_else(next).or(show.lots.first());
    lot.map(std::slice::from_ref).unwrap_or_default()
}

/// The ids whose item media may be the cover of the show or of these lots.
fn media_sources(show: &Show, lots: &[Lot]) -> BTreeSet<String> {
    let mut ids = BTreeSet::from([String::from(&show.id)]);
    ids.extend(
        show.occurrence
            .as_ref()
            .map(|occurrence| String::from(&occurrence.first)),
    );
    for lot in lots {
        ids.insert(String::from(&lot.auction));
        ids.extend(lot.media_of.clone());
    }
    ids
}

/// Reads shows for the public.
pub struct ShowDirectory {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub accounts: Arc<AccountStore>,
    pub rooms: Arc<Rooms>,
    pub item_media: Arc<ItemMediaState>,
    pub commerce: Arc<Context>,
}

impl ShowDirectory {
    #[erased::boxed]
    pub async fn get(&self, id: &ShowId) -> Result<api::Show, Problem> {
        Ok(self.describe(shows::get(&self.commerce, id).await?.value).await)
    }

    /// A seller's latest shows, newest first. Only the featured lot of each has its cover.
    pub(crate) async fn of_seller(&self, seller: &Id) -> Result<Vec<api::Show>, Problem> {
        let mut reads = Vec::new();
        for id in shows::of_seller(&self.commerce, seller, SELLER_SHOWS_MAX).await? {
            reads.push(self.summary(id));
        }
        join_all(reads).await.into_iter().collect()
    }

    async fn summary(&self, id: ShowId) -> Result<api::Show, Problem> {
        let show = shows::get(&self.commerce, &id).await?.value;
        Ok(self.summarize(&show).await)
    }

    /// Describes a show. Only its featured lot has a cover.
    #[erased::boxed]
    pub(crate) async fn summarize(&self, show: &Show) -> api::Show {
        self.look_up(show, featured(show)).await.body(show)
    }

    #[erased::boxed]
    pub async fn describe(&self, mut show: Show) -> api::Show {
        self.observe(&mut show).await;
        self.describe_observed(&show).await
    }

    /// Describes a show whose running lot is known to be up to date.
    pub(super) async fn describe_observed(&self, show: &Show) -> api::Show {
        self.look_up(show, &show.lots).await.body(show)
    }

    /// Applies the running lot's latest phase, which the record may not have yet.
    pub(super) async fn observe(&self, show: &mut Show) {
        if let Some((lot, view)) = self.read_running(show).await {
            show.observe(&lot, view.as_ref(), wall_ms());
        }
    }

    /// The running lot and its auction. `None` if there is none, or if its shard is slow.
    pub(super) async fn read_running(&self, show: &Show) -> Option<(AuctionId, Option<AuctionView>)> {
        let (commerce, lot) = (self.commerce.clone(), show.running()?.auction.clone());
        let read = async move { shows::read_lot(&commerce, &lot).await.map(|view| (lot, view)) };
        optional_uncached(&self.routes.roster(), read).await?.ok()
    }

    /// Looks up the seller's name, the show's cover, and the winners' names and covers of `lots`.
    pub(super) async fn look_up(&self, show: &Show, lots: &[Lot]) -> Lookups {
        let mut users = BTreeSet::from([show.seller.clone()]);
        users.extend(lots.iter().filter_map(|lot| Id::parse(&lot.sale.as_ref()?.0)));
        let (accounts, seller, users) = (self.accounts.clone(), show.seller.clone(), Vec::from_iter(users));
        let since_ms = show.live_at_ms.unwrap_or(show.created_at_ms);
        let names = optional(async move { accounts.names_in_show(users, &seller, since_ms).await });
        let ttl = self.options.public_cache_ttl() * COVER_TTL_FACTOR;
        let queue_ttl = ttl * lots.len().div_ceil(COVERS_PER_TTL) as u32;
        let prominent = media_sources(show, featured(show));
        let mut covers = Vec::new();
        for id in media_sources(show, lots) {
            let media = self.item_media.clone();
            let max_age = if prominent.contains(&id) { ttl } else { queue_ttl };
            covers.push(optional(async move {
                let items = gallery::public(&media, &Id::parse(&id)?, max_age).await.ok()?;
                Some((id, gallery::cover_url(&items, "webp")))
            }));
        }
        let (names, covers) = join(names, join_all(covers)).await;
        Lookups {
            names: names.unwrap_or_default(),
            covers: covers.into_iter().flatten().flatten().collect(),
            next: None,
        }
    }

    /// The home page's shows: live ones with video first and then by audience, followed by upcoming ones by time.
    pub(crate) async fn cards(self: &Arc<Self>) -> Result<Vec<ShowCard>, Problem> {
        let listings = shows::listings(&self.commerce).await?;
        let (mut live, mut upcoming): (Vec<_>, Vec<_>) = listings.into_iter().partition(|(_, entry)| entry.is_live);
        live.sort_by_key(|(_, entry)| Reverse((entry.has_video, entry.at_ms)));
        upcoming.sort_by_key(|(_, entry)| entry.at_ms);
        live.truncate(SECTION_MAX);
        upcoming.truncate(SECTION_MAX);
        live.append(&mut upcoming);
        let mut reads = Vec::new();
        for (id, _) in live {
            reads.push(self.card(id));
        }
        let mut cards: Vec<ShowCard> = join_all(reads).await.into_iter().flatten().collect();
        // The sort is stable, so upcoming shows keep their order.
        cards.sort_by_key(|card| Reverse((card.phase == ShowPhase::Live).then_some((card.has_video, card.viewers))));
        Ok(cards)
    }

    /// `None` if the show has ended or its shard is slow.
    pub(crate) async fn card(&self, id: ShowId) -> Option<ShowCard> {
        let (commerce, rooms, stage) = (self.commerce.clone(), self.rooms.clone(), id.as_id().clone());
        let roster = self.routes.roster();
        let read = async move { shows::get(&commerce, &id).await.map(|stored| stored.value) };
        let show = optional_uncached(&roster, read);
        let (show, viewers) = join(show, optional(async move { rooms.audience(&stage).await })).await;
        let show = show?.ok().filter(|show| show.ended_at_ms.is_none())?;
        let is_next = |lot: &&Lot| show.phase() == ShowPhase::Live && lot.status == LotStatus::Queued;
        let next: Vec<Lot> = show.lots.iter().filter(is_next).take(NEXT_LOTS).cloned().collect();
        let lookups = self.look_up(&show, &[featured(&show), &next].concat()).await;
        let (body, current) = (lookups.body(&show), show.first_with(LotStatus::Live));
        Some(ShowCard {
            id: body.id,
            title: body.title,
            seller: body.seller,
            seller_name: body.seller_name,
            cover: body.cover,
            category: show.details.category.clone(),
            phase: body.phase,
            start_at_ms: body.start_at_ms,
            has_video: body.stream.is_some(),
            viewers: viewers.unwrap_or(0),
            lots: body.lots.len() as u64,
            current: body.current,
            current_title: current.map(|lot| lot.summary.title.clone()),
            current_number: current.and_then(|lot| lot.number),
            current_label: current.and_then(|lot| lot.label.clone()),
            next_lots: next.iter().map(|lot| lookups.lot(lot)).collect(),
        })
    }
}
