//! The staff's search of all orders.
//!
//! A seller or a buyer selects that user's index, and `to_ms` a position in it. The other conditions filter a scan
//! from there, newest first. One request reads a bounded number of orders, and returns a cursor to continue with.
//!
//! The orders whose order number or tracking number is the whole text come first, from an index.
//! The scan follows on later pages, and leaves them out. An exact search needs it only until the index is complete.
//! A search by title reads the lots' search index in place of the list of all orders.

use super::authorize;
use crate::orders::{
    OrdersState,
    dto::{OrderDetails, OrderRole, OrderState},
    lists::{ListScope, OrderList, PAGE_MAX, Rows},
};
use archive::{SearchText, Spelling, TextQuery};
use auction::{Id, Rights};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{guests::party_ids, lists::ListedLine, model::LineState};
use futures_util::future::join_all;
use icu_normalizer::ComposingNormalizerBorrowed;
use router_auth::{AuthUser, User};
use router_core::http::{
    pagination::{PageQuery, decode_cursor, encode_cursor},
    problem::{EdgeCode, Problem, Problems},
    query,
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::IntoParams;

/// Starts a cursor that counts the exact matches on earlier pages.
const EXACT_CURSOR: &str = "exact~";
const TEXT_MAX: usize = 100;
/// A shorter number occurs in most ids by chance.
const ID_FRAGMENT_MIN: usize = 4;
const BATCHES_PER_REQUEST: usize = 10;
/// An order number follows from the auction's id, so a search for one reads only the archive's list.
const AUCTIONS_PER_NUMBER_BATCH: usize = 500;
/// The archive sorts by a closing time that counts clock stalls, and an order's does not.
const TIME_SLACK_MS: u64 = 600_000;

/// Conditions that an order must all meet.
#[derive(Default, PartialEq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OrderSearchQuery {
    /// Words that must all occur in the order's number, title, auction id, tracking number, or its parties' names and
    /// ids. Case and hyphens are ignored. A number in a title or name matches only whole, and a fragment of an id or a
    /// tracking number needs four characters if it has a digit.
    #[param(max_length = 100)]
    q: Option<String>,
    /// `q` is a whole order number or tracking number, so skip the scan for other matches. Returns up to 100 orders.
    /// Ignored until an upgrade has indexed the older orders.
    exact: Option<bool>,
    /// `q` has words of the title, or their beginnings, so use the index instead of a scan. Ignored with `seller`
    /// or `buyer`.
    by_title: Option<bool>,
    /// The order's state.
    #[param(inline, value_type = Option<OrderState>)]
    state: Option<LineState>,
    /// The seller's id.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    seller: Option<String>,
    /// The buyer's id. It includes the guests that the account has claimed.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    buyer: Option<String>,
    /// The auction closed at or after this time, in Unix milliseconds.
    from_ms: Option<u64>,
    /// The auction closed before this time, not counting its clock stalls. Without `seller` or `buyer`, the search can
    /// miss an order whose auction, because of a stall, closed more than 10 minutes after this time.
    to_ms: Option<u64>,
}

/// A word of the text, as it is matched in ids and in titles.
struct SearchWord {
    folded: String,
    query: TextQuery,
}

impl SearchWord {
    fn new(word: &str) -> SearchWord {
        SearchWord {
            folded: fold(word),
            query: TextQuery::parse(word),
        }
    }

    fn is_in_id(&self, id: &str) -> bool {
        let id = fold(id);
        let is_short_number = self.has_digit() && self.folded.len() < ID_FRAGMENT_MIN;
        id == self.folded || !is_short_number && id.contains(&self.folded)
    }

    fn is_in_name(&self, name: &str) -> bool {
        !self.has_digit() && fold(name).contains(&self.folded)
            || self
                .query
                .matches_fields(&[&SearchText::new(name)], None, Spelling::Exact)
    }

    fn has_digit(&self) -> bool {
        self.folded.contains(|letter: char| letter.is_ascii_digit())
    }
}

/// A validated search by one member of staff.
pub(super) struct OrderSearch {
    scope: ListScope,
    /// A seller that `scope` does not cover.
    seller: Option<Id>,
    words: Vec<SearchWord>,
    /// The text, if it is a whole order number.
    number: Option<String>,
    /// The text, if only titles are searched.
    title: Option<String>,
    state: Option<LineState>,
    from_ms: u64,
    to_ms: Option<u64>,
    is_exact: bool,
    is_operator: bool,
}

fn bad_request(field: &str, why: &str) -> Problem {
    Problem::edge(EdgeCode::BadRequest).with_field(field, why)
}

fn user_id(field: &str, text: Option<String>) -> Result<Option<Id>, Problem> {
    let parse = |text: String| Id::parse(&text).ok_or_else(|| bad_request(field, "must be a user id"));
    text.map(parse).transpose()
}

fn fold(text: &str) -> String {
    let normalized = ComposingNormalizerBorrowed::new_nfkc().normalize(text);
    normalized.to_lowercase().replace('-', "")
}

