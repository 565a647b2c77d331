//! A search of the nodes' indexes for staff. Unlike the public search, it fails instead of leaving out a shard.

use crate::{Coverage, HistoryState, archive_unavailable};
use archive::{Cursor, ListEntry, Search, SearchFields, SearchFilter};
use auction::Id;
use futures_util::future::join_all;
use placement::NodeId;
use router_core::http::problem::Problem;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// A page of matches, newest first. It can be short even if more follow.
pub struct FoundLots {
    /// A seller and an auction each.
    pub lots: Vec<(Id, Id)>,
    pub next: Option<Cursor>,
}

async fn read_node(
    state: &HistoryState,
    node: NodeId,
    list: String,
    after: Option<Cursor>,
    limit: usize,
) -> Option<Vec<ListEntry>> {
    if node == state.routes.me() {
        return state.archive.as_ref()?.list(&list, after, limit).await.ok();
    }
    state.chats.archive_lists(node, &[list], after, limit).await.ok()?.pop()
}

fn matching_lot(filter: &SearchFilter, row: &ListEntry) -> Option<(Id, Id)> {
    let fields: SearchFields<'_> = serde_json::from_str(&row.search_fields).ok()?;
    let lot = Id::parse(&fields.seller).zip(Id::parse(&row.auction));
    lot.filter(|_| filter.matches(&fields))
}

/// The closed lots whose titles match a text, by their end.
#[erased::boxed]
pub async fn closed_lots(
    state: &HistoryState,
    text: &str,
    after: Option<Cursor>,
    limit: usize,
) -> Result<FoundLots, Problem> {
    let search = Search {
        text: text.into(),
        by_end: true,
        ..Search::default()
    };
    let map = state.routes.map();
    let mut reads = Vec::new();
    for node in map.nodes.keys() {
        // One more than the page shows whether another follows.
        reads.push(read_node(state, *node, search.list_name(), after.clone(), limit + 1));
    }
    let responses = join_all(reads).await;
    let filter = SearchFilter::new(&search);
    let mut responding = BTreeSet::new();
    // A rejected row keeps its position, because its node's later rows have not been read.
    let mut merged = BTreeMap::new();
    for (node, rows) in map.nodes.keys().zip(responses) {
        let Some(rows) = rows else { continue };
        responding.insert(*node);
        for row in rows {
            let lot = merged
                .entry((Reverse(row.at_ms), row.auction.to_string()))
                .or_insert(None);
            if Coverage::EveryShard.trusts(&map, *node, &row.auction) {
                *lot = matching_lot(&filter, &row);
            }
        }
    }
    if !Coverage::EveryShard.is_met(&map, &responding) {
        return Err(archive_unavailable());
    }
    let last = merged
        .keys()
        .nth(limit.saturating_sub(1))
        .filter(|_| merged.len() > limit);
    let next = last.map(|(Reverse(at_ms), auction)| (*at_ms, auction.clone()));
    let lots = merged.into_values().take(limit).flatten().collect();
    Ok(FoundLots { lots, next })
}
