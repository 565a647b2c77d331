//! An edge's searchable copy of the listed shows, their queued lots and the active auctions' descriptions.
//!
//! These are few and change often, so they are scanned in memory and never indexed in the archive, which must not hold
//! drafts. An edge builds its copy only when it is searched.

use super::PublicPagesState;
use api::LotStatus;
use archive::{SearchText, Spelling, TextQuery};
use auction::{AuctionId, AuctionView, Id, Phase};
use commerce_shows as shows;
use commerce_shows::{Lot, Show};
use commerce_types::ids::ShowId;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use router_auctions::lists::ActiveList;
use router_core::{
    http::problem::{EdgeCode, Problem},
    ports::Freshness,
    routing::RouteError,
    util::{best_effort::optional_uncached, shared_cache::SharedCache},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{task, time};

/// Queued lots of all shows together.
const LOTS_MAX: usize = 10_000;
/// Active auctions whose descriptions are searched.
const AUCTIONS_MAX: usize = 2_000;
/// Only this many characters of a description are searched.
const DESCRIPTION_CHARS: usize = 500;
const MAX_CONCURRENT_READS: usize = 32;
/// The catalog is cached this many times longer than the home page.
const TTL_FACTOR: u32 = 5;
/// The same for a queued lot's description, which costs a read.
const DESCRIPTION_TTL_FACTOR: u32 = 120;
/// How long one build spends on descriptions. The next one continues with the rest.
const DESCRIPTIONS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a build waits for sellers' names, which are cached for the next one.
const NAMES_TIMEOUT: Duration = Duration::from_secs(2);
/// A search waits this long for a build, and then uses the previous catalog unless that is older than `STALE_MAX`.
const BUILD_WAIT: Duration = Duration::from_millis(500);
const STALE_MAX: Duration = Duration::from_secs(60);

/// An item and its searchable texts.
pub(super) struct Document<T> {
    pub(super) item: T,
    title: SearchText,
    seller: SearchText,
    description: SearchText,
}

impl<T> Document<T> {
    fn new(item: T, title: &str, seller: Option<&String>, description: &str) -> Document<T> {
        Document {
            item,
            title: SearchText::new(title),
            seller: SearchText::new(seller.map_or("", String::as_str)),
            description: SearchText::new(&excerpt(description)),
        }
    }

    /// Whether the title and the seller's name alone match.
    pub(super) fn matches_by_name(&self, query: &TextQuery, spelling: Spelling) -> bool {
        query.matches_fields(&[&self.title, &self.seller], None, spelling)
    }

    pub(super) fn matches(&self, query: &TextQuery, spelling: Spelling) -> bool {
        query.matches_fields(&[&self.title, &self.seller], Some(&self.description), spelling)
    }
}

/// What a search result needs of a show.
pub(super) struct ListedShow {
    pub(super) id: ShowId,
    pub(super) title: String,
    pub(super) seller: Id,
    pub(super) seller_name: Option<String>,
    pub(super) category: Option<String>,
    /// `None` once the show is live.
    pub(super) start_at_ms: Option<u64>,
}

pub(super) struct QueuedLot {
    pub(super) show: Arc<ListedShow>,
    pub(super) lot: Lot,
}

impl QueuedLot {
    /// Equal for the copies of one item, such as the numbered lots of a quantity: "Mug #1", "Mug #2".
    pub(super) fn item_key(&self) -> (&str, &str, u64) {
        let (lot, title) = (&self.lot, self.lot.summary.title.as_str());
        let unnumbered = title.trim_end_matches(|c: char| c.is_ascii_digit()).strip_suffix(" #");
        let original = lot.media_of.as_deref().unwrap_or(lot.auction.as_str());
        (original, unnumbered.unwrap_or(title), lot.summary.start_price)
    }
}

/// Queued lots' descriptions, each with the time at which it was read.
type Descriptions = HashMap<AuctionId, (Instant, Arc<str>)>;

pub(super) struct Catalog {
    /// Live shows with video, other live shows, then upcoming ones by start time.
    pub(super) shows: Vec<Document<Arc<ListedShow>>>,
    /// In the order of their shows and queues.
    pub(super) lots: Vec<Document<QueuedLot>>,
    /// Live and scheduled auctions that have a description.
    pub(super) auctions: Vec<Document<AuctionId>>,
    /// Some shows, descriptions or auctions could not be read.
    pub(super) is_partial: bool,
    descriptions: Descriptions,
    built_at: Instant,
}

#[derive(Default)]
pub(super) struct CatalogCache {
    current: SharedCache<(), Arc<Catalog>, Problem>,
    previous: Mutex<Option<Arc<Catalog>>>,
}

fn excerpt(description: &str) -> String {
    description.chars().take(DESCRIPTION_CHARS).collect()
}

pub(super) fn task_failed(error: task::JoinError) -> Problem {
    tracing::error!(%error, "a task of the show search failed");
    Problem::edge(EdgeCode::Unavailable)
}

/// The current catalog. Its build is a task of its own, so that a canceled request does not waste it.
pub(super) async fn current(state: &Arc<PublicPagesState>) -> Result<Arc<Catalog>, Problem> {
    let shared = state.clone();
    let mut refresh = tokio::spawn(async move {
        let is_fresh = |_: &Arc<Catalog>, age: Duration| shared.is_fresh(age / TTL_FACTOR);
        let load = Box::pin(build(&shared));
        shared.show_search.catalog.current.get(&(), is_fresh, load).await
    });
    if let Ok(built) = time::timeout(BUILD_WAIT, &mut refresh).await {
        return built.map_err(task_failed)?;
    }
    let previous = state.show_search.catalog.previous.lock().clone();
    // A TTL of zero turns caching off.
    match previous.filter(|previous| previous.built_at.elapsed() < STALE_MAX && state.is_fresh(Duration::ZERO)) {
        Some(previous) => Ok(previous),
        None => refresh.await.map_err(task_failed)?,
    }
}

/// What a build has read.
struct Sources {
    /// With only the queued lots that are searched.
    shows: Vec<Show>,
    descriptions: Descriptions,
    active: Option<ActiveList>,
    names: BTreeMap<String, String>,
    is_partial: bool,
}

async fn build(state: &Arc<PublicPagesState>) -> Result<Arc<Catalog>, Problem> {
    let (mut shows, has_all_shows) = read_shows(state).await?;
    let queues: Vec<usize> = shows.iter().map(|show| show.lots.len()).collect();
    let share = fair_share(&queues, LOTS_MAX);
    for show in &mut shows {
        show.lots.truncate(share);
    }
    let (descriptions, has_all_descriptions) = read_descriptions(state, &shows).await;
    let active = state.search.auction_lists.active().await.ok();
    let mut sellers: BTreeSet<Id> = shows.iter().map(|show| show.seller.clone()).collect();
    for view in described(active.as_ref()) {
        sellers.insert(view.definition.seller.clone());
    }
    let names = time::timeout(NAMES_TIMEOUT, state.accounts.names_of(sellers)).await;
    let has_all_auctions = active.as_ref().is_some_and(|active| active.missing.is_empty());
    let sources = Sources {
        is_partial: !(has_all_shows && has_all_descriptions && has_all_auctions && names.is_ok()),
        shows,
        descriptions,
        active,
        names: names.unwrap_or_default(),
    };
    let catalog = erased::spawn_blocking(move || prepare(sources)).await;
    let catalog = Arc::new(catalog.map_err(task_failed)?);
    *state.show_search.catalog.previous.lock() = Some(catalog.clone());
    Ok(catalog)
}

/// The listed shows in rank order with their queued lots, and whether all could be read.
async fn read_shows(state: &PublicPagesState) -> Result<(Vec<Show>, bool), Problem> {
    let mut listings = shows::listings(&state.show_directory.commerce).await?;
    listings.sort_by_key(|(_, entry)| (Reverse((entry.is_live, entry.has_video)), entry.at_ms));
    let mut reads = Vec::new();
    for (id, _) in listings {
        reads.push(read_show(state, id));
    }
    let results: Vec<Option<Show>> = stream::iter(reads).buffered(MAX_CONCURRENT_READS).collect().await;
    let is_complete = results.iter().all(Option::is_some);
    let open = results.into_iter().flatten().filter(|show| show.ended_at_ms.is_none());
    Ok((open.collect(), is_complete))
}

/// `None` if the show's shard is slow.
async fn read_show(state: &PublicPagesState, id: ShowId) -> Option<Show> {
    let commerce = state.show_directory.commerce.clone();
    let read = async move { shows::get(&commerce, &id).await };
    let mut show = optional_uncached(&state.routes.roster(), read).await?.ok()?.value;
    show.lots.retain(|lot| lot.status == LotStatus::Queued);
    Some(show)
}

/// The largest number of lots per show that keeps their sum within `total` (max-min fairness), so that a few long
/// queues cannot hide the other shows' lots.
fn fair_share(queues: &[usize], total: usize) -> usize {
    let longest = queues.iter().copied().max().unwrap_or(0);
    let fits = |share: &usize| queues.iter().map(|queue| *queue.min(share)).sum::<usize>() <= total;
    (0..=longest).rev().find(fits).unwrap_or(0)
}

/// The lots' descriptions, and whether each lot has one. Reads those that are missing, and then the oldest.
async fn read_descriptions(state: &PublicPagesState, shows: &[Show]) -> (Descriptions, bool) {
    let previous = state.show_search.catalog.previous.lock().clone();
    let (mut descriptions, mut due, mut lots) = (Descriptions::new(), Vec::new(), 0);
    for show in shows {
        for Lot { auction, .. } in &show.lots {
            let known = previous.as_ref().and_then(|catalog| catalog.descriptions.get(auction));
            let read_at = known.map(|(read_at, _)| *read_at);
            if read_at.is_none_or(|read_at| !state.is_fresh(read_at.elapsed() / DESCRIPTION_TTL_FACTOR)) {
                due.push((read_at, auction.clone()));
            }
            descriptions.extend(known.map(|known| (auction.clone(), known.clone())));
            lots += 1;
        }
    }
    due.sort_by_key(|(read_at, _)| *read_at);
    let mut reads = stream::iter(due)
        .map(|(_, auction): (Option<Instant>, AuctionId)| read_description(state, auction))
        .buffer_unordered(MAX_CONCURRENT_READS);
    let deadline = time::Instant::now() + DESCRIPTIONS_TIMEOUT;
    while let Ok(Some(read)) = time::timeout_at(deadline, reads.next()).await {
        descriptions.extend(read.map(|(auction, text)| (auction, (Instant::now(), text))));
    }
    let is_complete = descriptions.len() == lots;
    (descriptions, is_complete)
}

async fn read_description(state: &PublicPagesState, auction: AuctionId) -> Option<(AuctionId, Arc<str>)> {
    let text = match state.routes.read(&auction, Freshness::AtLeast(0)).await {
        Ok(view) => excerpt(&view.definition.description),
        // Otherwise one lost draft would mark every search as partial for as long as it is queued.
        Err(RouteError::NotFound | RouteError::Lost) => String::new(),
        Err(_) => return None,
    };
    Some((auction, text.into()))
}

/// The public auctions that have a description. The list also holds drafts, which must stay hidden.
fn described(active: Option<&ActiveList>) -> Vec<&AuctionView> {
    let views = active.map_or(&[][..], |active| active.views.as_slice()).iter();
    let public = views.filter(|view| matches!(view.phase, Phase::Live | Phase::Paused | Phase::Scheduled));
    let described = public.filter(|view| !view.definition.description.is_empty());
    described.take(AUCTIONS_MAX).collect()
}

fn prepare(sources: Sources) -> Catalog {
    let (mut shows, mut lots, mut auctions) = (Vec::new(), Vec::new(), Vec::new());
    for show in sources.shows {
        let seller = sources.names.get(show.seller.as_str());
        let listed = Arc::new(ListedShow {
            id: show.id,
            title: show.details.title.clone(),
            seller: show.seller,
            seller_name: seller.cloned(),
            category: show.details.category,
            start_at_ms: show.details.start_at_ms.filter(|_| show.live_at_ms.is_none()),
        });
        for lot in show.lots {
            let description = sources.descriptions.get(&lot.auction).map_or("", |(_, text)| &**text);
            let (title, show) = (lot.summary.title.clone(), listed.clone());
            lots.push(Document::new(QueuedLot { show, lot }, &title, seller, description));
        }
        shows.push(Document::new(
            listed,
            &show.details.title,
            seller,
            &show.details.description,
        ));
    }
    for view in described(sources.active.as_ref()) {
        let (id, definition) = (view.id.clone(), &view.definition);
        let seller = sources.names.get(definition.seller.as_str());
        auctions.push(Document::new(id, &definition.title, seller, &definition.description));
    }
    Catalog {
        shows,
        lots,
        auctions,
        is_partial: sources.is_partial,
        descriptions: sources.descriptions,
        built_at: Instant::now(),
    }
}

#[cfg(test)]
mod tests {
    use super::fair_share;

    #[test]
    fn only_the_longest_queues_are_cut() {
        assert_eq!(fair_share(&[3, 1_000, 5], 10_000), 1_000);
        assert_eq!(fair_share(&[3, 1_000, 5, 1_000], 108), 50);
        assert_eq!(fair_share(&[], 10), 0);
    }
}
