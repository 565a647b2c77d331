//! The lists that all auctions leave in the end, `live` and `scheduled`, where the archive is a database.
//!
//! There each row that has left is a tombstone, and whoever reads the list walks over those of the whole day
//! (docs/design/storage.md). But which auctions are in these lists their shards know, and better. All that the archive
//! has to add is when each began, and that never changes. So an edge reads the list once, and from then on asks for
//! each newcomer by its id.

use super::handlers::away;
use crate::{auctions::queries::listed, edge::State, http::problem::Problem, util::single_flight::Shared};
use archive::{Archive, Entry, Place, Told};
use auction::{AuctionView, Phase};
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

/// Their names.
pub(crate) const LISTS: [&str; 2] = ["live", "scheduled"];
/// Rows that are read of the list at first; others are asked for by id, so many at a time.
const FIRST: usize = 10_000;
const TOGETHER: usize = 64;

/// What an edge knows of them.
#[derive(Default)]
pub(crate) struct Passing {
    /// By list, the newest first.
    rows: Shared<String, Result<Arc<Vec<Entry>>, Problem>>,
    /// When those that are live began, unix ms.
    began: Mutex<HashMap<Arc<str>, u64>>,
    /// The archive was asked for its list.
    is_read: AtomicBool,
}

/// At most `many` rows of one of `LISTS` behind a place.
pub(crate) async fn list(
    state: &Arc<State>,
    archive: &Archive,
    list: &str,
    after: Option<&Place>,
    many: usize,
) -> Result<Vec<Entry>, Problem> {
    let fresh = Duration::from_millis(state.options.list_cache_ms);
    let gathering = Box::pin(gather(state, archive, list));
    let rows = state.passing.rows.get(list.to_owned(), fresh, gathering).await?;
    let from = after.map_or(0, |(at_ms, id)| {
        rows.partition_point(|row| (*at_ms, &*row.auction) <= (row.at_ms, id.as_str()))
    });
    Ok(rows[from..].iter().take(many).cloned().collect())
}

async fn gather(state: &Arc<State>, archive: &Archive, list: &str) -> Result<Arc<Vec<Entry>>, Problem> {
    let listed = listed(state).await?;
    let of = |phases: &[Phase]| -> Vec<&AuctionView> {
        listed
            .views
            .iter()
            .filter(|view| phases.contains(&view.phase))
            .collect()
    };
    let mut rows: Vec<Entry> = if list == "live" {
        state.passing.live(archive, &of(&[Phase::Live, Phase::Paused])).await?
    } else {
        let to_come = of(&[Phase::Scheduled]).into_iter();
        to_come.filter_map(|view| row(view, view.start_wall_ms?)).collect()
    };
    rows.sort_by(|one, other| (other.at_ms, &one.auction).cmp(&(one.at_ms, &other.auction)));
    Ok(Arc::new(rows))
}

impl Passing {
    /// Rows of those whose beginning is archived.
    async fn live(&self, archive: &Archive, views: &[&AuctionView]) -> Result<Vec<Entry>, Problem> {
        // It only saves questions: one that fails, perhaps of its tombstones, isn't tried again.
        if !self.is_read.swap(true, Relaxed) {
            let rows = archive.list("live", None, FIRST).await.unwrap_or_default();
            self.began
                .lock()
                .extend(rows.into_iter().map(|row| (row.auction, row.at_ms)));
        }
        let mut new: Vec<&str> = views.iter().map(|view| view.id.as_str()).collect();
        new.retain(|id| !self.began.lock().contains_key(*id));
        for some in new.chunks(TOGETHER) {
            let asked: Vec<_> = some.iter().map(|id| archive.card(id)).collect();
            let cards = try_join_all(asked).await.map_err(|_| away())?.into_iter().flatten();
            let begun = cards.filter(|card| card.phase == archive::Phase::Live);
            self.began
                .lock()
                .extend(begun.map(|card| (Arc::from(card.auction), card.at_ms)));
        }
        let mut began = self.began.lock();
        let rows = views.iter().filter_map(|view| row(view, *began.get(view.id.as_str())?));
        let rows: Vec<Entry> = rows.collect();
        *began = rows.iter().map(|row| (row.auction.clone(), row.at_ms)).collect();
        Ok(rows)
    }
}

/// As the archive would list it.
fn row(view: &AuctionView, at_ms: u64) -> Option<Entry> {
    let told = Told {
        title: archive::small(&view.definition.title).into(),
        seller: view.definition.seller.as_str().into(),
        currency: view.definition.terms.currency.as_str().into(),
        price: None,
    };
    Some(Entry {
        at_ms,
        auction: view.id.as_str().into(),
        told: serde_json::to_string(&told).ok()?.into(),
    })
}
