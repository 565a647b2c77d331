//! Chooses the archive's lists for a search. The filter and the order are the same in the search index and in a
//! shared archive's word lists.

use super::{SearchState, active_cache, scatter_gather::ListReader};
use archive::{Archive, Search, SearchFields, SearchFilter, TextQuery};
use auction::{Currency, money::MONEY_MAX};
use futures_util::future::join_all;
use std::{sync::Arc, time::Duration};
use tokio::time;

/// The most sellers whose auctions a query finds by name. Each adds a list to scan.
const SELLERS_MAX: usize = 16;
/// The words of a query that are also looked up as sellers' names on their own.
const SELLER_WORDS_MAX: usize = 4;
/// How long a search waits for other nodes' sellers before it matches titles only.
const SELLERS_TIMEOUT: Duration = Duration::from_secs(1);

/// The lists to read and the filter to apply.
pub(super) struct QueryPlan {
    pub(super) lists: Vec<String>,
    /// The lists of a shared archive that have the same matches, if `lists` are in the nodes' local indexes.
    pub(super) shared_lists: Option<Vec<String>>,
    pub(super) filter: SearchFilter,
    phase: Option<String>,
    pub(super) from_ms: u64,
    /// Most rows are expected to match, so reading one page of them suffices.
    pub(super) mostly_matches: bool,
}

impl QueryPlan {
    pub(super) fn all(list: String) -> QueryPlan {
        QueryPlan {
            lists: vec![list],
            shared_lists: None,
            filter: SearchFilter::new(&Search::default()),
            phase: None,
            from_ms: 0,
            mostly_matches: true,
        }
    }

    pub(super) async fn new(
        state: &Arc<SearchState>,
        mut search: Search,
        phase: Option<&str>,
        from_ms: u64,
    ) -> QueryPlan {
        let text = TextQuery::parse(&search.text);
        if !text.is_unindexed() {
            search.named_sellers = named_sellers(state, &search.text).await;
        }
        let has_text = !search.text.trim().is_empty();
        let has_currency = search.currency.as_deref().and_then(Currency::parse).is_some();
        let has_price = search.currency.is_some() || search.min_price.is_some() || search.max_price.is_some();
        search.only_open = phase.is_some_and(|phase| phase != "closed");
        search.by_end = !has_word_lists(&search, &text)
            && search.seller.is_none()
            && phase.map_or(has_currency, |phase| phase == "closed");

        let list_filters = usize::from(has_text) + usize::from(search.seller.is_some()) + usize::from(phase.is_some());
        let is_one_list = list_filters <= 1 && !has_price;
        let is_shared = state.archive.as_ref().is_some_and(Archive::is_shared);
        let uses_index = has_text || !is_one_list;
        let mut indexed = vec![search.list_name()];
        let mut stored = stored_lists(&search, &text, phase);
        if search.by_end && phase.is_none() {
            // The price of an active auction changes with every bid, so these lists are read whole.
            stored.extend(active_cache::LISTS.map(String::from));
            if is_shared {
                // A local index has only the lists of searches.
                let active = Search {
                    only_open: true,
                    by_end: false,
                    ..search.clone()
                };
                indexed.push(active.list_name());
            } else {
                indexed.extend(active_cache::LISTS.map(String::from));
            }
        }
        let shared_lists = (uses_index && is_shared).then(|| stored.clone());
        QueryPlan {
            lists: if uses_index { indexed } else { stored },
            shared_lists,
            filter: SearchFilter::new(&search),
            phase: phase.map(String::from),
            from_ms,
            mostly_matches: uses_index || (is_one_list && text.is_simple()),
        }
    }

    /// Whether an auction passes the filter. The time range is applied through the list position.
    pub(super) fn matches(&self, fields: &SearchFields<'_>, phase: &str) -> bool {
        self.phase.as_deref().is_none_or(|wanted| wanted == phase) && self.filter.matches(fields)
    }
}

/// Whether word lists can serve the text. They are ordered by start, and so is such a search on every backend.
fn has_word_lists(search: &Search, text: &TextQuery) -> bool {
    !search.fuzzy && !text.has_initials() && !text.is_unindexed()
}

/// The most selective stored lists that have all matches.
fn stored_lists(search: &Search, text: &TextQuery, phase: Option<&str>) -> Vec<String> {
    if has_word_lists(search, text) {
        let words = text.lookups().into_iter().map(|term| format!("word/{term}"));
        let sellers = search
            .named_sellers
            .iter()
            .map(|(seller, _)| format!("seller/{seller}"));
        return words.chain(sellers).collect();
    }
    if let Some(seller) = &search.seller {
        return vec![format!("seller/{seller}")];
    }
    match search.currency.as_deref() {
        Some(currency) if search.by_end && Currency::parse(currency).is_some() => {
            let max = search.max_price.map_or(MONEY_MAX, |max| max.min(MONEY_MAX));
            archive::price_lists(currency, search.min_price.unwrap_or(0)..=max).collect()
        }
        _ => vec![
            phase
                .filter(|_| search.by_end || search.only_open)
                .unwrap_or("all")
                .to_owned(),
        ],
    }
}

/// The sellers whose names match the text or one of its words, each with the rest of the text.
async fn named_sellers(state: &Arc<SearchState>, text: &str) -> Vec<(String, String)> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let mut lookups = vec![ListReader::sellers_named(state, text, SELLERS_MAX)];
    for word in words.iter().take(SELLER_WORDS_MAX).filter(|_| words.len() > 1) {
        lookups.push(ListReader::sellers_named(state, word, SELLERS_MAX));
    }
    let Ok(found) = time::timeout(SELLERS_TIMEOUT, join_all(lookups)).await else {
        return Vec::new();
    };
    let found: Vec<Vec<Arc<str>>> = found.into_iter().map(Result::unwrap_or_default).collect();
    split_by_seller(&words, &found)
}

/// Pairs sellers with the words that are not in their names. `found` has the sellers that match all of `words`,
/// followed by those that match each word. Sellers who leave fewer words come first.
fn split_by_seller(words: &[&str], found: &[Vec<Arc<str>>]) -> Vec<(String, String)> {
    let mut sellers: Vec<(&Arc<str>, Vec<&str>)> = Vec::new();
    for seller in found.iter().flatten() {
        let is_in = |lookup: usize| found.get(lookup).is_some_and(|sellers| sellers.contains(seller));
        if sellers.iter().all(|(known, _)| *known != seller) {
            let rest = (1..).zip(words).filter(|(lookup, _)| !is_in(0) && !is_in(*lookup));
            sellers.push((seller, rest.map(|(_, word)| *word).collect()));
        }
    }
    sellers.sort_by_key(|(_, rest)| rest.len());
    let best = sellers.into_iter().take(SELLERS_MAX);
    best.map(|(seller, rest)| (String::from(&**seller), rest.join(" ")))
        .collect()
}
