//! A search for auctions: its filters, the rule that decides a match for every backend, and its terms in the index.

mod local_index;
mod prices;

use crate::projection::SearchFields;
use crate::terms::{Condition, SearchText, Spelling, TextQuery, title_grams};
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// The list of all auctions, by start.
pub(crate) const BY_START: &str = "all";
/// The list of closed auctions, by end.
pub(crate) const BY_END: &str = "closed";
pub(crate) const WORD_LIST_PREFIX: &str = "word/";
pub(crate) const PRICE_LIST_PREFIX: &str = "price/";
pub(crate) const SEARCH_LIST_PREFIX: &str = "search/";

/// The filters of a search. Nodes send it to each other as JSON, so the field names are a wire format.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Search {
    /// The text as typed.
    pub text: String,
    /// Allows typos and the wrong keyboard layout.
    pub fuzzy: bool,
    /// The ids of sellers whose names match some of the text, each with the rest, which the title must match.
    pub named_sellers: Vec<(String, String)>,
    /// Only this seller's auctions.
    pub seller: Option<String>,
    /// Only auctions in this currency.
    pub currency: Option<String>,
    /// The lowest price in minor units.
    pub min_price: Option<u64>,
    /// The highest price in minor units.
    pub max_price: Option<u64>,
    /// Leaves closed auctions out of the list.
    pub only_open: bool,
    /// Lists only closed auctions, by their end.
    pub by_end: bool,
}

impl Search {
    /// The name under which an embedded archive lists the matches. The list may also have other auctions, so the reader
    /// must apply a [`SearchFilter`].
    #[must_use]
    pub fn list_name(&self) -> String {
        format!(
            "{SEARCH_LIST_PREFIX}{}",
            serde_json::to_string(self).unwrap_or_default()
        )
    }

    /// `None` if the name is that of another kind of list.
    pub(crate) fn from_list_name(list: &str) -> serde_json::Result<Option<Search>> {
        list.strip_prefix(SEARCH_LIST_PREFIX)
            .map(serde_json::from_str)
            .transpose()
    }

    /// The stored list that has all matches, in the same order.
    pub(crate) fn source_list(&self) -> &'static str {
        if self.by_end { BY_END } else { BY_START }
    }

    fn prices(&self) -> RangeInclusive<u64> {
        self.min_price.unwrap_or(0)..=self.max_price.unwrap_or(u64::MAX)
    }
}

/// A [`Search`] that is parsed once for many rows.
pub struct SearchFilter {
    search: Search,
    text: TextQuery,
    spelling: Spelling,
    named_sellers: Vec<(String, TextQuery)>,
}

impl SearchFilter {
    /// Parses the search's texts.
    #[must_use]
    pub fn new(search: &Search) -> SearchFilter {
        let named = search.named_sellers.iter();
        SearchFilter {
            search: search.clone(),
            text: TextQuery::parse(&search.text),
            spelling: if search.fuzzy {
                Spelling::OneTypo
            } else {
                Spelling::Exact
            },
            named_sellers: named
                .map(|(seller, rest)| (seller.clone(), TextQuery::parse(rest)))
                .collect(),
        }
    }

    /// Whether an auction matches, whatever its phase. An unknown price is in every range.
    #[must_use]
    pub fn matches(&self, fields: &SearchFields<'_>) -> bool {
        let allows = |wanted: &Option<String>, actual: &str| wanted.as_deref().is_none_or(|wanted| wanted == actual);
        let named = self.named_sellers.iter().find(|(seller, _)| *seller == fields.seller);
        allows(&self.search.seller, &fields.seller)
            && allows(&self.search.currency, &fields.currency)
            && fields.price.is_none_or(|price| self.search.prices().contains(&price))
            && (named.is_some_and(|(_, rest)| self.is_in_title(rest, &fields.title))
                || self.is_in_title(&self.text, &fields.title))
    }

    /// Whether a stored row belongs in the search's list.
    pub(crate) fn matches_row(&self, json: &str) -> bool {
        serde_json::from_str::<SearchFields<'_>>(json)
            .is_ok_and(|fields| (!self.search.only_open || fields.price.is_none()) && self.matches(&fields))
    }

    fn is_in_title(&self, query: &TextQuery, title: &str) -> bool {
        if self.search.fuzzy || query.has_initials() {
            query.matches_fields(&[&SearchText::new(title)], None, self.spelling)
        } else {
            query.matches(title)
        }
    }

    /// A condition that the [`row_terms`] of every matching row meet.
    pub(crate) fn condition(&self) -> Condition {
        let search = &self.search;
        let has = |name: &str, value: &str| Condition::Term(facet(name, value));
        let mut texts = vec![self.text.condition(self.spelling)];
        for (seller, rest) in &self.named_sellers {
            texts.push(Condition::All(vec![
                has("seller", seller),
                rest.condition(self.spelling),
            ]));
        }
        let mut all = vec![has("list", search.source_list()), Condition::Any(texts)];
        all.extend(search.seller.as_deref().map(|seller| has("seller", seller)));
        all.extend(search.currency.as_deref().map(|currency| has("currency", currency)));
        if search.only_open || search.prices().is_empty() {
            all.push(has("phase", "open"));
        } else if search.min_price.is_some() || search.max_price.is_some() {
            all.push(Condition::Any(vec![
                has("phase", "open"),
                prices::condition(&search.prices()),
            ]));
        }
        Condition::All(all)
    }
}

/// No gram of a title has a colon.
fn facet(name: &str, value: &str) -> String {
    format!("{name}::{value}")
}

/// The terms under which a row of [`BY_START`] or [`BY_END`] is indexed.
pub(crate) fn row_terms(list: &str, fields: &SearchFields<'_>) -> Vec<String> {
    let mut terms = vec![
        facet("list", list),
        facet("seller", &fields.seller),
        facet("currency", &fields.currency),
    ];
    match fields.price {
        Some(price) => terms.extend(prices::terms(price)),
        None => terms.push(facet("phase", "open")),
    }
    terms.extend(title_grams(&fields.title));
    terms
}