fn letters_and_digits(text: &str) -> String {
    fold(text).chars().filter(|letter| letter.is_alphanumeric()).collect()
}

/// Text of the form `7K3M-9QXA-2B`. Without a letter, it is more likely a tracking number.
fn as_order_number(text: &str) -> Option<String> {
    let has_form = text.split('-').map(str::len).eq([4, 4, 2])
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        && text.bytes().any(|byte| byte.is_ascii_alphabetic());
    has_form.then(|| text.to_ascii_uppercase())
}

impl OrderSearch {
    pub(super) fn new(params: OrderSearchQuery, user: &User) -> Result<OrderSearch, Problem> {
        let text = params.q.unwrap_or_default();
        if text.chars().count() > TEXT_MAX {
            return Err(bad_request("q", &format!("at most {TEXT_MAX} characters")).with_limit(TEXT_MAX));
        }
        let (scope, seller) = match (user_id("buyer", params.buyer)?, user_id("seller", params.seller)?) {
            (Some(buyer), seller) => (ListScope::Purchases(buyer), seller),
            (None, Some(seller)) => (ListScope::Sales(seller), None),
            (None, None) => (ListScope::All, None),
        };
        let number = as_order_number(text.trim());
        Ok(OrderSearch {
            scope,
            seller,
            words: text.split_whitespace().map(SearchWord::new).collect(),
            is_exact: number.is_some() || (params.exact == Some(true) && !text.trim().is_empty()),
            number,
            title: (params.by_title == Some(true)).then_some(text),
            state: params.state,
            from_ms: params.from_ms.unwrap_or(0),
            to_ms: params.to_ms,
            is_operator: user.rights.has(Rights::OPERATOR),
        })
    }

