//! A seller's statement: the sums of a month, and then its ledger entries.

use super::{
    dto::{StatementSummary, StatementTotals},
    month::{MonthQuery, StatementPeriod},
    paging::{self, CursorQuery, PAGE_ROWS, PAGE_TIME},
};
use crate::{
    balance::{OrderLabel, SellerQuery},
    state::BooksState,
};
use auction::Id;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::{
    Context,
    orders::records::LedgerEntry,
    statements::{self, Figures, LedgerWalk, ListEntries, SumLedger},
};
use router_auth::{AuthUser, User};
use router_core::http::{
    problem::{Problem, Problems},
    query,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Instant};
use utoipa::ToSchema;

#[derive(Serialize, Deserialize)]
pub(super) enum Progress {
    Summing(Option<LedgerWalk>),
    /// The sequence numbers of the entries that are left.
    Listing(Range<u64>),
}

/// Reads the pages of one statement.
pub(super) struct SellerReader {
    pub(super) seller: Id,
    pub(super) period: StatementPeriod,
    pub(super) is_for_staff: bool,
    /// `None` after the last page.
    pub(super) progress: Option<Progress>,
}

#[derive(Default)]
pub(super) struct SellerPage {
    /// Present on exactly one page, before which there are no entries.
    pub(super) summary: Option<BTreeMap<String, Figures>>,
    pub(super) entries: Vec<statements::StatementEntry>,
}

impl SellerReader {
    pub(super) async fn open(
        state: &BooksState,
        user: &User,
        seller: &SellerQuery,
        month: &MonthQuery,
    ) -> Result<SellerReader, Problem> {
        Ok(SellerReader {
            seller: state.admit_reader(user, seller.seller.as_deref()).await?,
            period: month.period(state.commerce.now_ms())?,
            is_for_staff: user.can_audit(),
            progress: Some(Progress::Summing(None)),
        })
    }

    pub(super) async fn next_page(&mut self, cx: &Context) -> Result<SellerPage, Problem> {
        let (started, mut page) = (Instant::now(), SellerPage::default());
        while let Some(progress) = self.progress.take() {
            let (seller, period_ms) = (self.seller.clone(), self.period.range_ms());
            match progress {
                Progress::Summing(walk) => {
                    let sum = SumLedger {
                        seller,
                        period_ms,
                        walk,
                    };
                    let walk = cx.call(&sum).await?;
                    if walk.is_done() {
                        self.progress = Some(Progress::Listing(walk.entries()));
                        page.summary = Some(walk.into_figures());
                    } else {
                        let walk = if self.is_for_staff {
                            walk
                        } else {
                            walk.without_provider()
                        };
                        self.progress = Some(Progress::Summing(Some(walk)));
                    }
                }
                Progress::Listing(entries) => {
                    let (end, limit) = (entries.end, PAGE_ROWS);
                    page.entries = cx.call(&ListEntries { seller, entries, limit }).await?;
                    let rest = page.entries.get(limit - 1).map(|last| last.sequence + 1..end);
                    self.progress = rest.filter(|rest| !rest.is_empty()).map(Progress::Listing);
                    break;
                }
            }
            if started.elapsed() >= PAGE_TIME {
                break;
            }
        }
        let is_visible = |entry: &LedgerEntry| entry.postings.iter().any(|(account, _)| !account.is_operators());
        page.entries.retain(|one| self.is_for_staff || is_visible(&one.entry));
        Ok(page)
    }
}

/// What an entry did to the operator's balance at the payment provider.
#[derive(Serialize, ToSchema)]
pub(crate) struct StatementProviderChange {
    /// After `fees`.
    #[schema(value_type = i64)]
    change: i128,
    #[schema(value_type = i64)]
    fees: i128,
}

/// One ledger entry.
#[derive(Serialize, ToSchema)]
pub(crate) struct StatementEntry {
    /// Unix milliseconds.
    at_ms: u64,
    /// An event of the order's history, `adjustment`, `commission_paid`, `debt_paid`, `credit_payout`, or `update` for a
    /// change without an event. Later releases may add values.
    pub(super) kind: String,
    /// The orders that it concerns.
    pub(super) orders: Vec<OrderLabel>,
    currency: String,
    amounts: StatementTotals,
    /// The change of the balance, which is the sum of `amounts`.
    #[schema(value_type = i64)]
    change: i128,
    /// The payment provider's ids: a charge, and then its refunds, transfers, reversals and disputes that have changed.
    pub(super) references: Vec<String>,
    /// The operator's reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
    /// Only operators and auditors get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    provider: Option<StatementProviderChange>,
}

impl StatementEntry {
    pub(super) fn new(listed: statements::StatementEntry, is_for_staff: bool) -> StatementEntry {
        let (figures, entry) = (Figures::of_entry(&listed.entry), listed.entry);
        let kind = match &entry.seller_entry {
            Some(cause) => serde_json::to_value(cause.kind),
            None => serde_json::to_value(entry.cause),
        };
        let lots = listed.lots.into_iter();
        StatementEntry {
            at_ms: entry.at_ms,
            kind: kind.unwrap_or_default().as_str().unwrap_or("update").into(),
            orders: (lots.map(|lot| OrderLabel::new(&lot.auction, lot.offer, lot.title))).collect(),
            currency: entry.currency.as_str().into(),
            amounts: (&figures.totals).into(),
            change: figures.totals.sum(),
            references: entry.references,
            reason: (entry.seller_entry.map(|cause| cause.reason)).filter(|reason| !reason.is_empty()),
            provider: is_for_staff.then_some(StatementProviderChange {
                change: figures.provider_change,
                fees: figures.provider_fees,
            }),
        }
    }
}

/// A page of a seller's statement. It can be empty even if more follow.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerStatement {
    /// The seller's id.
    seller: String,
    period: StatementPeriod,
    /// The month in each currency. Exactly one page has it, and no entry precedes that page. It is the first page,
    /// unless the ledger is very long.
    #[serde(skip_serializing_if = "Option::is_none")]
    summary: Option<Vec<StatementSummary>>,
    /// Oldest first.
    items: Vec<StatementEntry>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// Get a seller's statement for a month: the opening and closing balances, the totals, and every ledger entry.
#[utoipa::path(get, path = "/api/v1/statement", tag = "balances", params(SellerQuery, MonthQuery, CursorQuery),
    responses((status = 200, body = SellerStatement), Problems<400, 401, 403, 404, 422, 503>))]
pub(crate) async fn get(
    State(state): State<Arc<BooksState>>,
    AuthUser(user): AuthUser,
    seller: Result<Query<SellerQuery>, QueryRejection>,
    month: Result<Query<MonthQuery>, QueryRejection>,
    cursor: Result<Query<CursorQuery>, QueryRejection>,
) -> Result<axum::Json<SellerStatement>, Problem> {
    let mut reader = SellerReader::open(&state, &user, &query(seller)?, &query(month)?).await?;
    let (scope, is_for_staff) = (
        paging::scope(reader.seller.as_str(), &reader.period),
        reader.is_for_staff,
    );
    if let Some(progress) = query(cursor)?.decode(&scope)? {
        reader.progress = Some(progress);
    }
    let SellerPage { summary, entries } = reader.next_page(&state.commerce).await?;
    let summarize = |(currency, figures)| StatementSummary::new(currency, &figures, is_for_staff);
    Ok(axum::Json(SellerStatement {
        seller: String::from(&reader.seller),
        period: reader.period,
        summary: summary.map(|currencies| currencies.into_iter().map(summarize).collect()),
        items: (entries.into_iter().map(|one| StatementEntry::new(one, is_for_staff))).collect(),
        next: reader.progress.map(|progress| paging::encode(&scope, &progress)),
    }))
}