    /// Up to about `limit` matches. The page is short, or empty, if the request's budget ends first.
    pub(super) async fn page(
        &self,
        state: &OrdersState,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<Rows<OrderDetails>, Problem> {
        let cursor = cursor.filter(|cursor| !cursor.is_empty());
        let skips_scan = self.is_exact && commerce::order_lookup::is_complete(&state.commerce).await?;
        let exact = self.exact_matches(state).await?;
        let shown = cursor.map_or(Some(0), |cursor| {
            cursor.strip_prefix(EXACT_CURSOR)?.parse::<usize>().ok()
        });
        if let Some(shown) = shown.filter(|shown| skips_scan || *shown < exact.len()) {
            let end = exact.len().min(shown.saturating_add(limit));
            let has_more = end < exact.len() || (self.number.is_none() && !skips_scan);
            let next = has_more.then(|| format!("{EXACT_CURSOR}{end}"));
            return Ok((exact.into_iter().take(end).skip(shown).collect(), next));
        }
        let (mut found, next) = self.scan(state, cursor.filter(|_| shown.is_none()), limit).await?;
        // A key that appears between two pages must not hide an order from a search that stops at its first match.
        found.retain(|order| self.number.is_some() || exact.iter().all(|known| known.number != order.number));
        Ok((found, next))
    }

    async fn exact_matches(&self, state: &OrdersState) -> Result<Vec<OrderDetails>, Problem> {
        if self.words.is_empty() {
            return Ok(Vec::new());
        }
        let number = self
            .words
            .iter()
            .map(|word| letters_and_digits(&word.folded))
            .collect::<String>();
        let mut lines = commerce::order_lookup::find(&state.commerce, &number).await?;
        if let ListScope::Purchases(user) | ListScope::Sales(user) = &self.scope {
            let ids = party_ids(&state.commerce, user).await?;
            lines.retain(|row| match self.scope {
                ListScope::Sales(_) => ids.contains(&row.order.seller),
                _ => ids.contains(&row.order.lines[row.line].buyer),
            });
        }
        let mut orders = self.visible(state, &lines).await;
        let is_same = |text: &str| !number.is_empty() && letters_and_digits(text) == number;
        orders.retain(|order| is_same(&order.number) || order.tracking_number.as_deref().is_some_and(is_same));
        Ok(orders)
    }

    async fn scan(
        &self,
        state: &OrdersState,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<Rows<OrderDetails>, Problem> {
        let start = self
            .to_ms
            .map(|ms| encode_cursor(ms.saturating_add(TIME_SLACK_MS), "0"));
        let mut cursor = cursor.map(String::from).or(start);
        let title = self.indexed_title();
        let mut found = Vec::new();
        for _ in 0..BATCHES_PER_REQUEST {
            let (lines, next) = self.batch(state, title, cursor.as_deref(), limit - found.len()).await?;
            let orders = self.visible(state, &lines).await;
            // The index has matched the text as a whole.
            found.extend(
                orders
                    .into_iter()
                    .filter(|order| title.is_some() || self.has_words(order)),
            );
            let has_number = self.number.is_some() && !found.is_empty();
            let is_done = has_number || self.is_past_period(&lines, next.as_deref())?;
            cursor = next.filter(|_| !is_done);
            if cursor.is_none() || found.len() >= limit {
                break;
            }
        }
        Ok((found, cursor))
    }

    /// The text, if the lots' search index selects the orders.
    fn indexed_title(&self) -> Option<&str> {
        let uses_index = self.number.is_none() && matches!(self.scope, ListScope::All);
        self.title.as_deref().filter(|_| uses_index)
    }

    async fn batch(
        &self,
        state: &OrdersState,
        title: Option<&str>,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<Rows<ListedLine>, Problem> {
        let number = self.number.as_deref();
        if number.is_some() && matches!(self.scope, ListScope::All) {
            return Box::pin(state.all_lines(cursor, AUCTIONS_PER_NUMBER_BATCH, number)).await;
        }
        if let Some(title) = title {
            return Box::pin(state.lines_by_title(title, cursor, limit)).await;
        }
        Box::pin(state.lines(&self.scope, cursor, limit)).await
    }

    /// Whether the scan has passed `from_ms`, by the time that its list is sorted by. In the archive's list, one
    /// order's own time can be far earlier than its neighbours', after a long clock stall or if it is unknown.
    fn is_past_period(&self, lines: &[ListedLine], next: Option<&str>) -> Result<bool, Problem> {
        let position_ms = match self.scope {
            ListScope::All => decode_cursor(next)?.map(|(at_ms, _)| at_ms),
            _ => lines.last().map(|row| row.order.lines[row.line].created_ms),
        };
        Ok(position_ms.is_some_and(|at_ms| at_ms < self.from_ms.saturating_sub(TIME_SLACK_MS)))
    }

    /// The lines that meet the conditions other than the text, as this member of staff may see them.
    async fn visible(&self, state: &OrdersState, lines: &[ListedLine]) -> Vec<OrderDetails> {
        let mut reads = Vec::new();
        for row in lines {
            if self.selects(row) {
                reads.push(state.details(&row.order, row.line, OrderRole::Operator));
            }
        }
        let mut orders = join_all(reads).await;
        // Before matching, so that an auditor cannot find out a tracking number by guessing.
        self.redact(&mut orders);
        orders
    }

    fn redact(&self, orders: &mut [OrderDetails]) {
        if !self.is_operator {
            orders.iter_mut().for_each(OrderDetails::remove_personal_data);
        }
    }

    fn selects(&self, row: &ListedLine) -> bool {
        let line = &row.order.lines[row.line];
        self.state.is_none_or(|state| state == line.state())
            && self.seller.as_ref().is_none_or(|seller| *seller == row.order.seller)
            && (self.from_ms..self.to_ms.unwrap_or(u64::MAX)).contains(&line.created_ms)
    }

    /// Addresses are not searched, because a search without results would read them without an audit entry.
    fn has_words(&self, order: &OrderDetails) -> bool {
        let ids = [
            order.number.as_str(),
            order.auction.as_str(),
            order.seller.id.as_str(),
            order.buyer.id.as_str(),
            order.tracking_number.as_deref().unwrap_or_default(),
        ];
        let names = [&order.title, &order.seller.name, &order.buyer.name];
        let is_found = |word: &SearchWord| {
            ids.iter().any(|id| word.is_in_id(id)) || names.iter().any(|name| word.is_in_name(name))
        };
        self.words.iter().all(is_found)
    }
}

/// List or search all orders, of at most 50 auctions a page. A search may return an empty page with a `next`. For
/// operators, whose reads of addresses are recorded in the audit log, and without addresses, notes and tracking numbers
/// for auditors.
#[utoipa::path(get, path = "/api/v1/admin/orders", tag = "orders", params(PageQuery, OrderSearchQuery),
    responses((status = 200, body = OrderList), Problems<400, 401, 403, 503>))]
pub(crate) async fn all_orders(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    page: Result<Query<PageQuery>, QueryRejection>,
    params: Result<Query<OrderSearchQuery>, QueryRejection>,
) -> Result<axum::Json<OrderList>, Problem> {
    authorize(&state, &user)?;
    let (PageQuery { limit, cursor }, params) = (query(page)?, query(params)?);
    let limit = limit.map_or(20, |limit| limit as usize).clamp(1, PAGE_MAX);
    let is_unfiltered = params == OrderSearchQuery::default();
    let search = OrderSearch::new(params, &user)?;
    let (mut items, next) = if is_unfiltered {
        state.rows(&ListScope::All, cursor.as_deref(), limit).await?
    } else {
        search.page(&state, cursor.as_deref(), limit).await?
    };
    search.redact(&mut items);
    state.audit_addresses(&user, &items).await?;
    Ok(axum::Json(OrderList { items, next }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_order_number_skips_the_other_fields() {
        assert_eq!(as_order_number("7k3m-9qxa-2b").as_deref(), Some("7K3M-9QXA-2B"));
        for text in ["7K3M-9QXA", "7K3M9QXA2B", "1234-5678-90", "a ca-t in-it", ""] {
            assert_eq!(as_order_number(text), None, "{text}");
        }
    }
}
